package laptop

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The lab's outside host stands for a cloud's name server at beyondNode, and for a public one at payments.
// Both have port 80 open too.
func (s *enforced) recordedNameServersAreShared(t *testing.T) {
	const name = "pay.example.test"
	node := s.Boxes[0]
	ownNode := s.nodes[0].Uplink[0]
	shared := []netip.Addr{beyondNode, ownNode}

	serveZone(t, s.Record.Hosts[0].Netns, beyondNode.String()+":53")
	serveZone(t, s.Record.Hosts[0].Netns, payments.String()+":53")
	serveZone(t, node.Node(), ownNode.String()+":53")

	s.create(t, "namespaces", "{metadata: {name: cloud}}")
	web, quiet := s.deploy(t, 0, "cloud", "web"), s.deploy(t, 0, "cloud", "quiet")
	for _, server := range append(shared, payments) {
		require.NoError(t, ask(web, server, name), server)
	}
	s.await(t, "weir flows history --live -n cloud | grep -c 53/UDP", "(?m)^3$")
	control := s.deploy(t, 0, "blog", "control")
	require.True(t, s.reaches(control, beyondNode))

	s.run(t, 0, "weir policy suggest --live -n cloud --shared --default-deny --output-dir cloud; kubectl apply -R -f cloud",
		"recorded pods ask "+beyondNode.String(), "recorded pods ask the pod's own node")
	node.Eventually("quiet is isolated", func() bool { return !s.reaches(quiet, payments) })
	s.settle()

	for _, server := range shared {
		assert.NoError(t, ask(quiet, server, name), server)
	}
	assert.False(t, s.reaches(quiet, beyondNode))
	assert.False(t, s.reaches(web, beyondNode))
	assert.NoError(t, ask(web, payments, name))
	assert.Error(t, ask(quiet, payments, name), "only web has asked that server")

	// No suggested rule covers a learner of another namespace.
	learner := s.deployIsolated(t, "learner")
	require.Error(t, ask(learner, beyondNode, name))
	learning := s.startLearning(t, "shop/learner")
	s.run(t, 0, learnLog, "name servers of the record, on port 53: "+beyondNode.String()+", the pod's own node")

	useNames := func() {
		t.Helper()
		for _, server := range shared {
			require.NoError(t, ask(learner, server, name), server)
		}
		require.True(t, s.reaches(learner, payments))
		require.False(t, s.reaches(learner, beyondNode))
	}
	useNames()
	s.await(t, learnLog, `(?s)pay.example.test 80/TCP.*review and apply`)

	s.run(t, 0, "kubectl apply -R -f policies")
	_ = learning.Wait() // it fails for the call to port 80
	s.awaitEndOfOpening(t)
	useNames()

	s.run(t, 0, "kubectl delete -R -f cloud; kubectl -n cloud delete --force pod web quiet")
	s.run(t, 0, "kubectl -n shop delete --force pod learner; kubectl -n blog delete --force pod control")
}
