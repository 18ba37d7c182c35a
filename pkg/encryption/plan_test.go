package encryption

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/types"
)

// The indexes of the devices of odd and of even generations.
const odd, even = 11, 12

// scene is a node with these keys. Its peers have the records, and the hosts 1, 2 and so on.
func scene(mode Mode, own []generation, peers ...record) snapshot {
	s := snapshot{Settings: Settings{Mode: mode, Port: 51870, Grace: grace}, directory: directory{}, routes: wireguard.Routes{}, now: start,
		addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")}, indexes: [2]int{odd, even}}
	for _, g := range own {
		s.keys, _ = s.keys.with(g)
	}
	for i, r := range peers {
		name := string(rune('a' + i))
		if s.nodes = append(s.nodes, nodeAt(name, byte(i+1))); r.Version != 0 {
			s.directory[name] = entry{Record: r}
		}
	}
	s.sessions = [2]map[wireguard.PublicKey]wireguard.Session{{}, {}}
	return s
}

func (s snapshot) shakeHands(node string, generations ...generation) {
	for _, g := range generations {
		s.sessions[g.slot()][keyOf(node, g)] = wireguard.Session{LastHandshake: s.now}
	}
}

func TestAPathIsPlainOnlyBeforeItsFirstHandshakeInAMigration(t *testing.T) {
	const none, closed = 0, wireguard.Unreachable
	one, two := []generation{1}, []generation{1, 2}
	to := netip.MustParsePrefix("192.0.2.1/32")
	for name, c := range map[string]struct {
		mode       Mode
		own        []generation
		peer       record
		handshakes []generation
		route      int // in the kernel
		state      types.PathState
		want       int
	}{
		"no key":                           {WireGuard, one, record{}, nil, none, types.PathClosed, closed},
		"no key yet":                       {Migrate, one, record{}, nil, none, types.PathPlain, none},
		"a key that has vanished":          {Migrate, one, record{}, nil, odd, types.PathClosed, closed},
		"packets wait for the handshake":   {WireGuard, one, recordOf("a", Migrate, 1), nil, none, types.PathWaiting, odd},
		"a migration does not wait":        {Migrate, one, recordOf("a", Migrate, 1), nil, none, types.PathPlain, none},
		"the peer refuses plaintext":       {Migrate, one, recordOf("a", WireGuard, 1), nil, none, types.PathWaiting, odd},
		"the handshake":                    {Migrate, one, recordOf("a", Migrate, 1), one, none, types.PathEncrypted, odd},
		"no fallback after it has expired": {Migrate, one, recordOf("a", Migrate, 1), nil, odd, types.PathWaiting, odd},
		"the peer leaves":                  {Migrate, one, recordOf("a", Off, 1), one, odd, types.PathPlain, none},
		"the peer leaves too early":        {WireGuard, one, recordOf("a", Off, 1), one, odd, types.PathClosed, closed},
		"a new key without a handshake":    {WireGuard, two, recordOf("a", WireGuard, 1, 2), one, odd, types.PathEncrypted, odd},
		"a new key with one":               {WireGuard, two, recordOf("a", WireGuard, 1, 2), two, odd, types.PathEncrypted, even},
		"a peer that was away":             {Migrate, []generation{3}, recordOf("a", Migrate, 1), one, odd, types.PathClosed, closed},
	} {
		s := scene(c.mode, c.own, c.peer)
		s.shakeHands("a", c.handshakes...)
		if c.route != none {
			s.routes[to] = c.route
		}
		paths, routes := s.plan()
		assert.Equal(t, c.state, paths[0].state, name)
		assert.Equal(t, c.want, routes[to], name)
		assert.Equal(t, c.state == types.PathEncrypted, paths[0].problem == "", name)
		assert.Equal(t, c.mode == WireGuard, routes[netip.MustParsePrefix("0.0.0.0/0")] == closed, name)
	}
}

func TestADamagedKeyClosesThePathInAMigrationToo(t *testing.T) {
	s := scene(Migrate, []generation{1}, record{})
	s.refused = map[string]string{"a": "its published key is damaged"}
	paths, routes := s.plan()
	assert.Equal(t, types.PathClosed, paths[0].state)
	assert.Equal(t, wireguard.Routes{netip.MustParsePrefix("192.0.2.1/32"): wireguard.Unreachable}, routes)
}

func TestTheNodeThatAnswersGetsASharedAddress(t *testing.T) {
	s := scene(WireGuard, []generation{1}, recordOf("a", WireGuard, 1), recordOf("b", WireGuard, 1))
	s.nodes[1] = nodeAt("b", 1)
	s.shakeHands("b", 1)
	peers := s.peers(1)
	assert.Empty(t, peers[keyOf("a", 1)].Addresses)
	assert.Equal(t, s.nodes[1].Addresses, peers[keyOf("b", 1)].Addresses)
	paths, routes := s.plan()
	assert.Contains(t, paths[0].problem, "node b has its address")
	assert.Equal(t, types.PathEncrypted, paths[1].state)
	assert.Equal(t, odd, routes[netip.MustParsePrefix("192.0.2.1/32")])
}

func TestTheFormerKeyIsRetiredOnlyWhenNoLiveNodeNeedsIt(t *testing.T) {
	moved := recordOf("a", WireGuard, 1, 2)
	moved.Moved = 2
	const never = time.Duration(-1)
	for name, c := range map[string]struct {
		peer       record
		handshakes []generation
		announced  bool
		after      time.Duration
	}{
		"all have moved":             {moved, []generation{1, 2}, true, linger},
		"the peer has not said so":   {recordOf("a", WireGuard, 1, 2), []generation{1, 2}, true, grace + time.Second},
		"the peer's agent is away":   {recordOf("a", WireGuard, 1), []generation{1}, true, grace + time.Second},
		"the store is away":          {recordOf("a", WireGuard, 1), []generation{1}, false, never},
		"the new port is blocked":    {recordOf("a", WireGuard, 1, 2), []generation{1}, true, never},
		"the peer has died half-way": {recordOf("a", WireGuard, 1, 2), nil, true, grace + time.Second},
	} {
		s, r, after := scene(WireGuard, []generation{1, 2}, c.peer), rotation{}, never
		for ; after == never && s.now.Sub(start) < 3*grace; s.now = s.now.Add(time.Second) {
			s.shakeHands("a", c.handshakes...)
			if paths, _ := s.plan(); r.advance(s, paths, c.announced) {
				after = s.now.Sub(start)
			}
		}
		assert.Equal(t, c.after, after, name)
	}
}

func TestOnlyThePacketsOfTheTunnelCountAsEncrypted(t *testing.T) {
	s := scene(WireGuard, []generation{1}, recordOf("a", WireGuard, 1), record{})
	s.shakeHands("a", 1)
	paths, _ := s.plan()
	status := newStatus(s, Network{Pools: []netip.Prefix{netip.MustParsePrefix("10.0.100.0/24")}, Addresses: s.addresses,
		PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}}, paths)
	require.Len(t, status.Peers, 2)
	for ends, want := range map[[2]string]types.PathState{
		{"10.0.100.2", "10.0.1.2"}:    types.PathEncrypted,
		{"10.0.100.2", "192.0.2.1"}:   types.PathEncrypted,
		{"192.0.2.100", "10.0.1.2"}:   types.PathEncrypted,
		{"10.0.100.2", "10.0.2.2"}:    types.PathClosed,
		{"10.0.100.2", "10.0.9.2"}:    types.PathClosed,
		{"192.0.2.100", "192.0.2.1"}:  types.PathPlain,
		{"10.0.100.2", "203.0.113.1"}: types.PathPlain,
		{"10.0.100.2", "10.0.100.3"}:  types.PathNone,
		{"10.0.100.2", "192.0.2.100"}: types.PathNone,
		{"10.0.1.2", "10.0.2.2"}:      types.PathNone,
	} {
		a, b := netip.MustParseAddr(ends[0]), netip.MustParseAddr(ends[1])
		assert.Equal(t, want, status.between(a, b), ends)
		assert.Equal(t, want, status.between(b, a), ends)
	}
}

func TestAnotherPortClosesThePathAndIsNamed(t *testing.T) {
	peer := recordOf("a", WireGuard, 1)
	peer.Port = 51900
	s := scene(WireGuard, []generation{1}, peer)
	s.shakeHands("a", 1)
	paths, _ := s.plan()
	assert.Equal(t, types.PathClosed, paths[0].state)
	assert.Equal(t, "its encryption-port is 51900, and that of this node 51870", paths[0].problem)
}

func TestARotationNamesTheNodeThatHoldsAllUp(t *testing.T) {
	s, r := scene(WireGuard, []generation{1, 2}, recordOf("a", WireGuard, 1, 2), recordOf("b", WireGuard, 1)), rotation{}
	s.shakeHands("a", 1, 2)
	paths, _ := s.plan()
	r.advance(s, paths, true)
	assert.Equal(t, []string{"b"}, r.waiting)
}

func TestAPathWhoseDataGetsNoAnswerIsWaiting(t *testing.T) {
	for name, c := range map[string]struct {
		sent, received int64 // in 25 s
		want           types.PathState
	}{
		"only this node sends keepalives": {32, 0, types.PathEncrypted},
		"data is acknowledged":            {5000, 32, types.PathEncrypted},
		"data is lost":                    {5000, 0, types.PathWaiting},
	} {
		s, state := scene(WireGuard, []generation{1}, recordOf("a", WireGuard, 1)), answers{}
		var paths []path
		for i := range int64(7) {
			s.now = start.Add(time.Duration(i) * keepalive)
			s.sessions[0][keyOf("a", 1)] = wireguard.Session{LastHandshake: start, Sent: i * c.sent, Received: i * c.received}
			paths, _ = s.plan()
			state = state.markSilent(s, paths)
		}
		assert.Equal(t, c.want, paths[0].state, name)
	}
}
