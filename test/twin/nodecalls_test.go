package twin

import (
	"math/rand/v2"
	"slices"
)

// callOtherNode turns a scenario into one in which a pod calls the other node: a process there, or a host port.
func (s *scenario) callOtherNode() {
	r := rand.New(rand.NewPCG(s.seed, uint64(s.index)+2*scenariosPerRound))
	s.client = oneOf(r, pods...)
	other := nodes[2-s.client.node]
	podsThere := slices.DeleteFunc(slices.Clone(pods), func(p host) bool { return p.node != other.node })
	s.newcomer = podsThere[0]

	ways := []way{direct, clusterIP, oneOf(r, nodePort1, nodePort2, loadBalancer)}
	s.backends = []host{other}
	if r.IntN(2) == 0 {
		ways[0], s.backends, s.closed = hostPort, podsThere[1:], false
	} else {
		r.Shuffle(2, func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })
	}
	s.ways = ways[:len(s.ways)]
}

// callsOtherNode reports whether the difference is about a pod's flow to a process of another node.
func (d difference) callsOtherNode() bool {
	return d.client.isPod() && d.when == "at "+nodes[2-d.client.node].name
}
