package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/test/box"
)

// clusterPoints are the fault points that only a node of a cluster reaches, or reaches for the
// pods of other nodes.
var clusterPoints = []string{
	"after store claim", "after update .*weir_tunnels", "after update .*weir_backends",
	"before store claim", "before store publish", "after store publish", "after store release",
	"after delete .*weir_tunnels", "after update .*weir_nodes", "after delete .*weir_nodes",
	"after update .*weir_services", "after delete .*weir_backends",
	"after update .*weir_ipcache", "after update .*weir_pol", "after delete .*weir_pol",
}

// trap holds an agent at a fault point.
type trap struct {
	mu    sync.Mutex
	point *regexp.Regexp // nil: all points pass
	left  int            // hits until it holds
	held  net.Conn

	late    string // a point at which the agent always waits a little; empty: none
	lastHit time.Time
}

func (p *trap) serve(l net.Listener) {
	text := make([]byte, 4096)
	for c, err := l.Accept(); err == nil; c, err = l.Accept() {
		n, _ := c.Read(text)
		if string(text[:n]) == p.late {
			time.Sleep(100 * time.Millisecond)
		}
		p.mu.Lock()
		if p.point != nil && p.point.Match(text[:n]) {
			p.lastHit = time.Now()
			if p.left--; p.left == 0 {
				p.held, p.point = c, nil
			}
		}
		if p.held != c {
			c.Close() // the point passes
		}
		p.mu.Unlock()
	}
}

func (p *trap) arm(point string, nth int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.point, p.left, p.held = regexp.MustCompile("^"+point), nth, nil
}

func (p *trap) holds() net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}

// Labels on two nodes, a policy, a Service and a fourth node change back and forth, until the agent of n3
// is killed at the point. The next agent must finish the change.
func (s *site) agentIsKilledAtEachWrite() {
	var l net.Listener
	require.NoError(s.t, s.n3.Node().Do(func() (err error) { l, err = net.Listen("unixpacket", fault.Socket); return err }))
	defer l.Close()
	var p trap
	go p.serve(l)
	s.n3.Record.Agent = filepath.Join(box.WithFaultPoints(s.t), "weir-agent")
	s.n3.Restart(s.t)
	local, remote := s.add(s.n3, "local", "client"), s.add(s.n1, "remote", "client")
	s.converge("two ADDs")
	defer s.load(s.client, s.near)()

	changes, fourth, frontend := 0, lab.NodeSpecs(4)[3], netip.MustParseAddr("10.96.0.1")
	change := func() {
		changes++
		s.relabel(local, fmt.Sprint("local-", changes))
		s.relabel(remote, fmt.Sprint("remote-", changes))
		s.alsoDeny(fmt.Sprint("remote-", changes-changes%2))
		pair{n1: s.n1}.setNodes(s.t, append(slices.Clone(s.specs), fourth)[:3+changes%2]...)
		s.n1.Write("service.yaml", fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: s, namespace: t}, "+
			"spec: {clusterIP: %s, selector: {pod: server}, ports: [{port: 80, targetPort: %d}]}}", frontend, 81-changes%2))
	}
	done := func() bool {
		peers, err := tunnelsOf(s.n3)
		_, tunnelled := peers[fourth.Pools[1]]
		odd := changes%2 == 1
		return err == nil && tunnelled == odd && s.difference() == nil &&
			(s.n3.Try(s.near.Netns, s.near.Addresses[0], frontend, tcp80) == nil) == odd &&
			(s.n3.Try(remote.Netns, remote.Addresses[0], s.server.Addresses[0], tcp80) == nil) == odd
	}
	const hits = 4
	for _, point := range clusterPoints {
		for nth := 1; nth <= hits; nth++ {
			p.arm(point, nth)
			for last := changes + 100; p.holds() == nil; {
				require.Less(s.t, changes, last, "the point %q is not reached", point)
				change()
				s.n1.Eventually("the change is in force", func() bool { return p.holds() != nil || done() })
			}
			require.NoError(s.t, s.n3.KillAgent())
			p.holds().Close()
			s.n3.Restart(s.t)
			s.n1.Eventually(fmt.Sprintf("the change is in force after a kill at hit %d of %q", nth, point), done)
			require.NotContains(s.t, warnings(s.t, s.n3), "corrected")
		}
	}
	s.t.Logf("%d kills in %d changes", len(clusterPoints)*hits, changes)
	pair{n1: s.n1}.setNodes(s.t, s.specs...)
}
