package parser

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

const (
	// nameStays is how long the name of a deleted pod is kept.
	nameStays = time.Minute
	// askAgain is how long the labels of an identity are cached. It is less than the time
	// before a released number can get other labels (cache.DefaultRest).
	askAgain = 5 * time.Second
	// maxIdentities bounds how many identities are cached, because prefix identities
	// change all the time.
	maxIdentities = 4096
	// maxPodEnds is how many identities are cached for one pod. A pod has only one, but a
	// forged packet from outside can have the pod's address with another identity.
	maxPodEnds = 4
)

// ends knows which pod or identity is at an address.
type ends struct {
	identities identities
	cluster    cluster

	mu      sync.Mutex
	tenants map[netip.Addr]*tenant
	others  map[identity.NumericIdentity]known // identities of addresses that are not pods of this node
}

// tenant is an endpoint that has or had an address.
type tenant struct {
	pod      string
	workload string
	endpoint uint16
	device   flow.Device
	identity identity.NumericIdentity // the newest one
	created  time.Time                // also distinguishes the tenants of one address
	left     time.Time                // when it lost the address; zero: it still has it
	ends     []*flow.End              // one for each identity that it was seen with
	former   *tenant                  // the tenant that had the address before
}

// known is a cached identity with its labels.
type known struct {
	end   *flow.End
	asked time.Time
}

func newEnds(ids identities, c cluster) ends {
	return ends{identities: ids, cluster: c, tenants: map[netip.Addr]*tenant{}, others: map[identity.NumericIdentity]known{}}
}

// both returns who was at the ends of an event.
func (e *ends) both(ev *monitor.Event) (source, destination *flow.End) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.who(&ev.Source, ev.Time), e.who(&ev.Destination, ev.Time)
}

// ofEndpoint returns the end of an endpoint that has or had an address, or nil. It must have existed at
// a time, because a new agent may give the same address and id to another pod.
func (e *ends) ofEndpoint(a netip.Addr, id uint16, at time.Time) *flow.End {
	e.mu.Lock()
	defer e.mu.Unlock()
	for t := e.tenants[a]; t != nil; t = t.former {
		if t.endpoint == id && !t.created.After(at) {
			return e.podEnd(t, t.identity)
		}
	}
	return nil
}

// has reports whether an endpoint still has an address.
func (e *ends) has(a netip.Addr, id uint16) bool { return e.endpointAt(a) == id }

// endpointAt returns the endpoint that has an address now, or 0.
func (e *ends) endpointAt(a netip.Addr) uint16 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t := e.tenants[a]; t != nil && t.left.IsZero() {
		return t.endpoint
	}
	return 0
}

// ofIdentity returns the end of an identity without a pod.
func (e *ends) ofIdentity(id identity.NumericIdentity) *flow.End {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.other(id, time.Now())
}

// who returns who was at one end. e.mu is held.
func (e *ends) who(p *monitor.Peer, at time.Time) *flow.End {
	if t := e.tenants[p.Addr].at(at); t != nil {
		return e.podEnd(t, p.Identity)
	}
	end := e.other(p.Identity, at)
	if end.Labels == nil && p.Identity.Scope() == identity.ScopeLocal {
		// The policy with its prefix or name was deleted while the event waited. The address is still an outside one.
		return &flow.End{Identity: p.Identity, Labels: labels.NewLabelArray(labels.WorldLabel(p.Addr))}
	}
	return end
}

// at returns the tenant that had the address at a time, or nil. The oldest known tenant
// also gets all earlier events, because the clocks of events and endpoints may differ a
// little.
func (t *tenant) at(at time.Time) *tenant {
	for t != nil && t.former != nil && at.Before(t.created) {
		t = t.former
	}
	if t == nil || t.forgotten(at) {
		return nil
	}
	return t
}

// forgotten reports whether the tenant left so long ago that its name is no longer used.
func (t *tenant) forgotten(now time.Time) bool {
	return !t.left.IsZero() && now.Sub(t.left) > nameStays
}

// podEnd returns the pod with the identity that an event shows. e.mu is held.
func (e *ends) podEnd(t *tenant, id identity.NumericIdentity) *flow.End {
	for i, end := range t.ends {
		if end.Identity != id {
			continue
		}
		if end.Labels == nil { // the labels were not known at the last look-up
			if ls := e.identities.Held(id); ls != nil {
				end = &flow.End{Identity: id, Labels: ls, Pod: t.pod, Workload: t.workload, Endpoint: t.endpoint, Device: t.device}
				t.ends[i] = end
			}
		}
		return end
	}
	if namespace, name, named := strings.Cut(t.pod, "/"); named && t.workload == "" { // it may not be restored yet
		if pod := e.cluster.Pod(namespace, name); pod != nil {
			t.workload = pod.Workload
		}
	}
	end := &flow.End{Identity: id, Labels: e.identities.Held(id), Pod: t.pod, Workload: t.workload, Endpoint: t.endpoint, Device: t.device}
	t.ends = append(t.ends[max(0, len(t.ends)-maxPodEnds+1):], end)
	return end
}

// other returns the end for an identity without a pod. e.mu is held.
func (e *ends) other(id identity.NumericIdentity, at time.Time) *flow.End {
	k, found := e.others[id]
	if found && at.Sub(k.asked) < askAgain {
		return k.end
	}
	if ls := e.identities.Held(id); !found || !k.end.Labels.Equal(ls) {
		k.end = &flow.End{Identity: id, Labels: ls, Names: exactNames(ls)}
	}
	if len(e.others) >= maxIdentities {
		clear(e.others)
	}
	k.asked = at
	e.others[id] = k
	return k.end
}

// arrive records an endpoint as the tenant of its addresses.
func (e *ends) arrive(row *endpoint.Row, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forget(now)
	for _, a := range row.Addrs() {
		t := &tenant{pod: row.Pod.String(), endpoint: row.ID, device: deviceOf(row.Link), created: row.Created, former: e.tenants[a]}
		e.tenants[a] = t
		e.learn(t, row)
	}
}

func deviceOf(l endpoint.Link) flow.Device {
	return flow.Device{Index: l.IfIndex, Name: l.HostInterface}
}

// rename follows a change of an endpoint's identity or pod. It looks up the labels at
// once, because the number may be released before the first event.
func (e *ends) rename(row *endpoint.Row) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range row.Addrs() {
		if t := e.tenants[a].of(row); t != nil {
			if pod := row.Pod.String(); pod != t.pod {
				t.pod, t.ends = pod, nil
			}
			e.learn(t, row)
		}
	}
}

// learn makes the end that events of the tenant will show. e.mu is held.
func (e *ends) learn(t *tenant, row *endpoint.Row) {
	if row.Identity == 0 {
		return // not allocated yet
	}
	t.identity = row.Identity
	if pod := e.cluster.Pod(row.Pod.Namespace, row.Pod.Name); pod != nil {
		t.workload = pod.Workload
	}
	// The number may have had other labels when the pod last had it.
	t.ends = slices.DeleteFunc(slices.Clone(t.ends), func(end *flow.End) bool { return end.Identity == row.Identity })
	e.podEnd(t, row.Identity)
}

// leave records that an endpoint was deleted. Another one may have its addresses already.
func (e *ends) leave(row *endpoint.Row, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range row.Addrs() {
		if t := e.tenants[a].of(row); t != nil {
			t.left = now
		}
	}
	e.forget(now)
}

// of returns the tenant for an endpoint, or nil.
func (t *tenant) of(row *endpoint.Row) *tenant {
	for t != nil && !t.created.Equal(row.Created) {
		t = t.former
	}
	return t
}

// forget drops the tenants whose names are no longer used. e.mu is held.
func (e *ends) forget(now time.Time) {
	for a, t := range e.tenants {
		if t = t.recent(now); t == nil {
			delete(e.tenants, a)
		} else {
			e.tenants[a] = t
		}
	}
}

// recent returns the tenant with those former tenants whose names are still used.
func (t *tenant) recent(now time.Time) *tenant {
	if t == nil || t.forgotten(now) {
		return nil // all former ones left even earlier
	}
	t.former = t.former.recent(now)
	return t
}
