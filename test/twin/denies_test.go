package twin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	rest "github.com/weirnet/weir/pkg/api/client"
)

// shortPatience is for a client that expects to hang.
const shortPatience = time.Second

// deniedPods are the backends that no pod may reach on guardedPort.
var deniedPods = []host{pods[1], pods[3]}

// denyEgress gives the policy only to this cluster's agents. It isolates no pod, and names no address or port that a client calls.
func (c *cluster) denyEgress() {
	policy := fmt.Appendf(nil, `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: guard, namespace: default},
  spec: {endpointSelector: {}, enableDefaultDeny: {egress: false}, egressDeny: [{
    toEndpoints: [{matchExpressions: [{key: app, operator: In, values: [%s, %s]}]}], toPorts: [{ports: [{port: "%d", protocol: ANY}]}]}]}}`,
		deniedPods[0], deniedPods[1], guardedPort)
	c.withAgents(func(agent *rest.Client) {
		change, err := agent.PutPolicy(c.t.Context(), "guard.yaml", policy)
		require.NoError(c.t, err)
		await(c.t, "the deny", func() error {
			now, err := agent.PolicyRevision(c.t.Context())
			if err == nil && now.Realized < change.Revision {
				return fmt.Errorf("revision %d is in force, not %d", now.Realized, change.Revision)
			}
			return err
		})
	})
}

// callUnderDeny turns a scenario into one in which a pod calls node ports and load balancers on guardedPort.
func (s *scenario) callUnderDeny() {
	r := rand.New(rand.NewPCG(s.seed, uint64(s.index)+scenariosPerRound))
	servers := slices.Clone(pods)
	r.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	ways := []way{nodePort1, nodePort2, loadBalancer}
	r.Shuffle(len(ways), func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })

	s.guarded, s.closed, s.addsRoute = true, false, false
	s.client, s.backends, s.newcomer = oneOf(r, pods...), servers[:len(s.backends)], servers[3]
	s.ways = ways[:len(s.ways)]
	if s.mayBeDenied() { // each denied flow takes its time
		s.pool, s.burst, s.idle = min(s.pool, 4), 2, 0
	}
}

// isDenied reports whether the deny is between the client and a server. It does not stop a pod from calling itself.
func (s *scenario) isDenied(server string) bool {
	return s.guarded && server != s.client.name && slices.ContainsFunc(deniedPods, func(p host) bool { return p.name == server })
}

// mayBeDenied reports whether the Services have a denied backend at any time.
func (s *scenario) mayBeDenied() bool {
	before, _ := s.endpoints(false)
	after, _ := s.endpoints(true)
	return slices.ContainsFunc(slices.Concat(before, after), func(h host) bool { return s.isDenied(h.name) })
}

// expectsDrops reports whether a flow may hang on a cluster because of the deny.
func (s *scenario) expectsDrops(m mode) bool { return !m.isPlain() && !m.audits() && s.mayBeDenied() }

func (c *client) patience() time.Duration {
	if c.expectsDrops(c.cluster.mode) {
		return shortPatience
	}
	return patience
}

// deniedAnswers returns the subjects that show an answer of a denied backend.
func (c *client) deniedAnswers() (found []subject) {
	for s := range c.seen {
		if s.what == sourceAddress && c.isDenied(strings.TrimPrefix(s.when, "at ")) {
			found = append(found, s)
		}
	}
	return found
}
