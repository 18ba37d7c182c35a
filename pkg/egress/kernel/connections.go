package kernel

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/nfct"
)

// EndStaleConnections removes netfilter's connections of local pods whose translation does not fit the
// state. The guard drops their packets meanwhile. Then the next packet gets the new address, so a TCP
// peer resets the connection.
//
// A Writer may work meanwhile. newest must return a state before the Writer has it, or the connections
// of a new pod would look stale.
func EndStaleConnections(newest func() *State) error {
	var state *State
	var groups map[netip.Addr]Group
	return nfct.DeleteIf(func(e nfct.Entry) bool {
		if now := newest(); now != state {
			state = now
			groups = now.groupsByPod()
		}
		return state.isStale(e, groups)
	})
}

func (s *State) isStale(e nfct.Entry, groups map[netip.Addr]Group) bool {
	pod := e.Original.From.Addr()
	peer := e.Reply.From.Addr() // after kube-proxy's translation
	sentFrom := e.Reply.To.Addr()

	hadGateway := e.Mark&markMask == ofLocalPod
	if s.Network.Inside.Contains(peer) {
		return hadGateway
	}
	r := groups[pod].Lookup(peer)
	if r == nil {
		return hadGateway || s.isBorrowed(pod, sentFrom, peer)
	}
	if _, own := s.ownSource(*r, pod.BitLen()); own.IsValid() {
		return sentFrom != own
	}
	return sentFrom != pod
}

// isBorrowed reports whether masquerading gave a local pod an address before that was reserved.
func (s *State) isBorrowed(pod, sentFrom, peer netip.Addr) bool {
	return slices.ContainsFunc(s.Network.Pools, func(p netip.Prefix) bool { return p.Contains(pod) }) &&
		slices.ContainsFunc(s.Reserved, func(r Reservation) bool { return r.Address == sentFrom && r.Destinations.Contains(peer) })
}
