package mesh

import (
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/peers"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// shop is two clusters with pods in the namespace shop. The servers are in west, and the clients in
// east run on its last node.
type shop struct {
	*mesh
	east, west *cluster

	web, job *pod // in east, without policies
	namesake *pod // in west, with the labels of web
	node     *pod // stands for the first node of east

	// Each server has the label app with its name, and admits:
	api      *pod // web of east
	db       *pod // web, without naming a cluster
	local    *pod // the entity cluster
	everyPod *pod // the entity cluster-mesh
	edge     *pod // the entity world
	byName   *pod // web of west, which is the name under which its own cluster joins
}

// admits returns a policy for the pods with a label app.
func admits(app, rule string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: %[1]s}}, ingress: [{%s}]}}`, app, rule)
}

func podsOf(cluster, app string) string {
	return fmt.Sprintf("fromEndpoints: [{matchLabels: {app: %s, io.cilium.k8s.policy.cluster: %s}}]", app, cluster)
}

func startShop(t *testing.T, env *testutils.Env, o options) *shop {
	s := &shop{mesh: startMesh(t, env, o, "east", "west")}
	s.east, s.west = s.clusters[0], s.clusters[1]
	last := len(s.east.nodes) - 1
	s.web = s.east.run(last, "shop/web", "app=web")
	s.job = s.east.run(last, "shop/job", "app=job")
	s.namesake = s.west.run(last, "shop/web", "app=web")
	s.node = &pod{AttachedPod: &lab.AttachedPod{Netns: s.east.nodes[0].Node(), Addresses: s.east.specs[0].Uplink}, id: "node@east"}
	s.node.serve(t)

	server := func(name, rule string) *pod {
		s.west.apply(admits(name, rule))
		return s.west.run(0, "shop/"+name, "app="+name)
	}
	s.api = server("api", podsOf("east", "web"))
	s.db = server("db", "fromEndpoints: [{matchLabels: {app: web}}]")
	s.local = server("local", "fromEntities: [cluster]")
	s.everyPod = server("every-pod", "fromEntities: [cluster-mesh]")
	s.edge = server("edge", "fromEntities: [world]")
	s.byName = server("by-name", podsOf("west", "web"))
	return s
}

type step struct {
	name string
	run  func(*testing.T)
}

// policiesPage has commands that one of the steps runs.
const policiesPage = "../../docs/mesh.md"

func TestTwoClusters(t *testing.T) {
	modes, o := []mode{tunnel}, options{}
	if testmode.Long() {
		modes = []mode{native, tunnel, encrypted}
		o = options{nodes: 2, agentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0", "--encryption-grace=10s"}}
	}

	for _, o.mode = range modes {
		t.Run(string(o.mode), func(t *testing.T) {
			s := startShop(t, testutils.Kernel(t, needs()...), o)
			steps := []step{
				{"a join admits only whom policies name", s.joinAdmitsTheNamed},
				{"why, flows and suggest tell the clusters apart", s.explainAcrossClusters},
				{"a pod that is not imported passes only where all would", s.watched(s.unimportedPod)},
				{"an agent that restarts in a partition cuts nothing", s.watched(s.restartInPartition)},
				{"a global Service fails over, and an exported one is imported", s.servicesFailOver},
			}
			if testmode.Long() {
				steps = append(steps, s.slowSteps()...)
			}
			steps = append(steps, step{"after a leave nothing remains", s.nothingRemains})

			for _, step := range steps { // each builds on the last
				if !t.Run(step.name, step.run) {
					return
				}
			}
		})
	}
}

// reached tries all servers at once, and returns the names of those that answer.
func (s *shop) reached(from *pod) (names []string) {
	servers := []*pod{s.api, s.db, s.local, s.everyPod, s.edge}
	open := make([]int, len(servers))
	var trying sync.WaitGroup
	for i, to := range servers {
		trying.Go(func() { open[i] = openWays(from, to) })
	}
	trying.Wait()

	for i, to := range servers {
		if open[i] == ways {
			names = append(names, to.Name)
		} else if open[i] > 0 {
			names = append(names, "a part of "+to.Name)
		}
	}
	return names
}

// awaitVerdicts waits until each client reaches just these servers.
func (s *shop) awaitVerdicts(t *testing.T, want map[*pod]string) {
	t.Helper()
	eventually(t, func() error {
		var mu sync.Mutex
		var trying sync.WaitGroup
		got, wanted := map[string]string{}, map[string]string{}
		for from, servers := range want {
			wanted[from.id] = servers
			trying.Go(func() {
				names := s.reached(from)
				mu.Lock()
				defer mu.Unlock()
				got[from.id] = strings.Join(names, " ")
			})
		}
		trying.Wait()

		if !reflect.DeepEqual(got, wanted) {
			return fmt.Errorf("the clients reach %q instead of %q\n%s%s", got, wanted, s.east.warnings(), s.west.warnings())
		}
		return nil
	})
}

// awaitUsualVerdicts also checks that no denied packet has arrived at any time before.
func (s *shop) awaitUsualVerdicts(t *testing.T) {
	t.Helper()
	s.awaitVerdicts(t, map[*pod]string{s.web: "api every-pod", s.job: "every-pod", s.node: "edge", s.namesake: "db local every-pod"})
	assert.Equal(t, []string{s.namesake.id}, s.db.callers())
	assert.Equal(t, []string{s.namesake.id}, s.local.callers())
}

// ownOnly returns the addresses of the servers that no pod of a peer may reach.
func (s *shop) ownOnly() []netip.Addr { return slices.Concat(s.db.Addresses, s.local.Addresses) }

func (s *shop) joinAdmitsTheNamed(t *testing.T) {
	assert.NotContains(t, s.east.warnings()+s.west.warnings(), "mesh-")
	agent := s.west.nodes[0].Record.AgentPID
	if s.mode == encrypted { // the generations differ by one
		s.west.rotate()
		s.west.awaitGeneration(2)
		stream(t, s.web, s.east.run(0, "shop/neighbour", "app=neighbour"))
	}
	stream(t, s.namesake, s.db)
	chatter(t, s.web, s.ownOnly()...)

	awaitClosed(t, s.namesake, s.byName)
	s.join(s.east, s.west)
	awaitOpen(t, s.namesake, s.byName)
	stream(t, s.namesake, s.web)
	stream(t, s.namesake, s.node)
	stream(t, s.node, s.edge)
	s.awaitUsualVerdicts(t)
	assert.Equal(t, agent, s.west.nodes[0].Record.AgentPID)
	if s.mode == encrypted {
		s.east.awaitGeneration(2)
	}

	s.east.awaitNoWarning("mesh-")
	s.west.awaitNoWarning("mesh-")
	assert.NotContains(t, s.west.observe(0, "--verdict", "dropped"), "tunnel-identity")
}

// observe returns the flows of a node.
func (c *cluster) observe(node int, args ...string) string {
	c.t.Helper()
	out, err := c.m.weir(append([]string{"--socket", c.nodes[node].Socket(), "observe", "--last", "1000"}, args...)...)
	require.NoError(c.t, err, out)
	return out
}

func (s *shop) unimportedPod(t *testing.T) {
	s.west.stopOperator()
	fresh := s.east.prepare(0, "shop/fresh", "app=web")
	chatter(t, fresh, s.ownOnly()...) // from its very first packet
	s.east.attach(fresh)

	s.awaitVerdicts(t, map[*pod]string{fresh: "every-pod", s.web: "api every-pod"})
	eventually(t, func() error { // a packet with this reason is never rejected
		if flows := s.west.observe(0, "--from", fresh.Addresses[0].String(), "-o", "json"); !strings.Contains(flows, "identity-unknown") {
			return fmt.Errorf("no drop has the reason identity-unknown: %.2000s", flows)
		}
		return nil
	})
	assert.NotContains(t, s.api.callers(), fresh.id)
	if testmode.Long() {
		stream(t, s.web, s.api)
		s.west.awaitWarning("the last contact with the peer east has not advanced")
	}

	s.west.startOperator()
	awaitOpen(t, fresh, s.api)
	s.awaitUsualVerdicts(t)
	s.west.awaitNoWarning("mesh-stale")
}

func (s *shop) restartInPartition(t *testing.T) {
	stream(t, s.web, s.api)
	stream(t, s.namesake, s.job)
	stream(t, s.namesake, s.byName)
	chatter(t, s.web, s.ownOnly()...)
	s.cutAPI(s.west, s.east)
	s.cutAPI(s.east, s.west)
	defer s.heal()

	s.west.restartAgent(0)
	s.awaitUsualVerdicts(t)
	if !testmode.Long() {
		return
	}

	// The next agent has only its own file.
	s.west.delete(bindings + "agent-mesh")
	s.west.restartAgent(0)
	s.west.awaitWarning("the peers of the cluster cannot be read")
	s.awaitUsualVerdicts(t)
	s.west.grant("agent-mesh", agentUser, meshapi.AgentRules())
	s.west.awaitNoWarning("mesh-unread")
}

func (s *shop) nothingRemains(t *testing.T) {
	stream(t, s.namesake, s.db)
	chatter(t, s.web, s.ownOnly()...)
	s.leave(s.east, s.west)
	awaitOpen(t, s.namesake, s.byName)
	s.east.awaitNoMeshServices()

	traces := []string{"@east", "=east", "10.1.", "fd00:1:", "198.19.0.11", "unknown-peer-pod"}
	for _, n := range s.west.nodes {
		eventually(t, func() error {
			state := box.Sh(t, n.Node(), "ip route show table all; ip -6 route show table all; nft list ruleset")
			state += s.west.do(http.MethodGet, "/apis/"+meshapi.APIVersion+"/weirendpointslices", "") + s.west.warnings()
			for _, command := range [][]string{{"ip", "list"}, {"node", "list"}, {"encryption", "status"}} {
				out, err := s.weir(append(command, "--socket", n.Socket())...)
				if err != nil && command[0] != "encryption" {
					return fmt.Errorf("%w: %s", err, out)
				}
				state += out
			}

			for line := range strings.Lines(state) {
				if slices.ContainsFunc(traces, func(trace string) bool { return strings.Contains(line, trace) }) {
					return fmt.Errorf("%s still has: %s", n.Record.NodeName, line)
				}
			}
			return nil
		})
		assert.NoFileExists(t, filepath.Join(n.Dir(), "data", peers.FileName))
	}

	s.west.ownExportOutlastsThePeers(s.namesake, s.everyPod)
	s.west.awaitNoMeshServices()

	awaitClosed(t, s.web, s.api)
	assert.Equal(t, []string{s.namesake.id}, s.db.callers())
	assert.Equal(t, []string{s.namesake.id}, s.local.callers())
}
