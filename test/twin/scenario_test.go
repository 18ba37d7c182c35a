package twin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// way is a kind of address by which a client reaches a backend.
type way string

const (
	direct       way = "direct"
	headless     way = "headless Service"
	hostPort     way = "host port"
	clusterIP    way = "cluster IP"
	nodePort1    way = "node port of n1"
	nodePort2    way = "node port of n2"
	loadBalancer way = "load balancer" // the router leads its address to n1
)

func (w way) balanced() bool { return w != direct && w != headless && w != hostPort }

type transport string

const (
	tcp            transport = "TCP"
	connectedUDP   transport = "connected UDP"
	unconnectedUDP transport = "unconnected UDP" // one socket for all ways
)

// event is a change of the backends.
type event string

const (
	noEvent  event = ""
	comes    event = "a backend comes"
	drains   event = "the first backend drains, and another comes"
	replaced event = "the first backend goes, and another comes"
	allDrain event = "all backends drain"
	allGo    event = "all backends go"
	firstUp  event = "the Service has no backend at first"
)

// scenario is one application. With the client among the backends, it has hairpin flows.
type scenario struct {
	seed  uint64
	index int
	slot  int // gives it Services and ports that no running scenario has

	family    int
	client    host
	backends  []host // a way that is not balanced leads to the first
	newcomer  host
	ways      []way // each balanced one has a Service of its own
	transport transport
	pool      int // flows on each way that stay open
	burst     int // short flows on each way, in each phase
	size      int
	ending    ending        // of the short flows
	idle      time.Duration // after which the servers speak first on the pool
	event     event
	rule      rule // empty: the scenario needs no proxy, and uses the shared servers
	condition condition

	disturbance disturbance // of servers with one worker; empty: they have many

	bound     bool // the pool has one port for all ways, and the short flows reuse another
	affinity  bool
	local     bool // externalTrafficPolicy
	closed    bool // nothing listens on the target port
	guarded   bool // the target port is guardedPort
	addsRoute bool // via its gateway, as a VPN client does

	privileged   bool // the bound ports are below 1024
	comparesPort bool // no other UDP flow can have taken the bound ports
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// newScenario draws a scenario that is idle for at most maxIdle.
func newScenario(seed uint64, index int, maxIdle time.Duration) *scenario {
	r := rand.New(rand.NewPCG(seed, uint64(index)))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	servers := slices.Clone(pods)
	r.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	s := &scenario{
		seed: seed, index: index, family: r.IntN(2), client: oneOf(r, pods[0], pods[0], pods[2], oneOf(r, nodes...), outside, narrow),
		backends: servers[:oneOf(r, 1, 1, 2, 3)], newcomer: servers[3], transport: oneOf(r, tcp, tcp, connectedUDP, unconnectedUDP),
		pool: oneOf(r, 1, 4), burst: 4, size: oneOf(r, 16, 16, 1200+r.IntN(240), 3000, 20_000),
		ending: oneOf(r, clientClose, halfClose, clientReset, serverClose, serverReset),
		event:  oneOf(r, noEvent, noEvent, comes, drains, replaced, allDrain, allGo, firstUp),
		bound:  oneIn(3), affinity: oneIn(5), local: oneIn(6), closed: oneIn(12),
	}
	s.addsRoute = oneIn(8) && s.client.isPod()
	// Netfilter keeps an answered UDP flow for two minutes.
	if idle := oneOf(r, 0, 0, 15*time.Second, 85*time.Second, 105*time.Second); idle <= maxIdle {
		s.idle = idle
	}
	ways := []way{oneOf(r, direct, headless), nodePort1, nodePort2, loadBalancer}
	if s.client.node != 0 {
		ways = append(ways, clusterIP, clusterIP, clusterIP)
	}
	if other := oneOf(r, nodes[0], nodes[1], outside, narrow); oneIn(5) && other != s.client {
		s.backends[0] = other
	} else if !s.closed {
		ways = append(ways, hostPort)
	}
	r.Shuffle(len(ways), func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })
	s.ways = ways[:oneOf(r, 1, 2, 2, 3)]
	switch {
	case s.bound:
		s.pool = 1
	case s.transport == tcp && oneIn(4):
		s.pool, s.burst, s.size = 30, 60, 16
	}
	return s
}

func (s *scenario) String() string {
	words := []string{fmt.Sprintf("%s to %v by %q", s.client, s.backends, s.ways), []string{"IPv4", "IPv6"}[s.family], string(s.transport),
		fmt.Sprintf("%d bytes, pool of %d, bursts of %d", s.size, s.pool, s.burst)}
	options := map[string]bool{
		string(s.ending): s.transport == tcp, string(s.event): s.event != noEvent, fmt.Sprint("idle for ", s.idle): s.idle > 0,
		"bound ports": s.bound, "affinity": s.affinity, "externalTrafficPolicy Local": s.local, "closed port": s.closed, "adds a route": s.addsRoute,
	}
	options["under an egress deny"] = s.guarded
	options["privileged ports"] = s.privileged
	options[fmt.Sprint(s.condition, " ", s.rule)] = s.rule != ""
	options[fmt.Sprint("one worker and ", s.disturbance)] = s.disturbance != ""
	maps.DeleteFunc(options, func(_ string, on bool) bool { return !on })
	return strings.Join(append(words, slices.Sorted(maps.Keys(options))...), ", ")
}

const (
	maxWays = 3
	slots   = 900 // so that all have node ports
)

// service returns the number of the Service of a way, from 1.
func (s *scenario) service(way int) int { return 1 + s.slot*maxWays + way }

func clusterIPs(service int) [2]netip.Addr {
	return addrs("10.96.%d.%d", "fd00:96::%x%02x", 1+service/256, service%256)
}

func balancerIPs(service int) [2]netip.Addr {
	return addrs("100.64.%d.%d", "2001:db8:80::%x%02x", 1+service/256, service%256)
}

func nodePort(service int) uint16 { return uint16(30000 + service) }

// poolPort returns the bound port of the pool. The short flows have the next one.
func (s *scenario) poolPort() int {
	if s.privileged {
		return 100 + 2*(s.slot%250) // below those to which a colliding flow moves
	}
	return 5000 + 2*s.slot
}

func (s *scenario) targetPort() uint16 {
	if s.rule != "" {
		return uint16(firstPorts[s.rule] + s.slot)
	}
	if s.closed {
		return closedPort
	}
	if s.guarded {
		return guardedPort
	}
	return serverPort
}

// address returns what the client connects to on a way.
func (s *scenario) address(way int) netip.AddrPort {
	first, service := s.backends[0], s.service(way)
	switch s.ways[way] {
	case hostPort:
		return netip.AddrPortFrom(nodes[first.node-1].addrs[s.family], first.hostPort)
	case clusterIP:
		return netip.AddrPortFrom(clusterIPs(service)[s.family], 80)
	case loadBalancer:
		return netip.AddrPortFrom(balancerIPs(service)[s.family], 80)
	case nodePort1:
		return netip.AddrPortFrom(nodes[0].addrs[s.family], nodePort(service))
	case nodePort2:
		return netip.AddrPortFrom(nodes[1].addrs[s.family], nodePort(service))
	}
	return netip.AddrPortFrom(first.addrs[s.family], s.targetPort())
}

// endpoints returns the backends before or after the event.
func (s *scenario) endpoints(after bool) (ready, draining []host) {
	withNewcomer := append(slices.Clone(s.backends), s.newcomer)
	switch {
	case s.event == firstUp && !after, s.event == allGo && after:
		return nil, nil
	case after && s.event == comes:
		return withNewcomer, nil
	case after && s.event == drains:
		return withNewcomer[1:], s.backends[:1]
	case after && s.event == replaced:
		return withNewcomer[1:], nil
	case after && s.event == allDrain:
		return nil, s.backends
	}
	return s.backends, nil
}
