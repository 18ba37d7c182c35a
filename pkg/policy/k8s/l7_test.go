package k8s

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachMemberWithL7RulesIsARuleOfItsOwn(t *testing.T) {
	var got []string
	for _, r := range policies(t, cnp(`
egress:
- toFQDNs: [{matchName: API.example.com.}]
  toPorts:
  - {ports: [{port: "443", protocol: TCP}], rules: {}}
  - {ports: [{port: "53"}], rules: {dns: [{matchPattern: "*.Test"}]}}
  - ports: [{port: "80", endPort: 90, protocol: TCP}, {port: http, protocol: TCP}]
    rules: {http: [{}, {method: GET, path: /a, headers: ["A: 1:2", B, C 3], headerMatches: [{name: D, value: x, mismatch: ADD}]}]}`))[0].Rules {
		got = append(got, fmt.Sprintf("%s %s %v %v", strings.TrimPrefix(r.Ref.String(), "CiliumNetworkPolicy shop/p "), r.Peers[0].Name, r.Ports, r.L7))
	}
	require.Equal(t, []string{
		"egress[0] (p.yaml:7) api.example.com [443/TCP] <nil>",
		"egress[0].toPorts[1] (p.yaml:10) api.example.com [53/TCP 53/UDP] DNS *.test",
		`egress[0].toPorts[2] (p.yaml:11) api.example.com [80-90/TCP http/TCP] HTTP * *, GET /a header A="1:2" header B header C="3" header D="x" (else ADD)`,
	}, got)
}

func TestB46_NamesWithoutAddressesMatchNobody(t *testing.T) {
	for _, list := range []string{"[]", "[{matchName: a.test}]", "[{matchPattern: '*'}]"} {
		check(t, cnp("egress: [{toFQDNs: "+list+", toPorts: [{ports: [{port: '80'}]}]}]"), flow{"web", "out10", "TCP/80", false}, flow{"web", "db", "TCP/80", false})
	}
}

func TestL7Refusals(t *testing.T) {
	const tcp, dns = "{port: '80', protocol: TCP}", "dns: [{matchName: a}]"
	in := func(section, port, rules string) string {
		return fmt.Sprintf("%s: [{toPorts: [{ports: [%s], rules: {%s}}]}]", section, port, rules)
	}
	http := func(rule string) string { return in("ingress", tcp, "http: [{"+rule+"}]") }
	for spec, want := range map[string]string{
		in("ingressDeny", tcp, "http: [{}]"):                       "p.yaml:6: CiliumNetworkPolicy shop/p: spec.ingressDeny[0].toPorts[0].rules: cannot be used in a deny rule",
		in("ingress", tcp, dns):                                    "dns: is possible only at egress",
		in("egress", tcp, "http: [{}], "+dns):                      "cannot be combined with http",
		in("egress", "", dns):                                      "ports: is empty",
		in("egress", "{port: '0'}", dns):                           "port: means every port",
		in("egress", "{port: '53', protocol: SCTP}", dns):          "protocol: is SCTP",
		in("egress", "{port: '80'}", "http: [{}]"):                 "protocol: must be TCP",
		in("egress", "{port: '80', protocol: ICMP}", "http: [{}]"): "has types, not ports",
		in("egress", tcp, "kafka: [{}]"):                           "rules.kafka: not supported yet",
		in("egress", tcp, "l7proto: x"):                            "rules.l7proto: not supported yet",
		in("egress", tcp, "l7: [{}]"):                              "rules.l7: not supported yet",
		http("path: '/(a'"):                                        `path: "/(a" is not a regular expression: missing closing )`,
		http("path: " + strings.Repeat("a", 6000)):                 "path: the expression compiles to 6002 instructions, but the limit is 5000",
		http("headers: [':path: /']"):                              "headers[0]: \"\" is not the name of a header",
		http("headerMatches: [{name: A, mismatch: log}]"):          `mismatch "log" is not known`,
		http("headerMatches: [{name: A, secret: {name: s}}]"):      "secret: not supported yet",
		"egress: [{toPorts: [{originatingTLS: {}}]}]":              "originatingTLS: not supported yet",
		"egress: [{toPorts: [{terminatingTLS: {}}]}]":              "terminatingTLS: not supported yet",
		"egress: [{toPorts: [{serverNames: ['']}]}]":               `serverNames[0]: "" is not a name`,

		"egressDeny: [{toPorts: [{serverNames: [a]}]}]":                                    "serverNames: cannot be used in a deny rule",
		"egress: [{toPorts: [{serverNames: [a], rules: {http: [{}]}}]}]":                   "serverNames: cannot be combined with rules",
		"egress: [{toPorts: [{serverNames: [a], ports: [{port: '443', protocol: UDP}]}]}]": "protocol: is UDP, but serverNames need TCP",
		"egress: [{authentication: {mode: required}}]":                                     "authentication: not supported yet",
		"egress: [{toFQDNs: [{}]}]":                                                        "toFQDNs[0]: needs exactly one of",
		"egress: [{toFQDNs: [{matchName: 'https://a'}]}]":                                  "is not a name",
		"egress: [{toFQDNs: [{matchPattern: '.*'}]}]":                                      "is not a pattern",
		"egress: [{toFQDNs: [{matchName: a}], toCIDR: [1.0.0.0/8]}]":                       "toFQDNs: cannot be combined with toCIDR",
		"egressDeny: [{toFQDNs: [{matchName: a}]}]":                                        "toFQDNs: cannot deny",
		"ingress: [{toFQDNs: [{matchName: a}]}]":                                           "toFQDNs: is an unknown field",
	} {
		ps, err := translate(cnp(spec))
		assert.ErrorContains(t, err, want, spec)
		assert.Empty(t, ps)
	}
}
