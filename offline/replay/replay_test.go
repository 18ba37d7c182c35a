package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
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

func TestARowOfAnotherNodeKeepsItsName(t *testing.T) {
	row, ok := history.RowOf(&gen.Event{
		Type: gen.EventVerdict, Verdict: gen.VerdictAllow, Direction: gen.DirectionIngress, Proto: "TCP",
		Source:      gen.EventPeer{IP: "192.0.2.2", Labels: []string{"reserved:remote-node"}},
		Destination: gen.EventPeer{IP: "10.0.0.1", Port: 8080, Pod: "shop/admin", Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}},
	}, func(string) bool { return false })
	require.True(t, ok)

	r := NewRecording()
	r.Add(new(row.Event()), 1)
	got, err := r.Diff(simulate.Sketch{}, simulate.Sketch{Mode: types.ModeAlways})
	require.NoError(t, err)
	require.Len(t, got.Changes, 1)
	require.Equal(t, "remote-node", got.Changes[0].From)
}
