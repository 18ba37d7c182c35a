package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func TestADecisionInEachWording(t *testing.T) {
	a := types.Resource{Kind: "NetworkPolicy", Namespace: "t", Name: "a"}
	ofPeer := types.Resource{Kind: "NetworkPolicy", Namespace: "t", Name: "b", Cluster: "west"}

	for name, c := range map[string]struct {
		verdict              types.Verdict
		rule                 types.RuleRef
		json, pipe, terminal []string // the decision, and then the details
	}{
		"a default deny of another engine": {
			verdict:  types.Deny,
			rule:     types.RuleRef{Kind: types.KindDefaultDeny, Isolated: []types.Resource{ofPeer}, Engine: "Calico"},
			json:     []string{"deny by default deny, because the pod is selected by NetworkPolicy t/b@west, which Calico enforces"},
			pipe:     []string{"deny, because no rule allows it (default deny)", "the pod is selected by NetworkPolicy t/b@west, which Calico enforces"},
			terminal: []string{"denied, because no rule allows it (default deny)", "the pod is selected by NetworkPolicy t/b@west, which Calico enforces"},
		},
		"a node without a policy": {
			verdict:  types.Allow,
			rule:     types.RuleRef{Kind: types.KindNotIsolated, Node: true},
			json:     []string{"allow by default allow, because no policy selects the node in this direction"},
			pipe:     []string{"allow, because no ingress policy selects this node"},
			terminal: []string{"allowed, because no ingress policy selects this node"},
		},
		"a rule": {
			verdict:  types.Allow,
			rule:     types.RuleRef{Kind: types.KindPolicy, Resource: a, Section: types.SectionIngress},
			json:     []string{"allow by NetworkPolicy t/a ingress[0]", "isolated by NetworkPolicy t/a, NetworkPolicy t/b@west"},
			pipe:     []string{"allow by NetworkPolicy t/a ingress[0]", "isolated by NetworkPolicy t/a, NetworkPolicy t/b@west"},
			terminal: []string{"allowed by NetworkPolicy t/a ingress[0]", "isolated by NetworkPolicy t/a", "isolated by NetworkPolicy t/b@west"},
		},
	} {
		e := Explanation{Ingress: &Judgement{
			Direction: types.Ingress,
			Verdict:   c.verdict,
			Rule:      policy.Match{Ref: c.rule},
			Isolating: []types.Resource{a, ofPeer},
		}}
		for wording, want := range map[whytext.Wording][]string{whytext.JSON: c.json, whytext.Pipe: c.pipe, whytext.Terminal: c.terminal} {
			end := e.Outline(whytext.Style{Wording: wording}).Ingress
			require.Equal(t, want, append([]string{end.Decision}, end.Details...), "%s, wording %q", name, wording)
		}
	}
}

func TestEveryWordingKeepsTheRemarks(t *testing.T) {
	closed := types.Resource{Kind: "NetworkPolicy", Namespace: "t", Name: "closed"}
	e := Explanation{
		Question: Question{
			From:  Peer{Name: "t/a", Audit: true},
			To:    Peer{Name: "192.0.2.1", Unnamed: "a note about the address"},
			Proto: wtypes.ProtoTCP,
			Port:  80,
		},
		Verdict: types.Deny,
		Egress: &Judgement{
			Direction: types.Egress,
			Verdict:   types.Deny,
			Rule:      policy.Match{Ref: types.RuleRef{Kind: types.KindDefaultDeny, Isolated: []types.Resource{closed}}},
			Changes:   []Change{{Text: "with a change", Alone: true}},
		},
	}

	require.Equal(t, `t/a -> 192.0.2.1 80/TCP: deny
  a note about the address
  egress of t/a: deny by default deny, because the pod is selected by NetworkPolicy t/closed
    but let through, because t/a is in audit mode
    would be allowed with a change
  ingress of 192.0.2.1: not judged, 192.0.2.1 is not a pod of this node
`, e.String())

	require.Equal(t, `t/a -> 192.0.2.1 80/TCP: deny
  a note about the address
  egress of t/a: deny, because no rule allows it (default deny)
    the pod is selected by NetworkPolicy t/closed
    but let through, because t/a is in audit mode
    would be allowed with a change
  ingress of 192.0.2.1: not checked, because it is not a pod of this node
`, e.Outline(whytext.Style{Wording: whytext.Pipe}).String())
}

func TestPortText(t *testing.T) {
	for _, c := range []struct {
		proto wtypes.Proto
		port  uint16
		want  string
	}{
		{wtypes.ProtoTCP, 80, "80/TCP"}, {wtypes.ProtoICMP, 8, "ICMP"}, {wtypes.ProtoICMPv6, 128, "ICMPv6"}, {47, 0, "47"},
		{wtypes.ProtoICMP, 0, "type 0 (EchoReply)/ICMP"}, {wtypes.ProtoICMPv6, 8, "type 8/ICMPv6"},
	} {
		if got := PortText(c.proto, c.port); got != c.want {
			t.Errorf("%d of %s: %q, want %q", c.port, c.proto, got, c.want)
		}
	}
}
