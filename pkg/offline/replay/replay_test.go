package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/types"
)

// allowing returns a folder in which all pods may reach only one name or pattern.
func allowing(m types.NameMatch) simulate.Sketch {
	p := &types.Policy{Resource: types.Resource{Kind: "P", Name: "out"}, IsolatesEgress: true}
	p.Rules = []types.Rule{{Ref: types.RuleRef{Resource: p.Resource, Section: "egress"}, Direction: types.Egress, Verdict: types.Allow, Peers: []types.Peer{m.Peer()}}}
	return simulate.Sketch{Cluster: "default", Policies: []*types.Policy{p}}
}

// The client asked for www.shop.test, which is a CNAME of edge.cdn.test. The removal of the
// rule that allowed the connection must not look harmless.
func TestARuleThatMatchedACNAMEIsNotOverlooked(t *testing.T) {
	for rule, want := range map[types.NameMatch][2]int{"edge.cdn.test": {1, 0}, "*.shop.test": {1, 0}, "*.cdn.test": {0, 1}} {
		r := NewRecording()
		r.Add(&gen.Event{
			Type: gen.EventVerdict, Proto: "TCP",
			Source:      gen.EventPeer{IP: "10.0.0.1", Pod: "shop/web", Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}},
			Destination: gen.EventPeer{IP: "203.0.113.7", Port: 443, Names: []string{"www.shop.test"}, Labels: []string{"reserved:world-ipv4", rule.Label().String()}},
		}, 1)
		got, err := r.Diff(allowing(rule), allowing("other.test"))
		require.NoError(t, err)
		require.Equal(t, want, [2]int{len(got.Changes), len(got.Unjudged)}, "%s: %+v", rule, got)
	}
}
