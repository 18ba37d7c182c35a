package ipam

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/workload"
)

// isFor reports whether a request is for the pod of an object. Without UIDs, the name decides.
func (r *Request) isFor(p *workload.Pod) bool {
	return r.Pod == p.Key() && (r.PodUID == "" || p.UID == "" || r.PodUID == p.UID)
}

// prefixes returns those of all pools. m.mu is held.
func (m *IPAM) prefixes() (all []netip.Prefix) {
	for _, p := range m.pools {
		for _, isIPv6 := range []bool{false, true} {
			if addrs := p.of(isIPv6); addrs != nil {
				all = append(all, addrs.Prefix())
			}
		}
	}
	return all
}

// reserved returns the former addresses of a request's pod, best first, and those of all other live
// Pod objects. The status of an object counts before the history, because other nodes go by it. m.mu is held.
func (m *IPAM) reserved(r Request) (own, others []netip.Addr) {
	if m.tables == nil {
		return nil, nil
	}

	txn := m.tables.DB.ReadTxn()
	for p := range m.tables.PodsIn(txn, m.prefixes()) {
		for _, a := range p.IPs {
			switch {
			case !p.OwnsAddresses() || m.poolOf(a) == "":
			case r.isFor(p):
				own = append(own, a)
			default:
				others = append(others, a)
			}
		}
	}

	for _, u := range m.history.uses {
		if u.UID == "" || m.byAddr[u.Addr] != nil || slices.Contains(own, u.Addr) {
			continue
		}
		if u.Pod == r.Pod && u.UID == r.PodUID {
			own = append(own, u.Addr)
			continue
		}

		// A kubelet clears the addresses in the status while a pod has no sandbox.
		namespace, name, _ := strings.Cut(u.Pod, "/")
		if p, _, ok := m.tables.Pod(txn, namespace, name); ok && p.UID == u.UID && p.OwnsAddresses() && len(p.IPs) == 0 {
			others = append(others, u.Addr)
		}
	}
	return own, others
}

// steer keeps the addresses of nodes and other pods out of a new lease, and makes the plan ask
// for the pod's former addresses where they are free. m.mu is held.
func (m *IPAM) steer(p *plan, r Request) error {
	foreign := m.others()
	for f, a := range p.request {
		if whose := foreign[a]; a.IsValid() && whose != "" && a != p.pair.of(f == 1).Gateway() {
			return fmt.Errorf("address %s %w by %s", a, ErrInUse, whose)
		}
	}

	own, avoid := m.reserved(r)
	for _, a := range avoid {
		if m.rest(a) { // other nodes know it until the object lets it go, so its rest has not begun
			m.touch(a)
		}
	}
	avoid = slices.AppendSeq(avoid, maps.Keys(foreign))

	for f, wanted := range p.want {
		if !wanted {
			continue
		}
		pool := p.pair.of(f == 1)
		pool.Avoid(avoid)
		for _, a := range own {
			if !p.request[f].IsValid() && pool.Prefix().Contains(a) && !slices.Contains(avoid, a) && m.rest(a) {
				p.request[f] = a
			}
		}
	}
	return nil
}

// Exhausted returns the prefixes from which a new pod would get no address.
func (m *IPAM) Exhausted() (prefixes []netip.Prefix) {
	m.mu.Lock()
	defer m.mu.Unlock()

	_, avoid := m.reserved(Request{})
	avoid = slices.AppendSeq(avoid, maps.Keys(m.others()))
	for _, name := range slices.Sorted(maps.Keys(m.pools)) {
		for _, addrs := range []*Pool{m.pools[name].v4, m.pools[name].v6} {
			if addrs == nil {
				continue
			}
			addrs.Avoid(avoid)
			if addrs.IsExhausted() {
				prefixes = append(prefixes, addrs.Prefix())
			}
		}
	}
	return prefixes
}
