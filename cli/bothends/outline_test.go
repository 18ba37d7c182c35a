package bothends

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

func TestTheOutlineOfAnOlderAgentIsReadFromItsText(t *testing.T) {
	for name, c := range map[string]struct {
		answer gen.Explanation
		want   gen.Outline
	}{
		"an audited denial": {
			answer: gen.Explanation{Verdict: "deny", Text: `t/a -> t/b 80/TCP, GET /: deny
  egress of t/a: not judged, the pod runs on node n1
  ingress of t/b: deny by default deny
    but let through, because t/b is in audit mode
    would be allowed with the label x=y
  path: not encrypted
`},
			want: gen.Outline{
				Question: "t/a -> t/b 80/TCP, GET /",
				Egress:   gen.DirectionOutline{Name: "t/a", Reason: "the pod runs on node n1"},
				Ingress: gen.DirectionOutline{
					Name:     "t/b",
					Decision: "deny by default deny",
					Details:  []string{"but let through, because t/b is in audit mode"},
					Audited:  true,
				},
				Remarks: []string{"path: not encrypted"},
			},
		},
		"through a gateway, to an address that ends in a colon": {
			answer: gen.Explanation{Verdict: "allow", Text: `t/a -> 2001:db8:: 80/TCP: allow
  the address counts as example.test after a lookup through the DNS proxy
  egress of t/a: allow as far as the HTTP rules say
  ingress of 2001:db8::: not judged, 2001:db8:: is not a pod of this node
  it leaves by n2 as 2001:db8::80 (CiliumEgressGatewayPolicy all)
  if the gateway itself has this address, it sees the pod's own, and its host policy decides; weir why --live asks it
`},
			want: gen.Outline{
				Question:        "t/a -> 2001:db8:: 80/TCP",
				Notes:           []string{"the address counts as example.test after a lookup through the DNS proxy"},
				Egress:          gen.DirectionOutline{Name: "t/a", Decision: "allow as far as the HTTP rules say"},
				Ingress:         gen.DirectionOutline{Name: "2001:db8::"},
				MayEndAtGateway: true,
			},
		},
		"a whole with parts": {
			answer: gen.Explanation{Verdict: "mixed", Text: "t/a -> svc:t/b: mixed\n", Parts: make([]gen.Explanation, 2)},
			want:   gen.Outline{Question: "t/a -> svc:t/b"},
		},
		"the text of a newer agent is not read": {
			answer: gen.Explanation{Text: "other words", Outline: &gen.Outline{Question: "t/a -> t/b ICMP"}},
			want:   gen.Outline{Question: "t/a -> t/b ICMP"},
		},
	} {
		require.Equal(t, c.want, Outline(&c.answer), name)
	}
}
