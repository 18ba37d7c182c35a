package encryption

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/types"
)

// keepalive makes each pair of nodes shake hands without traffic, so the state of a path is always known.
const keepalive = 25 * time.Second

// snapshot is all that a plan depends on.
type snapshot struct {
	Settings
	nodes     []Node
	addresses []netip.Addr // of this node
	keys      keyring
	directory directory
	refused   map[string]string
	now       time.Time

	// By slot. A device that could not be set up has the index 0.
	indexes  [wireguard.Slots]int
	sessions [wireguard.Slots]map[wireguard.PublicKey]wireguard.Session
	routes   wireguard.Routes
}

// path is the way to one node.
type path struct {
	Node
	state      types.PathState
	problem    string
	record     record     // zero: none is in force
	generation generation // of the keys that its route uses; 0: it has no route into a device
}

func (s snapshot) session(r record, g generation) wireguard.Session {
	key, ok := r.key(g)
	if !ok {
		return wireguard.Session{}
	}
	return s.sessions[g.slot()][key]
}

func (s snapshot) lastHandshake(n Node) (last time.Time) {
	for _, k := range s.keys {
		if at := s.session(s.directory[n.Name].Record, k.generation).LastHandshake; at.After(last) {
			last = at
		}
	}
	return last
}

// owners returns the node that gets each address. The sources give it to one Node, but a node whose
// object is lost may have it too. The one with the last handshake wins, and else the first.
func (s snapshot) owners() map[netip.Addr]string {
	owners := map[netip.Addr]Node{}
	for _, n := range s.nodes {
		for _, a := range n.Addresses {
			if other, taken := owners[a]; !taken || s.lastHandshake(n).After(s.lastHandshake(other)) {
				owners[a] = n
			}
		}
	}

	names := make(map[netip.Addr]string, len(owners))
	for a, n := range owners {
		names[a] = n.Name
	}
	return names
}

// peers returns the content of the device of a generation.
func (s snapshot) peers(g generation) map[wireguard.PublicKey]wireguard.Peer {
	peers := map[wireguard.PublicKey]wireguard.Peer{}
	owners := s.owners()
	for _, n := range s.nodes {
		r := s.directory[n.Name].Record
		key, ok := r.key(g)
		if !ok {
			continue
		}

		p := wireguard.Peer{Endpoint: netip.AddrPortFrom(n.Endpoint, s.port(g))}
		p.Addresses = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return owners[a] != n.Name })
		if r.Mode.On() { // a node that leaves waits for silence
			p.Keepalive = keepalive
		}
		peers[key] = p
	}
	return peers
}

func (s Settings) port(g generation) uint16 { return s.Port + uint16(g.slot()) }

// plan returns the path of each node, and the routes for them.
func (s snapshot) plan() (paths []path, routes wireguard.Routes) {
	paths = make([]path, 0, len(s.nodes))
	routes = s.closingRoutes()
	owners := s.owners()

	for _, n := range s.nodes {
		p := s.pathTo(n)
		for _, a := range n.Addresses {
			switch to := netip.PrefixFrom(a, a.BitLen()); {
			case owners[a] != n.Name:
				if a == n.Endpoint {
					p.state = types.PathClosed
					p.generation = 0
					p.problem = fmt.Sprintf("node %s has its address %s too", owners[a], a)
				}
			case p.generation != 0:
				routes[to] = s.indexes[p.generation.slot()]
			case p.state == types.PathClosed:
				routes[to] = wireguard.Unreachable
			}
		}
		paths = append(paths, p)
	}
	return paths, routes
}

// closingRoutes end the table if plaintext is refused, in each family in which this node has had an address.
func (s snapshot) closingRoutes() wireguard.Routes {
	routes := wireguard.Routes{}
	for _, all := range []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)} {
		if s.Mode == WireGuard && (s.routes[all] != 0 || slices.ContainsFunc(s.addresses, all.Contains)) {
			routes[all] = wireguard.Unreachable
		}
	}
	return routes
}

func (s snapshot) pathTo(n Node) path {
	e, known := s.directory[n.Name]
	p := path{Node: n, state: types.PathClosed, record: e.Record}
	route, routed := s.routes[netip.PrefixFrom(n.Endpoint, n.Endpoint.BitLen())]
	mayBePlain := s.Mode == Migrate && p.record.Mode != WireGuard && (!routed || p.record.Mode == Off)
	g, established := s.choose(p.record, route)

	switch {
	case s.refused[n.Name] != "":
		p.problem = s.refused[n.Name]
		return p
	case !known:
		p.problem = "it has published no key"
	case p.record.Mode == Off:
		p.problem = "its encryption is off"
	case p.record.Port != 0 && p.record.Port != s.Port:
		p.problem = fmt.Sprintf("its encryption-port is %d, and that of this node %d", p.record.Port, s.Port)
	case g == 0 && p.record.newest() < s.keys.newest():
		p.problem = fmt.Sprintf("its key is of generation %d, which this node has retired", p.record.newest())
	case g == 0:
		p.problem = fmt.Sprintf("this node has no device for its key of generation %d", p.record.newest())
	case established:
		p.state = types.PathEncrypted
		p.generation = g
		return p
	default:
		p.state = types.PathWaiting
		p.generation = g
		p.problem = fmt.Sprintf("there is no handshake with %s, which may be down or blocked", netip.AddrPortFrom(n.Endpoint, s.port(g)))
	}

	if mayBePlain {
		p.state = types.PathPlain
		p.generation = 0
	}
	return p
}

// choose returns the newest generation with a session. Without one, a route stays in its device
// or takes the newest, where the packets wait for the handshake. 0: the nodes share none.
func (s snapshot) choose(r record, route int) (chosen generation, established bool) {
	for _, k := range slices.Backward(s.keys) {
		g := k.generation
		switch index := s.indexes[g.slot()]; {
		case index == 0 || !r.has(g):
		case s.session(r, g).Established(s.now):
			return g, true
		case index == route:
			chosen = g
		default:
			chosen = cmp.Or(chosen, g)
		}
	}
	return chosen, false
}
