package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func list(text string) (out []netip.Prefix) {
	for _, f := range strings.Fields(text) {
		out = append(out, netip.MustParsePrefix(f))
	}
	return out
}

func TestTheNextStepOfANode(t *testing.T) {
	claim := func(prefix, holder string) Claim { return Claim{Prefix: list(prefix)[0], Holder: holder} }
	for name, c := range map[string]struct {
		uses   string
		other  Node
		claims []Claim
		taboo  string
		want   string
	}{
		"the first free prefixes are claimed":    {want: "claim [10.0.0.0/24 fd00::/64]"},
		"claimed prefixes are granted":           {claims: []Claim{claim("10.0.1.0/24", "n"), claim("fd00::/64", "n")}, want: "grant [10.0.1.0/24 fd00::/64]"},
		"T2: half an allocation is completed":    {claims: []Claim{claim("10.0.1.0/24", "n")}, want: "claim [fd00::/64]"},
		"a narrow and a wide claim are skipped":  {claims: []Claim{claim("10.0.0.64/26", "x"), claim("fd00::/62", "x")}, want: "claim [10.0.1.0/24 fd00:0:0:4::/64]"},
		"an overlapped claim is not granted":     {claims: []Claim{claim("10.0.0.0/24", "n"), claim("10.0.0.0/25", "x")}, want: "claim [10.0.1.0/24 fd00::/64]"},
		"an expiring claim is not granted":       {claims: []Claim{{list("10.0.0.0/24")[0], "n", true}}, want: "claim [10.0.1.0/24 fd00::/64]"},
		"a grant counts without its claim":       {other: Node{Granted: list("10.0.0.0/23")}, want: "claim [255.255.255.0/24 fd00::/64]"},
		"a node keeps the prefix that it uses":   {uses: "10.0.1.0/24", want: "claim [10.0.1.0/24 fd00::/64]"},
		"but not outside its pool":               {uses: "10.0.0.0/8 10.7.0.0/24", want: "claim [10.0.0.0/24 fd00::/64]"},
		"and not that of another node":           {uses: "10.0.1.0/24", claims: []Claim{claim("10.0.1.0/24", "x")}, want: "claim [10.0.0.0/24 fd00::/64]"},
		"the prefix of another allocator counts": {other: Node{Uses: list("10.0.0.0/25")}, want: "claim [10.0.1.0/24 fd00::/64]"},
		"a full pool is named":                   {other: Node{Granted: list("0.0.0.0/0")}, want: "the WeirPool p has no free /24"},
		"an overlap is named":                    {taboo: "fd00::1/128", want: "has fd00::/56, which overlaps fd00::1/128, something"},
	} {
		s := State{Pools: map[string][]Range{"p": {{list("10.0.0.0/23 255.255.255.0/24"), 24}, {list("fd00::/56"), 64}}},
			Nodes: []Node{{Name: "n", Pool: "p", Uses: list(c.uses)}, c.other}, Claims: c.claims}
		for _, p := range list(c.taboo) {
			s.Reserved = append(s.Reserved, Reserved{p, "something"})
		}
		steps := Plan(s)
		require.Len(t, steps, 1, name)
		require.Contains(t, fmt.Sprint("claim ", steps[0].Claim, "grant ", steps[0].Grant, steps[0].Problem), c.want, name)
	}
}

// The steps of old plans are taken in any order or never, while the pool changes its CIDR and its mask.
func TestT2_T4_RacingPlannersNeverGrantAnAddressTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s State
		var steps []Step
		take := func(step Step) {
			for _, p := range step.Claim {
				if !slices.ContainsFunc(s.Claims, func(c Claim) bool { return c.Prefix == p }) {
					s.Claims = append(s.Claims, Claim{Prefix: p, Holder: step.Node})
				}
			}
			if n := &s.Nodes[slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == step.Node })]; len(n.Granted) == 0 {
				n.Granted = step.Grant
			}
		}
		for range 100 {
			switch rapid.IntRange(0, 5).Draw(t, "event") {
			case 0:
				cidr := rapid.SampledFrom(list("10.0.0.0/21 10.0.0.0/22 10.0.4.0/22")).Draw(t, "cidr")
				s.Pools = map[string][]Range{"p": {{[]netip.Prefix{cidr}, rapid.IntRange(23, 26).Draw(t, "mask")}}}
			case 1:
				s.Nodes = slices.Insert(s.Nodes, 0, Node{Name: fmt.Sprint(len(s.Nodes)), Pool: "p"})
			case 2:
				steps = append(steps, Plan(s)...)
			default:
				if len(steps) > 0 {
					take(rapid.SampledFrom(steps).Draw(t, "step"))
				}
			}
		}
		s.Pools = map[string][]Range{"p": {{list("10.0.0.0/8"), 24}}}
		for range 2 {
			for _, step := range Plan(s) {
				take(step)
			}
		}
		for i, a := range s.Nodes {
			require.Len(t, a.Granted, 1)
			for _, b := range s.Nodes[:i] {
				require.False(t, a.Granted[0].Overlaps(b.Granted[0]), "%v and %v", a, b)
			}
		}
	})
}
