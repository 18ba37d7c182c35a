package router

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/types"
)

// exit is a plan.Exit as this node carries it out.
type exit struct {
	*plan.Exit

	// As a gateway.
	candidate     bool
	ways          []wayOut
	sources       []netip.Addr // of the ways
	choice        sourceChoice // zero: the policy names its IPv4 address, or needs none
	borrower      borrower
	sourceProblem string
	missedRule    string // no problem of the gateway, because some networks carry the packets all the same
	detour        string // likewise: a moving address leaves by another device than that of its network

	// As the node of pods.
	gateway     string // empty: none
	path        kernel.Path
	pathProblem string // why packets do not get to a gateway
	pods        int
	openFamily  string // which a pod's policies leave alone, although this one has all destinations of the other
}

// localPod is an endpoint with the exits of the policies that select it.
type localPod struct {
	addresses []netip.Addr
	exits     []*plan.Exit
	former    *kernel.Former // not nil: a lost policy may select the pod, which had this table
}

// layout is the result of all decisions. It does not change once it is complete.
type layout struct {
	network network
	exits   []*exit // in the plan's order
	byID    map[string]*exit

	steering kernel.Steering
	reserved map[netip.Addr]kernel.Reservation

	state  *kernel.State
	groups map[netip.Addr]kernel.Group // by pod
}

// newLayout finds this node's addresses for the exits that it may serve.
func newLayout(p *plan.Plan, n network, readHost func() (host, error)) *layout {
	l := &layout{network: n, byID: map[string]*exit{}, reserved: map[netip.Addr]kernel.Reservation{}}
	var egressIPs []netip.Addr
	for _, planned := range p.Exits() {
		egressIPs = append(egressIPs, planned.Address)
	}

	for _, planned := range p.Exits() {
		e := &exit{Exit: planned, candidate: slices.Contains(planned.Nodes, n.Node)}
		l.exits = append(l.exits, e)
		l.byID[e.ID()] = e
		if !e.candidate && !e.Address.IsValid() {
			continue
		}

		h, err := readHost()
		h = h.outside(n.Pools)
		h.egressIPs = egressIPs
		switch {
		case e.candidate && err != nil:
			e.sourceProblem = err.Error()
		case e.candidate:
			h.findWays(e, n, &l.steering)
			l.reserve(h, e)
		case h.hasAddress(e.Address): // a former gateway sends nothing, but its masquerading would lend the address
			former := *e
			h.findWays(&former, n, &kernel.Steering{})
			l.reserve(h, &former)
		}
	}
	return l
}

// failoverGroups returns the exits that have failover. kernelProblem is that of all.
func (l *layout) failoverGroups(kernelProblem string) (groups []FailoverGroup) {
	for _, e := range l.exits {
		g := FailoverGroup{Policy: e.Resource.Name, Key: e.ID(), Candidates: e.Nodes, Problem: cmp.Or(kernelProblem, e.sourceProblem)}
		switch e.Policy.Failover {
		case egress.FailoverNone:
			continue
		case egress.FailoverAddress:
			g.Address = e.Address
		case egress.FailoverNode:
			g.Sources = e.sources
		}
		groups = append(groups, g)
	}
	return groups
}

// chooseGateways needs the living gateways of the exits with failover, by ID.
func (l *layout) chooseGateways(living map[string]string) {
	byNextHop := map[netip.Addr]*exit{}
	for _, e := range l.exits {
		e.gateway = living[e.ID()]
		if e.Policy.Failover == egress.FailoverNone && len(e.Nodes) > 0 {
			e.gateway = e.Nodes[0]
		}

		nextHop := kernel.NextHop(e.mac(), false)
		first := cmp.Or(byNextHop[nextHop], e)
		byNextHop[nextHop] = first

		path, reachable := l.network.paths[e.gateway]
		switch {
		case e.gateway == "":
			e.pathProblem = cmp.Or(e.Problem(), "no node can be the gateway")
		case first.Source != e.Source:
			e.gateway = ""
			e.pathProblem = fmt.Sprintf("its source has the same hash as that of %s, so one needs another address", first.Resource.Name)
		case reachable:
			e.path = path
		case e.gateway != l.network.Node:
			e.pathProblem = fmt.Sprintf("the Node objects of %s and of this node have no addresses of the same family", e.gateway)
		}
	}
}

func (e *exit) mac() types.MAC { return types.MAC(e.MAC()) }

// place completes the layout.
func (l *layout) place(pods []localPod) error {
	byExits := map[string]kernel.Group{} // without pods
	byTable := map[int]kernel.Group{}
	l.groups = map[netip.Addr]kernel.Group{}

	for _, pod := range pods {
		key := l.count(pod)
		g, known := byExits[key]
		if !known {
			g = l.group(pod.exits)
			byExits[key] = g
			l.noteOpenFamily(pod.exits)
		}
		if pod.former != nil && pod.former.Table != g.Table() {
			g = closed(g, pod.former.Destinations)
		}
		if len(g.Routes) == 0 {
			continue
		}

		table := g.Table()
		if other, taken := byTable[table]; taken && !reflect.DeepEqual(other.Routes, g.Routes) {
			return fmt.Errorf("the routes of the policies %s have the same hash as others; rename one of them", key)
		}
		g.Pods = append(byTable[table].Pods, pod.addresses...)
		byTable[table] = g
		for _, a := range pod.addresses {
			l.groups[a] = g
		}
	}

	l.state = &kernel.State{Network: l.network.Network, Translations: l.translations(), Steering: l.steering, Named: l.namedAddresses()}
	for _, a := range slices.SortedFunc(maps.Keys(l.reserved), netip.Addr.Compare) {
		l.state.Reserved = append(l.state.Reserved, l.reserved[a])
	}
	for _, table := range slices.Sorted(maps.Keys(byTable)) {
		l.state.Groups = append(l.state.Groups, byTable[table])
	}
	return nil
}

func (l *layout) noteOpenFamily(exits []*plan.Exit) {
	if !l.network.IPv4 || !l.network.IPv6 {
		return
	}

	var policies []*egress.Policy
	for _, e := range exits {
		policies = append(policies, e.Policy)
	}
	for _, planned := range exits {
		e := l.byID[planned.ID()]
		e.openFamily = cmp.Or(e.openFamily, e.Policy.OpenFamily(policies))
	}
}

// count adds a pod to its exits, and returns their IDs.
func (l *layout) count(pod localPod) string {
	var ids []string
	for _, e := range pod.exits {
		l.byID[e.ID()].pods++
		ids = append(ids, e.ID())
	}
	return strings.Join(ids, ", ")
}

// group turns the routes of the plan, of which the longest match wins, into disjoint ones.
func (l *layout) group(exits []*plan.Exit) (g kernel.Group) {
	routes := plan.Routes(exits)
	slices.SortStableFunc(routes, func(a, b plan.Route) int { return a.Prefix.Bits() - b.Prefix.Bits() })

	for _, planned := range exits {
		var destinations netipx.IPSetBuilder
		for _, r := range routes {
			if r.Exit == planned {
				destinations.AddPrefix(r.Prefix)
			} else {
				destinations.RemovePrefix(r.Prefix)
			}
		}

		set, _ := destinations.IPSet() // all are valid
		if e := l.byID[planned.ID()]; len(set.Ranges()) > 0 {
			g.Routes = append(g.Routes, kernel.Route{
				Exit:         e.ID(),
				Destinations: set,
				MAC:          e.mac(),
				Gateway:      e.gateway,
				Path:         e.path,
				Own:          e.gateway == l.network.Node,
				Moving:       e.Policy.Failover == egress.FailoverAddress,
			})
		}
	}
	return g
}

// closed returns a group that drops the packets to all former and present destinations.
func closed(g kernel.Group, former []netip.Prefix) kernel.Group {
	var destinations netipx.IPSetBuilder
	for _, p := range former {
		destinations.AddPrefix(p)
	}
	for _, r := range g.Routes {
		destinations.AddSet(r.Destinations)
	}
	set, _ := destinations.IPSet() // all are valid
	return kernel.Group{Routes: []kernel.Route{{Destinations: set}}}
}

func (l *layout) namedAddresses() (out []netip.Addr) {
	for _, e := range l.exits {
		if e.Address.IsValid() && (e.candidate || e.Policy.Failover == egress.FailoverAddress) {
			out = append(out, e.Address)
		}
	}
	return distinct(out)
}

// translations joins the exits that have the same source.
func (l *layout) translations() (out []kernel.Translation) {
	for _, e := range l.exits {
		if len(e.sources) == 0 {
			continue
		}
		i := slices.IndexFunc(out, func(t kernel.Translation) bool { return t.MAC == e.mac() })
		if i < 0 {
			i = len(out)
			out = append(out, kernel.Translation{MAC: e.mac(), Devices: map[netip.Addr]string{}})
		}

		t := &out[i]
		t.Addresses = distinct(slices.Concat(t.Addresses, e.sources))
		for _, w := range e.ways {
			if w.bound {
				t.Devices[w.Addr] = w.Device.Name
			}
		}
		t.Moving = t.Moving || e.Policy.Failover == egress.FailoverAddress
		t.Failover = t.Failover || e.Policy.Failover != egress.FailoverNone
	}
	return out
}
