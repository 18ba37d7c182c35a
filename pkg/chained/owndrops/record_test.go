package owndrops

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

var member = netip.MustParseAddr("10.0.0.9")

func newRecord(dir string) *Record {
	return &Record{
		PodOf:    func(id uint16) (Pod, bool) { return Pod{Namespace: "vpn", Name: fmt.Sprint("gateway-", id)}, true },
		IsMember: func(a netip.Addr) bool { return a == member },
		Days:     35,
		DataDir:  dir,
	}
}

func audited(reason drop.Reason, from string) *flow.Flow {
	return &flow.Flow{
		Time:        time.Now().UTC().Round(0),
		Type:        flow.Audit,
		Reason:      reason,
		Direction:   policytypes.Egress,
		Protocol:    types.ProtoTCP,
		Source:      flow.Peer{Addr: netip.MustParseAddr(from)},
		Destination: flow.Peer{Addr: netip.MustParseAddr("192.0.2.1"), Port: 80},
	}
}

func TestOnlyPacketsThatSomebodyNeedsAreKept(t *testing.T) {
	segment := func(flags flow.TCPFlags) *flow.Flow {
		f := audited(drop.InvalidSource, "198.51.100.2")
		f.Flags, f.TCPFlags = flow.Midstream, flags
		return f
	}

	for name, c := range map[string]struct {
		flow *flow.Flow
		kept int
	}{
		"a foreign source":              {audited(drop.InvalidSource, "2001:db8::2"), 1},
		"a VLAN tag":                    {audited(drop.VLAN, "198.51.100.2"), 1},
		"data of an old connection":     {segment(0x18), 1},
		"a leaked FIN":                  {segment(0x11), 0},
		"a denial, which has a history": {audited(drop.Policy, "198.51.100.2"), 0},
		"a Service without backends":    {audited(drop.NoServiceBackend, "198.51.100.2"), 0},
	} {
		r := newRecord("")
		r.Observe(c.flow)
		assert.Len(t, r.Entries(), c.kept, name)
	}
}

func TestADropIsACutOnlyIfSuchPacketsHavePassed(t *testing.T) {
	r := newRecord("")
	dropped := func(from string) bool {
		f := audited(drop.InvalidSource, from)
		f.Type = flow.Drop
		return r.Observe(f)
	}

	assert.False(t, dropped("198.51.100.2"))
	r.Observe(audited(drop.InvalidSource, "198.51.100.2"))
	assert.True(t, dropped("198.51.100.3"))
	assert.False(t, dropped(member.String()), "posing is another kind")
}

func TestTheRecordIsBoundedAndForgets(t *testing.T) {
	r := newRecord("")
	old := audited(drop.Multicast, "198.51.100.2")
	old.Time = old.Time.AddDate(0, 0, -36)
	r.Observe(old)
	assert.Empty(t, r.Entries())

	for i := range 100 {
		r.Observe(audited(drop.InvalidSource, fmt.Sprint("198.51.100.", i)))
	}
	assert.Len(t, r.Entries()[0].Packets, maxPackets)

	for id := range uint16(2 * maxEntries) {
		f := audited(drop.Multicast, "198.51.100.2")
		f.Endpoint = id
		r.Observe(f)
	}
	assert.Len(t, r.Entries(), maxEntries)
}

func TestTheNextAgentReadsTheRecordOrSetsItAside(t *testing.T) {
	dir := t.TempDir()
	first, next := newRecord(dir), newRecord(dir)
	first.Observe(audited(drop.InvalidSource, "2001:db8::2"))
	require.NoError(t, first.save())
	require.Nil(t, next.Load())
	assert.Equal(t, first.Entries(), next.Entries())

	for _, damaged := range []string{"{", "{}", `{"version": 1, "entries": [{}]}`} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, FileName), []byte(damaged), 0o600))
		assert.NotNil(t, newRecord(dir).Load(), damaged)
	}
}
