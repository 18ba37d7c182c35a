//go:build soak

package mesh

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

var (
	failureSeed   = flag.Uint64("failure-seed", 0, "of TestServicesSurviveRandomFailures; 0: a new one")
	failureRounds = flag.Int("failure-rounds", 15, "of that test; 15 have each kind alone and with each other")
)

// failoverLimit is the promise of the manual.
const failoverLimit = 15 * time.Second

// outage has two nodes in each cluster. East has a client on each, and one backend; west has a backend on each.
type outage struct {
	*mesh
	east, west *cluster
	random     *rand.Rand

	near             *pod
	far              [2]*pod
	global, imported [2]client // by node of east

	// What has failed.
	isCut      [2][2]bool // by node of east and of west
	nearIsDown bool
	serverAway bool // of east
	said       []string
	repairs    []func()
}

func TestServicesSurviveRandomFailures(t *testing.T) {
	seed := cmp.Or(*failureSeed, rand.Uint64())
	t.Logf("replay with -failure-seed %d", seed)
	o := startOutage(t, testutils.Kernel(t, needs()...), seed)

	// The local backends fail after the operator, but before the API server, without which no node learns of it.
	kinds := []func(){o.failOperator, o.failLocalBackends, o.failServer, o.failOnePath, o.failAllPaths}
	var rounds [][]func()
	for i, first := range kinds {
		rounds = append(rounds, []func(){first})
		for _, second := range kinds[i+1:] {
			rounds = append(rounds, []func(){first, second})
		}
	}

	for i := range *failureRounds {
		o.settle()
		for _, fail := range rounds[i%len(rounds)] {
			fail()
		}
		o.awaitFailover()

		if node := o.random.IntN(4); node < 2 && !o.serverAway {
			o.east.restartAgent(node)
			require.NoError(t, o.checkNode(node), "after a restart, with %q", o.said)
		}
		o.repair()
	}
}

func startOutage(t *testing.T, env *testutils.Env, seed uint64) *outage {
	o := &outage{random: rand.New(rand.NewPCG(seed, 0))}
	o.mesh = startMesh(t, env, options{nodes: 2, mode: []mode{native, tunnel}[seed%2]}, "east", "west")
	o.east, o.west = o.clusters[0], o.clusters[1]

	o.near = o.east.run(0, "shop/near", "app=front")
	service := o.east.serveFront(o.near)
	for i := range o.far {
		o.far[i] = o.west.run(i, fmt.Sprint("shop/far", i), "app=front")
		o.west.serveFront(o.far[i])
	}
	for _, c := range o.clusters {
		c.installMCS()
		c.apply(frontExport)
	}
	o.join(o.east, o.west)

	for i := range o.global {
		web := o.east.run(i, fmt.Sprint("shop/web", i), "app=web")
		o.global[i] = clientOf("the global Service for "+web.Name, web.Netns, 80, service.Spec.ClusterIPs...)
		o.imported[i] = clientOf("the import for "+web.Name, web.Netns, 80, o.east.awaitImport("east", "west").Spec.IPs...)
	}
	return o
}

// settle tries all affinities, which shows that all watches and paths work again. A random one stays.
func (o *outage) settle() {
	backends := map[string][]*pod{"local": {o.near}, "remote": o.far[:], "none": {o.near, o.far[0], o.far[1]}}
	for _, i := range o.random.Perm(len(backends)) {
		affinity := slices.Sorted(maps.Keys(backends))[i]
		o.east.annotateFront("affinity", affinity)
		for _, c := range o.global {
			c.await(o.t, backends[affinity]...)
		}
		o.said = []string{"affinity " + affinity}
	}
}

func (o *outage) failed(what string, repair func()) {
	o.said = append(o.said, what)
	o.repairs = append(o.repairs, repair)
}

func (o *outage) repair() {
	for _, repair := range slices.Backward(o.repairs) {
		repair()
	}
	o.repairs = nil
	o.isCut = [2][2]bool{}
	o.nearIsDown = false
	o.serverAway = false
}

// anyCluster prefers east, whose clients are watched.
func (o *outage) anyCluster() *cluster { return o.clusters[o.random.IntN(4)/3] }

func (o *outage) failLocalBackends() {
	o.east.setBackend(o.near, false)
	o.nearIsDown = true
	o.failed("no local backend", func() { o.east.setBackend(o.near, true) })
}

func (o *outage) failOperator() {
	c := o.anyCluster()
	c.stopOperator()
	o.failed("no operator in "+c.name, c.startOperator)
}

func (o *outage) failServer() {
	o.awaitFailover() // the nodes get the events that are on their way
	c := o.anyCluster()
	c.api.Stop()
	o.serverAway = c == o.east
	o.failed("no API server in "+c.name, c.api.Resume)
}

// failOnePath cuts a node off from one or both nodes of the other cluster.
func (o *outage) failOnePath() {
	from, to := o.random.IntN(2), o.random.IntN(2)
	o.cutPath(from, to)
	switch o.random.IntN(3) {
	case 0:
		o.cutPath(1-from, to)
	case 1:
		o.cutPath(from, 1-to)
	}
}

func (o *outage) failAllPaths() {
	for i := range 4 {
		o.cutPath(i/2, i%2)
	}
}

func (o *outage) cutPath(from, to int) {
	a, b := o.east.specs[from].Name, o.west.specs[to].Name
	require.NoError(o.t, o.Cut(o.t.Context(), a, b))
	o.isCut[from][to] = true
	o.failed("no path from "+a+" to "+b, o.heal)
}

// checkNode says why a connection from a node of east fails, although the node reaches a ready backend.
func (o *outage) checkNode(node int) error {
	works := map[string]bool{o.near.id: !o.nearIsDown, o.far[0].id: !o.isCut[node][0], o.far[1].id: !o.isCut[node][1]}
	if !slices.Contains(slices.Collect(maps.Values(works)), true) {
		return nil
	}

	for _, c := range []client{o.global[node], o.imported[node]} {
		for way, ids := range c.answers() {
			for id := range ids {
				if !works[id] {
					return fmt.Errorf("through %s, %s has the answer %q", c.name, way, id)
				}
			}
		}
	}
	return nil
}

func (o *outage) awaitFailover() {
	begin := time.Now()
	for {
		waited := time.Since(begin)
		err := cmp.Or(o.checkNode(0), o.checkNode(1))
		if err == nil {
			o.t.Logf("%.1f s with %q", waited.Seconds(), o.said)
			return
		}
		require.Less(o.t, time.Since(begin), failoverLimit, "with %q: %v\n%s", o.said, err, o.east.warnings())
	}
}
