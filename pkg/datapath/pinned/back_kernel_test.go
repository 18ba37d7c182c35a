package pinned

import (
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/testutils"
)

// pinsOf lists the pins and links of a root, with what leads where.
func pinsOf(t *testing.T, root bpf.Root) string {
	t.Helper()
	entries, err := os.ReadDir(root.Map(""))
	require.NoError(t, err)
	var names []string
	for _, e := range entries {
		to, _ := os.Readlink(root.Map(e.Name()))
		names = append(names, e.Name()+to)
	}
	return strings.Join(names, " ")
}

func TestAnAgentLeavesMapsOfALaterLayoutAlone(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, _, _ := inUse(t, root, sizes)
	require.NoError(t, m.Close())
	require.NoError(t, writeLayout(root, Layout+1))
	before := pinsOf(t, root)
	_, err := Open(root, sizes)
	require.ErrorContains(t, err, "weir-agent convert --to 3")
	require.Equal(t, before, pinsOf(t, root))

	for _, garbage := range []string{"garbage", "0", "99999999999999999999"} {
		require.NoError(t, os.Remove(layoutLink(root)))
		require.NoError(t, os.Symlink(garbage, layoutLink(root)))
		_, err = Open(root, sizes)
		require.ErrorContains(t, err, "the link "+layoutLink(root)+" leads to \""+garbage+"\", which is not the number of a layout; remove it")
	}
}

// pinAsLayout1 replaces the maps by those that an agent of layout 1 would have left, with the same flows and endpoints.
func pinAsLayout1(t *testing.T, root bpf.Root) {
	t.Helper()
	for _, family := range []ctmap.Family{ctmap.IPv4, ctmap.IPv6} {
		spec := ctmap.Specs(family)[1]
		spec.MaxEntries = 256
		entry := make([]byte, spec.ValueSize)
		binary.NativeEndian.PutUint32(entry[16:], math.MaxInt32) // expires
		replacePin(t, root, spec, func([]byte) []byte { return entry })
	}

	words := lxcmap.ConfigSpec()
	words.ValueSize = lxcmap.FromLayout1().ValueSize
	replacePin(t, root, words, func(value []byte) []byte { return value[:words.ValueSize] })
	require.NoError(t, os.Remove(layoutLink(root)))
}

// replacePin pins a map of another layout, with the keys of the pinned one.
func replacePin(t *testing.T, root bpf.Root, spec *ebpf.MapSpec, valueOf func([]byte) []byte) {
	t.Helper()
	present, err := ebpf.LoadPinnedMap(root.Map(spec.Name), nil)
	require.NoError(t, err)
	defer present.Close()
	former, err := bpf.Create(spec)
	require.NoError(t, err)
	defer former.Close()

	var key, value []byte
	entries := present.Iterate()
	for entries.Next(&key, &value) {
		require.NoError(t, former.Put(key, valueOf(value)))
	}
	require.NoError(t, entries.Err())
	require.NoError(t, bpf.Repin(former, root.Map(spec.Name)))
}

func TestMapsOfLayout1AreTakenOver(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, slot, revision := inUse(t, root, sizes)
	flows := count(t, m.CT4.Map())
	require.NoError(t, m.Close())
	pinAsLayout1(t, root)
	// A start of this version, and one more: what is of now stays.
	for range 2 {
		if m, err := Open(root, sizes); err != nil {
			t.Fatal(err)
		} else {
			s, r, err := m.Config.Policy(7)
			require.NoError(t, err)
			require.Equal(t, []uint32{slot, revision}, []uint32{s, r})
			require.NoError(t, m.Slots.Adopt(slot, "g"))
			for _, r := range m.Replaced {
				require.Empty(t, r.Aside, "%+v", r)
			}
			require.NoError(t, m.CT4.TakeOver())
			require.NoError(t, m.CT6.TakeOver())
			require.Equal(t, flows, count(t, m.CT4.Map()))
			require.NoError(t, m.Close())
		}
	}
	// Cut off after the policies: words of now name an array that no program knows.
	require.NoError(t, writeLayout(root, 1))
	m, err := Open(root, sizes)
	require.NoError(t, err)
	defer m.Close()
	var replaced []string
	for _, r := range m.Replaced {
		replaced = append(replaced, filepath.Base(r.Path))
	}
	require.ElementsMatch(t, []string{lxcmap.ConfigName, policymap.Name}, replaced)
}

// An agent that ends before all endpoints have new programs leaves the former table of
// connections to the next one.
func TestConnectionsOfLayout1OutliveARestartDuringTheUpgrade(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, _, _ := inUse(t, root, sizes)
	flows := count(t, m.CT4.Map())
	require.NotZero(t, flows)
	require.NoError(t, m.Close())
	pinAsLayout1(t, root)
	for range 3 {
		m, err := Open(root, sizes)
		require.NoError(t, err)
		defer m.Close()
		require.NotNil(t, m.CT4.Former())
		require.NotNil(t, m.CT6.Former())
	}
	m, err := Open(root, sizes)
	require.NoError(t, err)
	defer m.Close()
	require.NoError(t, m.CT4.TakeOver())
	require.Equal(t, flows, count(t, m.CT4.Map()))
}
