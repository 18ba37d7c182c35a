package l7

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// policyOf is a CiliumNetworkPolicy for the pod of the same name.
func policyOf(pod, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: t},\n"+
		" spec: {endpointSelector: {matchLabels: {pod: %[1]s}}, %s}}\n", pod, spec)
}

const (
	onlyOK      = `toPorts: [{ports: [{port: "8001", protocol: TCP}], rules: {http: [{path: /ok/.*}]}}]`
	onlyOKNames = `toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*.ok.test"}]}}]`
	fromClient  = `fromEndpoints: [{matchLabels: {pod: client}}], `
)

// ruleCases have lines "SERVER PORT WORD RESULT" for requests of the client.
var ruleCases = []struct{ name, policies, want string }{
	{"B11 a plain rule beside an HTTP rule allows all",
		policyOf("near", `ingress: [{`+fromClient+onlyOK+`}, {toPorts: [{ports: [{port: "8001"}]}]}]`), "near 8001 any served"},
	{"B11 its removal restores the refusal",
		policyOf("near", `ingress: [{`+fromClient+onlyOK+`}]`), "near 8001 ok served; near 8001 secret refused"},
	{"G06 a plain rule for one peer opens no other",
		policyOf("client", `egress: [{toEndpoints: [{matchLabels: {pod: near}}, {matchLabels: {pod: far}}], `+onlyOK+`}, {toEndpoints: [{matchLabels: {pod: far}}]}]`),
		"far 8001 any served; near 8001 ok served; near 8001 secret refused"},
	{"B14 nothing is refused without a default deny",
		policyOf("client", `enableDefaultDeny: {egress: false}, egress: [{`+onlyOK+`}, {`+onlyOKNames+`}]`), "near 8001 any served; near 53 any served; near 8002 any served"},
	{"G14 the ingress policy of a backend holds behind the proxy",
		policyOf("client", `egress: [{toPorts: [{ports: [{port: "8001", protocol: TCP}], rules: {http: [{}]}}]}]`) + policyOf("near", `ingress: [{fromEntities: [world]}]`),
		"farService 8001 any served; nearService 8001 secret dropped; near 8001 secret dropped"},
	{"a clusterwide policy with a named port, a range, a deny and tiers", `---
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: servers}
spec:
  endpointSelector: {matchLabels: {role: server}}
  ingress:
  - toPorts:
    - ports: [{port: web, protocol: TCP}, {port: "8002", endPort: 8005, protocol: TCP}]
      rules: {http: [{method: GET, host: server, path: /ok/.*}]}
  ingressDeny: [{toPorts: [{ports: [{port: "8002"}]}]}]
---
apiVersion: policy.networking.k8s.io/v1alpha1
kind: AdminNetworkPolicy
metadata: {name: admin}
spec:
  priority: 1
  subject: {namespaces: {}}
  ingress:
  - {action: Deny, from: [{namespaces: {}}], ports: [{portNumber: {protocol: TCP, port: 8003}}]}
  - {action: Allow, from: [{namespaces: {}}], ports: [{portNumber: {protocol: TCP, port: 8004}}]}
  - {action: Pass, from: [{namespaces: {}}], ports: [{portNumber: {protocol: TCP, port: 8005}}]}
`, "near 8001 ok served; near 8001 secret refused; near 8002 ok dropped; near 8003 ok dropped; near 8004 any served; near 8005 ok served; near 8005 secret refused"},
	{"ingress judges the header that egress adds",
		policyOf("client", `egress: [{toPorts: [{ports: [{port: "8001", protocol: TCP}], rules: {http: [{path: /secret/.*}, {path: /ok/.*, headerMatches: [{name: X-Key, value: a, mismatch: ADD}]}]}}]}]`) +
			policyOf("far", `ingress: [{toPorts: [{ports: [{port: "8001", protocol: TCP}], rules: {http: [{headers: ["X-Key: a"]}]}}]}]`),
		"far 8001 ok served; far 8001 secret refused"},
}

func (w *world) ruleForms(t *testing.T) {
	servers := map[string][]netip.Addr{"near": w.near.Addresses, "far": w.far.Addresses, "nearService": nearService, "farService": farService}
	for _, c := range ruleCases {
		w.n1.Write("rules.yaml", c.policies)
		w.InForce(strings.Count(c.policies, "---"))
		t.Run(c.name, func(t *testing.T) {
			for line := range strings.SplitSeq(c.want, ";") {
				var server, word, result string
				var port uint16
				_, err := fmt.Sscan(line, &server, &port, &word, &result)
				require.NoError(t, err)
				p := http1
				if port == 53 {
					p = dnsUDP
				}
				for f := range 2 {
					if to := netip.AddrPortFrom(servers[server][f], port); result == "dropped" {
						require.Nil(t, tryBriefly(w.client, to), line)
					} else {
						require.Equal(t, map[string]error{"served": nil, "refused": errForbidden}[result], p.once(w.client.Netns, to, word), line)
					}
				}
			}
		})
	}
	w.apply(t, rules)
}

// hairpin shows that HTTP rules, like all rules of their tier, do not stand between a pod and itself.
func (w *world) hairpin(t *testing.T) {
	for f := range 2 {
		service := netip.AddrPortFrom(nearService[f], portIngress)
		require.NoError(t, http1.once(w.near.Netns, at(w.near, f, portIngress), "any"))
		require.NoError(t, http1.once(w.near.Netns, service, "any"))
		require.ErrorIs(t, http1.once(w.far.Netns, service, "any"), errForbidden)
	}
}

func (w *world) noPing(t *testing.T) {
	sh(t, w.client.Netns, "ping -c1 -W0.2 %s | grep ' 0 received'", w.outside.Addresses[0])
	sh(t, w.near.Netns, "ping -c1 -W60 %s", w.outside.Addresses[0])
}
