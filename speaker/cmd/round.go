package cmd

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/service/speaker"
)

// round holds the inputs of one pass over both protocols, and collects its results.
type round struct {
	speaker.Plan
	now    time.Time
	served speaker.Served
	health speaker.Health
	meeting

	routers        map[sessionKey]session // as the last pass has left them
	egressPolicies map[netip.Addr]string  // the name for each moving address
	candidacies    map[string]candidacy   // by the name of the group
	gateways       map[string]string      // see speaker.Status
	moving         map[netip.Addr]movingAddress

	bareDevices []string // see speaker.Status

	results    map[netip.Addr][]speaker.Announcement
	problems   []speaker.Problem      // see speaker.Status
	claims     map[speaker.Claim]bool // this node announces them, and others may rely on that
	heldBack   map[netip.Addr]bool    // in favour of a rival, or to ask for one
	fellSilent bool                   // it has just stopped answering for an address, in favour of a rival
}

func newRound(p speaker.Plan, served speaker.Served) *round {
	r := &round{
		Plan:     p,
		now:      time.Now(),
		served:   served,
		results:  map[netip.Addr][]speaker.Announcement{},
		problems: p.AllProblems(),
		claims:   map[speaker.Claim]bool{},
		heldBack: map[netip.Addr]bool{},

		egressPolicies: map[netip.Addr]string{},
		candidacies:    map[string]candidacy{},
		gateways:       map[string]string{},
		moving:         map[netip.Addr]movingAddress{},
	}
	for _, group := range served.Egress {
		if group.Address.IsValid() {
			r.egressPolicies[group.Address] = group.Policy
		}
	}
	return r
}

// decide judges an address that the plan gives to this node.
func (r *round) decide(c speaker.Claim, held, asked bool) speaker.Decision {
	decision := speaker.Situation{
		Node:    r.node,
		Health:  r.health,
		Overdue: r.overdue,
		BGP:     c.BGP,
		Held:    held,
		Asked:   asked,
		Rival:   r.rivals[c],
	}.Decide()

	if decision != speaker.Announce {
		r.heldBack[c.Addr] = true
	}
	if trouble := r.health.Trouble(); decision == speaker.GiveWay && trouble != "" {
		r.warn(speaker.Problem{
			Subject: "this node leaves addresses to other nodes",
			Cause:   trouble,
			Fix:     "they return when that is mended",
		})
	}
	return decision
}

func (r *round) warn(p speaker.Problem) {
	r.problems = append(r.problems, p)
}

func (r *round) record(addr netip.Addr, a speaker.Announcement) {
	a.Address = addr.String()
	r.results[addr] = append(r.results[addr], a)
}

// isUnannounced reports whether an address with backends has lost all its ways. One that has none may be meant so,
// unless an object was refused.
func (r *round) isUnannounced(addr netip.Addr, node string) bool {
	a := r.Addresses[addr]
	results := r.results[addr]
	expectedByBGP := a.Allows(node) && !r.served.Draining && len(results)+len(r.Warnings) > 0
	expected := len(a.Policies) > 0 || expectedByBGP
	announced := slices.ContainsFunc(results, func(way speaker.Announcement) bool { return way.Withheld == "" })
	return expected && a.Withheld == "" && !announced && !r.heldBack[addr]
}

func (r *round) status(node string) speaker.Status {
	slices.SortFunc(r.problems, func(a, b speaker.Problem) int { return cmp.Compare(a.String(), b.String()) })

	status := speaker.Status{
		Services:    map[string][]speaker.Announcement{},
		Problems:    slices.Compact(r.problems),
		BareDevices: r.bareDevices,
		Overdue:     r.overdue,
		Gateways:    r.gateways,
	}
	for _, p := range status.Problems {
		status.Warnings = append(status.Warnings, p.String())
	}

	for _, addr := range slices.SortedFunc(maps.Keys(r.Addresses), netip.Addr.Compare) {
		if r.isUnannounced(addr, node) {
			status.Unannounced = append(status.Unannounced, r.Addresses[addr].Services...)
		}
		if r.results[addr] == nil {
			r.record(addr, speaker.Announcement{
				Withheld: "no CiliumL2AnnouncementPolicy selects it, and no CiliumBGPAdvertisement for a peer of this node",
			})
		}
		for _, service := range r.Addresses[addr].Services {
			status.Services[service] = append(status.Services[service], r.results[addr]...)
		}
	}

	for service, why := range r.Pending {
		status.Services[service] = append(status.Services[service], speaker.Announcement{Withheld: why})
	}
	return status
}
