package rulediff

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func linesFor(changes []Change) (lines []string) {
	for _, c := range changes {
		for _, line := range c.Words(3) {
			lines = append(lines, c.Heading()+" "+line)
		}
	}
	return lines
}

func TestRulesAreFoundByTheirShape(t *testing.T) {
	const (
		office = `{"ipBlock": {"cidr": "192.0.2.0/24"}}`
		web    = `{"podSelector": {"matchLabels": {"app": "web"}}}`
	)
	policy := func(kind, spec string) string {
		return `{"kind": "` + kind + `", "metadata": {"name": "p"}, "spec": {` + spec + `}}`
	}

	for name, c := range map[string]struct {
		old, now string
		want     []string
	}{
		"a rule that is split and moved is no change": {
			`{"a": [{"from": [` + office + `,` + web + `]}]}`, `{"a": [{"from": [` + web + `]}, {"from": [` + office + `]}]}`, nil,
		},
		"peers with the same ports share a line": {
			`{}`, `{"a": [{"to": [` + office + `,` + web + `], "ports": [{"port": 53, "protocol": "UDP"}, {"port": 80, "endPort": 90}]}]}`,
			[]string{"a (f): adds allow of egress to 192.0.2.0/24 or app=web on 53/UDP, 80-90"},
		},
		"a rule that loses its peers admits all": {
			`{"a": [{"from": [` + web + `], "ports": [{"port": 80}]}]}`, `{"a": [{"ports": [{"port": 80}]}]}`,
			[]string{"a (f): adds allow of ingress from any peer on 80", "a (f): removes allow of ingress from app=web on 80"},
		},
		"a list of peers": {
			`{}`, `{"a": [{"namespaceSelector": {}}]}`, []string{"a (f): adds peer all pods in any namespace"},
		},
		"a deny of Cilium with a request": {
			`{}`, `{"egressDeny": [{"toEntities": ["world"], "toPorts": [{"ports": [{"port": "80"}], "rules": {"http": [{"path": "/a"}]}}]}]}`,
			[]string{"egressDeny (f): adds deny of egress to world on 80 with rules(http(path=/a))"},
		},
		"an empty rule of Cilium allows nothing": {
			`{}`, policy("CiliumNetworkPolicy", `"endpointSelector": {}, "ingress": [{}]`),
			[]string{"CiliumNetworkPolicy p (f), for all pods: adds isolation of ingress"},
		},
		"another subject does not repeat the rules": {
			policy("NetworkPolicy", `"podSelector": {"matchLabels": {"app": "db"}}, "ingress": [{}]`), policy("NetworkPolicy", `"podSelector": {}, "ingress": [{}]`),
			[]string{"NetworkPolicy p (f), for all pods: selects these instead of pods with app=db"},
		},
		"a grant of the Gateway API is no rule": {`{}`, `{"spec": {"from": [{"kind": "HTTPRoute"}], "to": [{"kind": "Service"}]}}`, nil},
		"a rule of Istio is none":               {`{}`, `{"rules": [{"from": [{"source": {"ipBlocks": ["10.0.0.0/8"]}}]}]}`, nil},
		"the selector of a webhook is no peer":  {`{}`, `{"webhook": {"namespaceSelector": {}}, "all": [{"name": "a", "namespaceSelector": {}}]}`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var old, now any
			require.NoError(t, json.Unmarshal([]byte(c.old), &old))
			require.NoError(t, json.Unmarshal([]byte(c.now), &now))
			require.Equal(t, c.want, linesFor(ByShape("f", old, now)))
		})
	}
}

func TestRulesThatOnlyChangeTheirRankAreNotRepeated(t *testing.T) {
	kept := Clause{Policy: "p", Place: "p", Effect: "deny", Direction: "ingress", Peer: "all", Port: "all ports"}
	inserted := kept
	inserted.Effect, inserted.Peer = "allow", "app=web"

	want := []string{"p: adds allow of ingress from app=web on all ports", "p: changes the order or priority of rules"}
	require.Equal(t, want, linesFor(Join([]Clause{kept}, []Clause{inserted, kept})))
}

func TestALongListOfPeersIsCounted(t *testing.T) {
	c := Change{Verb: Adds, Effect: "allow", Direction: "egress", Peers: []string{"a", "b", "c", "d"}}
	require.Equal(t, []string{"adds allow of egress to a or b or 2 more"}, c.Words(2))
}

func TestATextShowsItsChangedLinesWithTheirNeighbours(t *testing.T) {
	want := []string{"  b", "- c", "+ x", "  d", "...", "  g", "+ h"}
	require.Equal(t, want, ByText("f", "a\nb\nc\nd\ne\nf\ng", "a\nb\nx\nd\ne\nf\ng\nh")[0].Lines)
	require.Empty(t, ByText("f", "a\nb", "a\n\nb\n"))
}
