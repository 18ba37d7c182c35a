package pinned

import (
	"errors"
	"log/slog"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// mostRows is the proxy's limit of connections and DNS queries. A client's next packet restores an evicted row.
const mostRows = 65536 + 16384

// L7Maps are the maps that a node gets with its first L7 rule.
type L7Maps struct {
	Rows     *flowmap.Map
	Proxy    *proxymap.Map
	PodNames *podnamesmap.Map
}

func l7Pins() []string {
	return []string{flowmap.Name, podnamesmap.Name, proxymap.DeviceName, proxymap.ListenersName}
}

// L7 returns those maps, or nil if the node has none.
func (m *Maps) L7() *L7Maps { return m.l7.Load() }

// OpenL7 opens or creates them, unless they are open. Only one goroutine may call it.
func (m *Maps) OpenL7(root bpf.Root) (l *L7Maps, err error) {
	if l = m.L7(); l != nil {
		return l, nil
	}
	if err := pinNodeNames(root); err != nil {
		return nil, err
	}

	l = &L7Maps{}
	if l.Rows, err = flowmap.OpenOrCreate(root, min(m.connections, mostRows)); err != nil {
		return nil, err
	}
	if l.PodNames, err = podnamesmap.OpenOrCreate(root); err != nil {
		return nil, errors.Join(err, l.Rows.Close())
	}
	if l.Proxy, err = proxymap.OpenOrCreate(root); err != nil { // last: the proxy waits for it
		return nil, errors.Join(err, l.Rows.Close(), l.PodNames.Close())
	}
	m.closers = append(m.closers, l.Rows, l.PodNames, l.Proxy)
	m.l7.Store(l)
	return l, nil
}

// pinNodeNames pins the empty map weir_names. Nothing uses it, but the proxy of 0.8.0 does not start without it.
func pinNodeNames(root bpf.Root) error {
	const name = "weir_names"
	spec := &ebpf.MapSpec{Name: name, Type: ebpf.Hash, KeySize: 20, ValueSize: 8, MaxEntries: 65536, Flags: unix.BPF_F_NO_PREALLOC}
	m, err := bpf.OpenOrCreate(spec, root.Map(name))
	if err != nil {
		return err
	}
	return m.Close()
}

// Named returns the maps by their names in C; none if l is nil.
func (l *L7Maps) Named() map[string]*ebpf.Map {
	if l == nil {
		return nil
	}
	all := l.Proxy.Named()
	all[flowmap.Name] = l.Rows.Map()
	all[podnamesmap.Name] = l.PodNames.Map()
	return all
}

// Redirects reports whether an agent has connected a proxy's device since the boot.
func (m *Maps) Redirects() bool { return m.L7() != nil && m.L7().Proxy.Device() != 0 }

// L7Sets returns the sets of the policies in force. Rows need none besides these, because a
// row is renewed before the next request reaches the proxy.
func (m *Maps) L7Sets(log *slog.Logger) map[policytypes.L7SetID]bool {
	sets := map[policytypes.L7SetID]bool{}
	if m.L7() != nil {
		m.eachLine(log, func(_ policymap.Key, e policymap.Entry) { sets[policytypes.L7SetID(e.L7)] = true })
	}
	delete(sets, 0)
	return sets
}

// NamesInUse returns the identities of DNS names that an address or a flow has.
func (m *Maps) NamesInUse() (map[identity.NumericIdentity]bool, error) {
	used := map[identity.NumericIdentity]bool{}
	if m.L7() == nil {
		return used, nil
	}
	err := bpf.Each(m.L7().PodNames.Map(), func(_ podnamesmap.Key, e podnamesmap.Entry) {
		used[identity.NumericIdentity(e.Identity)] = true
	})
	note := func(f ctmap.Flow) bool { used[identity.NumericIdentity(f.Named)] = true; return true }
	err = errors.Join(err, m.CT4.Each(note), m.CT6.Each(note))
	delete(used, 0)
	return used, err
}
