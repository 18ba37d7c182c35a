package cmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/gossip"
	"github.com/weirnet/weir/speaker/neighbor"
)

const conflictsManual = "https://weirnet.github.io/weir/load-balancers/#address-conflicts"

// layer2 answers ARP and NDP for the addresses that this node owns.
type layer2 struct {
	Config
	responders map[neighbor.Link]*neighbor.Responder
	held       map[netip.Addr]bool      // it answers for them
	sought     map[netip.Addr]time.Time // since when the hash gives them to it, but it does not answer
}

// isAsking reports whether an address waits for the answers of the other speakers.
func isAsking(sought map[netip.Addr]time.Time) bool {
	for _, since := range sought {
		if time.Since(since) < 2*gossip.AnswerTime {
			return true
		}
	}
	return false
}

func (l *layer2) sync(r *round) {
	r.checkDevices()

	wanted := map[neighbor.Link][]netip.Addr{}
	results := map[netip.Addr]speaker.Announcement{}
	held := map[netip.Addr]bool{}
	sought := map[netip.Addr]time.Time{}
	for addr, a := range r.Addresses {
		if len(a.Policies) == 0 {
			continue
		}
		result := l.judge(r, addr)
		results[addr] = result
		if result.Node != l.Node || result.Withheld != "" {
			continue
		}

		since := cmp.Or(l.sought[addr], r.now)
		if decision := r.decide(speaker.Claim{Addr: addr}, l.held[addr], r.now.Sub(since) > gossip.AnswerTime); decision != speaker.Announce {
			sought[addr] = since
			results[addr] = l.holdBack(r, addr, decision)
			continue
		}

		held[addr] = true
		for _, d := range r.devicesFor(addr) {
			wanted[d.Link(addr)] = append(wanted[d.Link(addr)], addr)
		}
	}
	l.held, l.sought = held, sought

	for addr, moving := range r.moving {
		for _, d := range moving.devices {
			wanted[d.Link(addr)] = append(wanted[d.Link(addr)], addr)
		}
	}

	for link, err := range l.respond(wanted, r.disturbed) {
		r.warn(speaker.Problem{
			Subject: "the speaker cannot answer on " + link.Name,
			Cause:   err.Error(),
			Fix:     "check the device, and the capability NET_RAW",
		})
		for _, addr := range wanted[link] {
			results[addr] = speaker.Announcement{Protocol: "L2", Node: l.Node, Withheld: "the speaker cannot answer on " + link.Name}
		}
	}

	l.warnOfConflicts(r)
	l.warnOfMissingLinks(r)

	for addr, result := range results {
		r.record(addr, result)
		if held[addr] && result.Withheld == "" && !r.own.IsUnplugged(addr) {
			r.claims[speaker.Claim{Addr: addr}] = true
		}
	}
}

func (l *layer2) warnOfConflicts(r *round) {
	var found []string
	for link, responder := range l.responders {
		for addr, mac := range responder.Conflicts() {
			found = append(found, fmt.Sprintf("%s (%s on %s)", addr, mac, link.Name))
		}
	}

	if len(found) > 0 {
		slices.Sort(found)
		r.warn(speaker.Problem{
			Subject: "other hosts answer for addresses that this node announces, and may get their clients",
			Cause:   fmt.Sprintf("%.200s", strings.Join(found, ", ")),
			Fix:     "see " + conflictsManual,
		})
	}
}

// warnOfMissingLinks names the addresses that this node owns only for lack of a better one.
func (l *layer2) warnOfMissingLinks(r *round) {
	var found []string
	for addr := range l.held {
		if r.own.IsUnplugged(addr) && len(neighbor.OnLink(r.devicesFor(addr), addr)) == 0 {
			found = append(found, addr.String())
		}
	}

	if len(found) > 0 {
		slices.Sort(found)
		r.warn(speaker.Problem{
			Subject: "this node announces addresses without a running device in their network",
			Cause:   fmt.Sprintf("%.200s", strings.Join(found, ", ")),
			Fix:     "check its links, or run the backends on a node of that network",
		})
	}
}

// holdBack describes an address that the hash gives to this node, but for which it does not answer.
func (l *layer2) holdBack(r *round, addr netip.Addr, decision speaker.Decision) speaker.Announcement {
	if decision == speaker.Ask {
		return speaker.Announcement{Protocol: "L2", Node: l.Node, Withheld: "the speaker first asks whether another node answers"}
	}

	r.fellSilent = r.fellSilent || l.held[addr]
	return speaker.Announcement{Protocol: "L2", Node: r.rivals[speaker.Claim{Addr: addr}].Node}
}

func (l *layer2) judge(r *round, addr netip.Addr) speaker.Announcement {
	result := speaker.Announcement{Protocol: "L2", Node: r.Owner(addr, r.members)}
	switch a := r.Addresses[addr]; {
	case r.takenByEgress(addr) != "":
		result.Withheld = r.takenByEgress(addr)
	case r.isBroadcast(addr):
		result.Withheld = "it is the broadcast address of the link; take it out of the pool, and request another"
	case r.members == nil:
		result.Withheld = "this node's speaker cannot meet the others; see weir status"
	case result.Node == l.Node:
		result.Withheld = r.served.Withheld(addr)
	case result.Node == "" && len(a.Only) > 0:
		result.Withheld = "externalTrafficPolicy is Local, " +
			"and no node with a ready backend matches the policy and has a speaker and a device"
	case result.Node == "":
		result.Withheld = cmp.Or(a.Withheld, "no node matches the policy and has a speaker and a device")
	}
	return result
}

func (l *layer2) respond(wanted map[neighbor.Link][]netip.Addr, again bool) (failed map[neighbor.Link]error) {
	for link, responder := range l.responders {
		if wanted[link] == nil {
			responder.Close()
		}
	}

	ownMACs := map[[6]byte]bool{}
	for link := range wanted {
		ownMACs[link.MAC] = true
	}

	former := l.responders
	l.responders = map[neighbor.Link]*neighbor.Responder{}
	failed = map[neighbor.Link]error{}
	for link, addrs := range wanted {
		var err error
		responder := former[link]
		if responder == nil {
			responder, err = neighbor.Listen(link)
		}
		if err == nil {
			l.responders[link] = responder
			responder.SetOwnMACs(ownMACs)
			err = responder.Set(addrs, again)
		}
		if err != nil {
			failed[link] = err
		}
	}
	return failed
}
