package bothends

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

func TestTheWordingKeepsEveryRemarkOfAnAgent(t *testing.T) {
	e := gen.Explanation{
		Verdict: gen.VerdictDeny,
		Egress: &gen.DirectionVerdict{
			Verdict: gen.VerdictDeny,
			Rule: gen.Rule{
				Text:      "default deny, because the pod is selected by NetworkPolicy t/closed, which Calico enforces",
				Isolating: []gen.PolicyRef{{Kind: "NetworkPolicy", Namespace: "t", Name: "closed"}},
			},
			Changes: []gen.VerdictChange{{Text: "with a change", Alone: true}},
		},
		Text: `t/a -> 192.0.2.1 80/TCP: deny
  a note about the address
  egress of t/a: deny by default deny, because the pod is selected by NetworkPolicy t/closed, which Calico enforces
    but let through, because t/a is in audit mode
    would be allowed with a change
  ingress of 192.0.2.1: not judged, 192.0.2.1 is not a pod of this node
  a remark about the way
`,
	}

	require.Equal(t, `t/a -> 192.0.2.1 80/TCP: deny
  a note about the address
  egress of t/a: deny, because no rule allows it (default deny)
    the pod is selected by NetworkPolicy t/closed, which Calico enforces
    but let through, because t/a is in audit mode
    would be allowed with a change
  ingress of 192.0.2.1: not checked, because it is not a pod of this node
  a remark about the way
`, Wording{}.Text(e))
}

func TestATextInAnUnknownFormStaysAsItIs(t *testing.T) {
	const text = "a later agent says\nsomething else\n"
	require.Equal(t, text, Wording{OnTerminal: true}.Text(gen.Explanation{Verdict: gen.VerdictAllow, Text: text}))
}
