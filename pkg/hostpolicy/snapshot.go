package hostpolicy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const (
	snapshotFile    = "host-policy-boot.json"
	snapshotVersion = 1
)

// snapshot is the node's resolved policy with the addresses of its peers. The stored policies alone
// would not do: without the Node objects they lock other nodes out, and the API server may need those
// to come back. Identity numbers have their meaning only inside one snapshot.
type snapshot struct {
	Version int            `json:"version"`
	Lines   []snapshotLine `json:"lines"`
	Peers   []snapshotPeer `json:"peers"`
}

// snapshotLine has the fields of policymap.Key and policymap.Entry that decide a verdict.
type snapshotLine struct {
	Identity  uint32 `json:"identity"`
	Direction uint8  `json:"direction"`
	Stage     uint8  `json:"stage"`
	Protocol  uint8  `json:"protocol"`
	Port      uint16 `json:"port"`
	PortBits  uint8  `json:"portBits"`
	Order     uint64 `json:"order"`
	Deny      bool   `json:"deny"`
	Pass      uint8  `json:"pass"`
}

type snapshotPeer struct {
	Prefix         netip.Prefix `json:"prefix"`
	Identity       uint32       `json:"identity"`
	PrefixIdentity uint32       `json:"prefixIdentity"`
}

// newSnapshot leaves pods out, because others may have their addresses after a boot. They then
// count as unknown pods, by the prefixes of their nodes.
func newSnapshot(state policy.MapState, entries []ipcache.Entry) snapshot {
	s := snapshot{Version: snapshotVersion}
	used := map[uint32]bool{0: true}
	for _, e := range entries {
		if e.Identity.IsLocal() || (e.Identity.IsReserved() && e.Identity != identity.ReservedInit) {
			p := snapshotPeer{e.Prefix, uint32(e.Identity), uint32(e.PrefixIdentity)}
			s.Peers = append(s.Peers, p)
			used[p.Identity] = true
			used[p.PrefixIdentity] = true
		}
	}

	for _, l := range endpoint.KernelLines(state) {
		if k, e := l.Key(), l.Entry(); used[k.Identity] || identity.NumericIdentity(k.Identity).IsReserved() {
			s.Lines = append(s.Lines, snapshotLine{
				Identity:  k.Identity,
				Direction: k.Direction,
				Stage:     k.Stage,
				Protocol:  k.Protocol,
				Port:      k.Port,
				PortBits:  k.PortBits,
				Order:     e.Order,
				Deny:      e.Deny,
				Pass:      e.Pass,
			})
		}
	}

	slices.SortFunc(s.Lines, func(a, b snapshotLine) int {
		return cmp.Or(
			cmp.Compare(a.Identity, b.Identity),
			cmp.Compare(a.Direction, b.Direction),
			cmp.Compare(a.Stage, b.Stage),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Port, b.Port),
			cmp.Compare(a.PortBits, b.PortBits),
		)
	})
	return s
}

func (s *snapshot) decode(text []byte) error {
	if err := json.Unmarshal(text, s); err != nil {
		return err
	}
	if s.Version != snapshotVersion || len(s.Lines) == 0 {
		return errors.New("it has no policy")
	}
	return nil
}

func (s *snapshot) kernelLines() (lines []policymap.Line) {
	for _, l := range s.Lines {
		key := policymap.Key{
			Identity:  l.Identity,
			Direction: l.Direction,
			Stage:     l.Stage,
			Protocol:  l.Protocol,
			Port:      l.Port,
			PortBits:  l.PortBits,
		}
		lines = append(lines, policymap.NewLine(key, policymap.Entry{Order: l.Order, Deny: l.Deny, Pass: l.Pass}))
	}
	return lines
}

func (s Settings) snapshotPath() string { return filepath.Join(s.DataDir, snapshotFile) }

// keepSnapshot stores the snapshot after each change of the policy or of a node, until ctx ends.
func (e *Enforcer) keepSnapshot(ctx context.Context) {
	for pause := retry; ; {
		_, nodesChanged := e.Tables.NodeNetworks(e.Tables.DB.ReadTxn())
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause): // the change reaches the ipcache meanwhile
		}

		begun := time.Now()
		e.tell("snapshot", "after a reboot the node has a former host policy, or none, until the API server answers",
			"free space in or repair the directory "+e.DataDir, e.saveSnapshot())
		pause = min(max(retry, 50*time.Since(begun)), time.Minute) // a large cluster is read less often

		select {
		case <-ctx.Done():
			return
		case <-e.rewritten:
		case <-nodesChanged:
		case <-time.After(time.Minute): // for the labels of other nodes, and after a failure
		}
	}
}

func (e *Enforcer) saveSnapshot() error {
	entries := e.Addresses.Dump() // first, because a policy knows a number before an address gets it
	e.mu.Lock()
	selected := e.flags.On
	state := e.state
	incomplete := e.failure != nil
	e.mu.Unlock()

	switch {
	case incomplete || (selected && state == nil):
		return nil
	case !selected:
		return os.RemoveAll(e.snapshotPath())
	}

	text, err := json.Marshal(newSnapshot(state, entries))
	if former, _ := os.ReadFile(e.snapshotPath()); err == nil && !bytes.Equal(text, former) {
		err = atomicfile.WriteSync(e.snapshotPath(), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("store the host policy for the next boot: %w", err)
	}
	return nil
}
