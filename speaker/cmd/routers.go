package cmd

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/speaker/bgp"
)

// routers keeps the BGP sessions.
type routers struct {
	Config
	sessions map[sessionKey]session
	yielded  map[netip.Addr]string // the node to which this one has left an address
}

type sessionKey struct {
	localASN uint32
	peer     netip.Addr
}

func keyOf(s speaker.Session) sessionKey { return sessionKey{s.LocalASN, s.Peer} }

type session struct {
	*bgp.Session // nil: it could not be opened
	config       bgp.Config
	state        bgp.State // at the last pass
}

// takes reports whether the router hears an announcement of an address.
func (s session) takes(addr netip.Addr) bool {
	return stateObstacle(s.state, addr) == "" && carries(s.config, addr)
}

func (b *routers) sync(r *round) {
	b.giveWay(r)
	for key, s := range b.sessions {
		if !slices.ContainsFunc(r.Sessions, func(planned speaker.Session) bool { return keyOf(planned) == key }) {
			s.Close()
			delete(b.sessions, key)
		}
	}

	restarting := b.sessions == nil
	if restarting {
		b.sessions = map[sessionKey]session{}
	}

	for _, planned := range r.Sessions {
		state := bgp.State{Name: "not set up"}
		s, err := b.syncSession(r, planned, restarting)
		delete(b.sessions, keyOf(planned))
		if s.Session != nil {
			state = s.State()
			s.state = state
			b.sessions[keyOf(planned)] = s
		}

		peer := cmp.Or(s.config.Peer, planned.Peer).String()
		if err != nil {
			parts := diagnosis.Of(err)
			r.warn(speaker.Problem{
				Subject: fmt.Sprintf("the BGP session with %s is out of date", peer),
				Cause:   parts.Cause,
				Fix:     parts.Fix,
			})
		} else if state.Name != bgp.Established {
			r.warn(speaker.Problem{
				Subject: fmt.Sprintf("the BGP session with %s is down", peer),
				Fix:     fmt.Sprintf("check the router, both AS numbers, the password, and TCP port %d", planned.Transport.PeerPort),
			})
		}

		for _, addr := range planned.Addresses {
			withheld := cmp.Or(stateObstacle(state, addr), b.withheld(r, s.config, addr))
			r.record(addr, speaker.Announcement{Protocol: "BGP", Node: b.Node, Peer: peer, Withheld: withheld})
			if withheld == "" && !r.Addresses[addr].NoBackend {
				r.claims[speaker.Claim{Addr: addr, BGP: true}] = true
			}
		}
	}
}

// giveWay finds the addresses that this node leaves to others. A new speaker counts all as held,
// because the routers keep the routes of the former one.
func (b *routers) giveWay(r *round) {
	yielded := map[netip.Addr]string{}
	for _, planned := range r.Sessions {
		for _, addr := range planned.Addresses {
			claim := speaker.Claim{Addr: addr, BGP: true}
			if r.Addresses[addr].Allows(b.Node) && r.decide(claim, b.yielded[addr] == "", true) == speaker.GiveWay {
				yielded[addr] = r.rivals[claim].Node
			}
		}
	}
	b.yielded = yielded
}

// syncSession keeps a running session while the password or the gateway cannot be read.
func (b *routers) syncSession(r *round, planned speaker.Session, restarting bool) (session, error) {
	s := b.sessions[keyOf(planned)]
	config, err := b.configure(planned.Peering, r.Nodes[b.Node])
	if s.Session != nil {
		if err != nil || config == s.config {
			return s, cmp.Or(err, s.Announce(b.prefixes(r, planned, s.config)))
		}
		s.Close()
	}

	s = session{config: config}
	if err == nil {
		s.Session, err = bgp.Open(config, b.prefixes(r, planned, config), restarting, b.Log)
	}
	return s, err
}

func (b *routers) configure(p speaker.Peering, own []netip.Addr) (c bgp.Config, err error) {
	sum := sha256.Sum256([]byte(b.Node))
	c = bgp.Config{Peering: p, RouterID: netip.AddrFrom4([4]byte{10, sum[0], sum[1], sum[2]})} // for a node without IPv4
	for _, a := range slices.Backward(own) {
		if a.Is4() {
			c.RouterID = a
		}
		if a.Is4() != p.Peer.Is4() {
			c.OtherNextHop = a
		}
	}

	if p.Peer.IsUnspecified() {
		if c.Peer, err = bgp.DefaultGateway(p.Peer.Is4()); err != nil {
			return c, diagnosis.WithFix(err, "give a peerAddress")
		}
	}

	if p.AuthSecretRef != "" {
		const maxLength = 80 // of a key for TCP-MD5
		text, err := os.ReadFile(filepath.Join(b.SecretsDir, p.AuthSecretRef, "password"))
		c.Password = strings.TrimRight(string(text), "\r\n")
		if err != nil || c.Password == "" || len(c.Password) > maxLength {
			cause := fmt.Errorf("the Secret %s gives no password of 1 to 80 bytes", p.AuthSecretRef)
			return c, diagnosis.WithFix(cause, "create it in Weir's namespace, and list it in the value loadBalancer.bgpSecrets")
		}
	}
	return c, nil
}

func (b *routers) prefixes(r *round, planned speaker.Session, c bgp.Config) bgp.Routes {
	out := bgp.Routes{}
	for _, addr := range planned.Addresses {
		if b.withheld(r, c, addr) == "" {
			out[netip.PrefixFrom(addr, addr.BitLen())] = bgp.NoMED
		}
	}
	for addr, moving := range r.moving {
		if len(moving.devices) == 0 && carries(c, addr) {
			out[netip.PrefixFrom(addr, addr.BitLen())] = moving.med
		}
	}
	for _, pods := range r.served.PodCIDRs {
		a := pods.Addr()
		advertised := (a.Is4() && planned.PodCIDR4) || (a.Is6() && planned.PodCIDR6)
		if advertised && hasNextHop(c, a) {
			out[pods] = bgp.NoMED
		}
	}
	return out
}

// carries reports whether a session is configured for the family of an address.
func carries(c bgp.Config, a netip.Addr) bool {
	hasFamily := (a.Is4() && c.IPv4) || (a.Is6() && c.IPv6)
	return hasFamily && hasNextHop(c, a)
}

func hasNextHop(c bgp.Config, a netip.Addr) bool {
	return a.Is4() == c.Peer.Is4() || c.OtherNextHop.IsValid()
}

func (b *routers) withheld(r *round, c bgp.Config, addr netip.Addr) string {
	switch a := r.Addresses[addr]; {
	case r.takenByEgress(addr) != "":
		return r.takenByEgress(addr)
	case !a.Allows(b.Node):
		return cmp.Or(a.Withheld, "externalTrafficPolicy is Local, and the ready backends are on "+strings.Join(a.Only, ", "))
	case r.served.Draining:
		return "the Node is deleted or being scaled down"
	case !hasNextHop(c, addr):
		return "the Node has no address of this family"
	case b.yielded[addr] != "":
		return "this node leaves it to " + b.yielded[addr] + " while " + cmp.Or(r.health.Trouble(), "it checks the API server")
	}
	return r.served.Withheld(addr)
}

func stateObstacle(s bgp.State, addr netip.Addr) string {
	switch {
	case s.Name != bgp.Established:
		return "the session is down (" + s.Name + "); see weir status"
	case (addr.Is4() && !s.IPv4) || (addr.Is6() && !s.IPv6):
		return "the router takes no routes of this family"
	}
	return ""
}
