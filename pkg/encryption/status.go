package encryption

import (
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/types"
)

// Status is the state of a node's encryption. It holds no private key.
type Status struct {
	Mode       Mode
	Leaving    bool   // the mode is off, but other nodes may still send to the devices
	Store      string // of the records
	Generation int    // 0: the node has no key
	PublicKey  string
	Rotating   bool
	WaitsFor   []string // nodes that hold the rotation up
	Problems   []string
	Peers      []Peer

	local   []netip.Prefix                   // this node's pools and addresses
	pools   []netip.Prefix                   // the former alone
	refused []netip.Prefix                   // an address in them that is no known node's gets no packets
	pods    map[netip.Prefix]types.PathState // of other nodes
	nodes   map[netip.Addr]types.PathState
	lengths []int // of the keys of pods
}

// Peer is the path to another node.
type Peer struct {
	Node           string
	State          types.PathState
	Problem        string
	Generation     int // of the keys in use; 0: none
	PublicKey      string
	Endpoint       netip.AddrPort // invalid: none
	LastHandshake  time.Time
	Received, Sent int64 // bytes, by these keys
}

// Status returns the state at the last Reconcile. The result must not be changed.
func (m *Manager) Status() *Status { return m.status.Load() }

func newStatus(s snapshot, network Network, paths []path) *Status {
	status := &Status{
		Mode:       s.Mode,
		Generation: int(s.keys.newest()),
		Rotating:   s.keys.rotating(),
		pools:      network.Pools,
		local:      slices.Clone(network.Pools),
		pods:       map[netip.Prefix]types.PathState{},
		nodes:      map[netip.Addr]types.PathState{},
	}
	if s.Mode == WireGuard {
		status.refused = network.PodCIDRs
	}
	if keys := s.keys.public(); len(keys) > 0 {
		status.PublicKey = keys[len(keys)-1].Key.String()
	}
	for _, a := range network.Addresses {
		status.local = append(status.local, netip.PrefixFrom(a, a.BitLen()))
	}

	for _, p := range paths {
		session := s.session(p.record, p.generation)
		peer := Peer{
			Node:          p.Name,
			State:         p.state,
			Problem:       p.problem,
			Generation:    int(p.generation),
			Endpoint:      session.Endpoint,
			LastHandshake: session.LastHandshake,
			Received:      session.Received,
			Sent:          session.Sent,
		}
		if key, ok := p.record.key(p.generation); ok {
			peer.PublicKey = key.String()
		}
		status.Peers = append(status.Peers, peer)

		for _, a := range p.Addresses {
			status.nodes[a] = p.state
		}
		for _, prefix := range p.Prefixes {
			status.pods[prefix] = p.state
			if !slices.Contains(status.lengths, prefix.Bits()) {
				status.lengths = append(status.lengths, prefix.Bits())
			}
		}
	}
	return status
}

// Between says how this node sends the packets between two addresses, and is PathPlain for those that
// the tunnel does not carry. It is PathNone if encryption is off, if the packets stay on this node, or if
// they do not pass it.
func (m *Manager) Between(a, b netip.Addr) types.PathState { return m.Status().between(a, b) }

func (s *Status) between(a, b netip.Addr) types.PathState {
	if !contains(s.local, a) {
		a, b = b, a
	}
	if !contains(s.local, a) || contains(s.local, b) {
		return types.PathNone
	}

	for _, bits := range s.lengths {
		if prefix, err := b.Prefix(bits); err == nil && s.pods[prefix] != types.PathNone {
			return s.pods[prefix]
		}
	}
	if state := s.nodes[b]; state != types.PathNone && contains(s.pools, a) {
		return state
	}
	if contains(s.refused, b) {
		return types.PathClosed
	}
	return types.PathPlain
}

func contains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}
