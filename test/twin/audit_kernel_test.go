package twin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

func (c *cluster) withAgents(do func(*rest.Client)) {
	for _, n := range nodes {
		agent := rest.New(c.socket(n), "twin")
		do(agent)
		agent.Close()
	}
}

// denyAll gives the policy only to this cluster's agents. It wins over the one that allows everything.
func (c *cluster) denyAll() {
	c.withAgents(func(agent *rest.Client) {
		_, err := agent.PutPolicy(c.t.Context(), "deny.yaml", []byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: none, namespace: default},
  spec: {endpointSelector: {}, ingressDeny: [{fromEntities: [all]}], egressDeny: [{toEntities: [all]}]}}`))
		require.NoError(c.t, err)
		endpoints, err := agent.Endpoints(c.t.Context(), nil, nil)
		require.NoError(c.t, err)
		require.Len(c.t, endpoints, len(pods)/len(nodes))
	})
}

// requireAuditedFlows shows that an audit without differences has watched.
func (c *cluster) requireAuditedFlows() {
	if !c.audits() || c.removed {
		return
	}
	counts := map[gen.EventType]int{}
	c.withAgents(func(agent *rest.Client) {
		require.NoError(c.t, agent.Flows(c.t.Context(), gen.GetFlowsParams{Number: 16000}, func() {}, rest.Decoding("read the flows", func(e gen.Event) error { counts[e.Type]++; return nil })))
	})
	require.NotZero(c.t, counts[gen.EventAudit])
	require.Zero(c.t, counts[gen.EventDrop])
}

// roll restarts the agents one after the other with further flags, and calls between after each.
func (c *cluster) roll(between func(), flags ...string) {
	c.flags = append(c.flags, flags...)
	for i, n := range nodes {
		c.agents[i].Kill()
		c.agents[i] = c.run(n, filepath.Join(c.bin, "weir-agent"), c.agentFlags(n)...)
		c.agents[i].Await(c.t, func() error { return box.WaitReady(c.socket(n)) })
		between()
	}
}

func (c *cluster) uninstall() {
	c.killAgents()
	for _, n := range nodes {
		c.sh(n.name, "%s cleanup %s", filepath.Join(c.bin, "weir-agent"), strings.Join(c.agentFlags(n), " "))
	}
}

// trial is one cluster of plain Linux to which Weir comes later. All its clients must work all the time.
type trial struct {
	*twin
	*cluster
	clients []*client
}

func startTrial(t *testing.T, masqueradeAll bool) *trial {
	w := startAPI(t)
	c := &cluster{mode: mode{"trial", iptables, []string{chained}}, bin: filepath.Dir(box.Binary(t, "weir-agent")), removed: true, masqueradeAll: masqueradeAll}
	w.addCluster(c)
	c.removed = false
	return &trial{twin: w, cluster: c}
}

// addClients starts an application on each node, for each family and transport.
func (r *trial) addClients(s scenario) {
	for i := range 8 {
		s := s
		s.family, s.client, s.transport = i%2, pods[i&2], []transport{tcp, connectedUDP}[i/4]
		s.burst, s.size, s.ending = 2, 16, clientClose
		r.createServices(&s)
		r.clients = append(r.clients, &client{scenario: &s, cluster: r.cluster, lastServer: map[int]string{}})
	}
	r.awaitObjects()
}

func (r *trial) requireAllWork(phase string) {
	var all sync.WaitGroup
	for _, c := range r.clients {
		all.Go(func() {
			c.seen = observations{}
			assert.NoError(r.twin.t, r.netns(c.client.name).Do(func() error { c.talk(phase); return nil }))
			for s, results := range c.seen {
				if !s.describesSource() && !slices.Equal(results, []string{works}) {
					r.twin.t.Errorf("%s %s, by way %d of %s: %q", s.what, phase, s.way+1, c.scenario, results)
				}
			}
		})
	}
	all.Wait()
}

// during keeps all clients busy through a change.
func (r *trial) during(phase string, change func()) {
	r.requireAllWork("before " + phase)
	var over atomic.Bool
	var load sync.WaitGroup
	load.Go(func() {
		for last := false; !last && !r.twin.t.Failed(); time.Sleep(200 * time.Millisecond) {
			last = over.Load()
			r.requireAllWork("during " + phase)
		}
	})
	defer load.Wait()
	defer over.Store(true)
	change()
}

func TestStickySessionsKeepTheirBackendsThroughATrial(t *testing.T) {
	r := startTrial(t, false)
	r.addClients(scenario{backends: pods, ways: []way{clusterIP, clusterIP}, pool: 1, affinity: true})
	r.during("the install", func() { r.startAgents(); r.denyAll() })
	r.requireAuditedFlows()
	r.during("the uninstall", r.uninstall)
	r.flags = append(r.flags, "--chained-mode=enforce")
	r.during("an install that enforces", r.startAgents)
}

func TestChangesOfModeBreakNoAllowedConnectionBetweenNodes(t *testing.T) {
	for _, masqueradeAll := range []bool{false, true} {
		t.Run(fmt.Sprint("masqueradeAll=", masqueradeAll), func(t *testing.T) {
			r := startTrial(t, masqueradeAll)
			r.flags = append(r.flags, "--identity-store=crd")
			r.run(nodes[0], box.Binary(t, "weir-operator"), "--kubeconfig="+r.twin.api.Admin, "--own-kinds")
			r.addClients(scenario{backends: []host{pods[1], pods[0], pods[2], pods[3]}, ways: []way{direct, clusterIP}, pool: 6})
			r.request(http.MethodPost, apiPolicies, `{metadata: {name: pods}, spec: {podSelector: {},
  ingress: [{from: [{podSelector: {}}]}], egress: [{to: [{podSelector: {}}]}]}}`)
			openMore := func() { // in the present mode
				for _, c := range r.clients[:8] {
					r.clients = append(r.clients, &client{scenario: c.scenario, cluster: c.cluster, lastServer: map[int]string{}})
				}
			}
			pause := func() { time.Sleep(time.Second) }

			current := r.bin
			r.bin = box.FormerBinaries(t, box.LastRelease(t))
			r.startAgents()
			r.bin = current
			r.during("the upgrade", func() { r.roll(pause) })
			openMore()
			r.during("the switch to enforcement", func() { r.roll(pause, "--chained-mode=enforce") })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := r.netns("n2").Dial(ctx, "tcp", netip.AddrPortFrom(pods[1].addrs[0], serverPort).String())
			require.True(t, os.IsTimeout(err), "another node is no allowed client, but: %v", err)
			openMore()
			r.during("the return to audit", func() { r.roll(pause, "--chained-mode=audit") })
			r.withAgents(func(agent *rest.Client) {
				await(t, "a passive audit", func() error {
					status, err := agent.Status(t.Context())
					if text := fmt.Sprint(status.Components); strings.Contains(text, "Weir chooses") || strings.Contains(text, "masquerades") != masqueradeAll {
						return errors.New(text)
					}
					return err
				})
			})
		})
	}
}
