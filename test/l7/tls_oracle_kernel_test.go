package l7

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// randomTLSRules returns policies for the egress of client and the ingress of neighbour.
func randomTLSRules(r *rand.Rand) (text string, hasDNSRule bool) {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	rules := func(peers ...string) (list string) {
		for range 3 {
			names := `serverNames: ["` + pick("n1.ok.test", "n2.ok.test", "*.ok.test", "**.test", "*") + `"]`
			list += fmt.Sprintf(`{%s toPorts: [{ports: [{port: %s, protocol: TCP}], %s}]},`, pick(peers...), pick(`"443"`, `"440", endPort: 447`),
				pick(names, names, names, names, names, "rules: {}", "rules: {http: [{}]}"))
		}
		return list
	}
	egress := rules("", "toEntities: [world],", "toEndpoints: [{}],", "toCIDR: [198.19.0.0/24],")
	if hasDNSRule = r.IntN(4) > 0; hasDNSRule {
		egress += `{toEndpoints: [{}], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]},` +
			pick("", `{toFQDNs: [{matchName: n1.ok.test}], toPorts: [{ports: [{port: "443"}], serverNames: ["n*.ok.test"]}]}`)
	}
	return policyOf("client", "egress: ["+egress+"]") + policyOf("neighbour", "ingress: ["+rules("", "", "fromEndpoints: [{}],", "fromEntities: [host],")+"]"), hasDNSRule
}

func TestHandshakesPassAsTheOracleSays(t *testing.T) {
	l := startNamesLab(t, testutils.Kernel(t))
	serveTLS(t, l.Record.Hosts[0].Netns, 443)
	serveTLS(t, l.neighbour.Netns, 443)
	pod := func(name string, p *lab.AttachedPod) oracle.Pod {
		return oracle.Pod{Addrs: p.Addresses, Labels: labels.PodLabels(labels.Pod{Namespace: "t", Cluster: "default", Labels: map[string]string{"pod": name}})}
	}
	client, server, node := l.client.Addresses[0], l.neighbour.Addresses[0], netip.MustParseAddr("192.0.2.1")
	w := &oracle.World{Pods: []oracle.Pod{pod("client", l.client), pod("neighbour", l.neighbour)}, Nodes: []oracle.Node{{Local: true, Addrs: []netip.Addr{node}}}}
	from := map[netip.Addr]lab.Netns{client: l.client.Netns, node: l.Node()}
	seen := map[bool]int{}
	for seed := range uint64(rounds(15, 200)) {
		text, hasDNSRule := randomTLSRules(rand.New(rand.NewPCG(seed, 0)))
		objects, err := k8s.Decode([]byte(text), "rules.yaml")
		require.NoError(t, err)
		policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
		require.NoError(t, err)
		l.Write("rules.yaml", text)
		l.InForce(2)
		if hasDNSRule {
			a := l.lookUp(t, siteName(1))[0]
			w.Outside = map[netip.Addr]labels.LabelArray{a: types.NameLabels(a, types.Selecting(types.NameSelectors(policies), siteName(1)))}
		}
		for _, ends := range [][2]netip.Addr{{client, site(1, 0)}, {client, site(2, 0)}, {client, server}, {node, server}} {
			v := oracle.Judge(w, policies, types.ModeDefault, oracle.Connection{Src: ends[0], Dst: ends[1], Proto: wtypes.ProtoTCP, Port: 443})
			to := netip.AddrPortFrom(ends[1], 443)
			if !v.Allowed() { // only the proxy finds a conflict between the rules for a name and for a prefix
				if c := tryBriefly(&lab.AttachedPod{Netns: from[ends[0]]}, to); c != nil {
					require.Error(t, askTLS(tlsClient(c, "n1.ok.test")), "%s\n%s", ends, text)
					_ = c.Close()
				}
				continue
			}
			for name := range strings.SplitSeq("n1.ok.test,n2.ok.test,a.test,", ",") {
				passes := func(p *oracle.Proxy) bool { return p == nil || p.AllowsTLS(name, false) }
				c, err := dial(from[ends[0]], "tcp", to)
				if err == nil {
					err = askTLS(tlsClient(c, name))
					_ = c.Close()
				}
				require.Equal(t, passes(v.Egress.Proxy) && passes(v.Ingress.Proxy), err == nil, "%s %q: %v\n%s", ends, name, err, text)
				seen[err == nil]++
			}
		}
	}
	require.Greater(t, min(seen[true], seen[false]), 20)
}
