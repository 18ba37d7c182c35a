package k8s

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnusualFormsMeanWhatTheyMeanInCilium(t *testing.T) {
	out := func(rule string) string { return cnp("egress: [{" + rule + "}]") }
	port := func(p string) string { return out("toPorts: [{ports: [{" + p + "}]}]") }
	at80 := func(more string) string { return out("toPorts: [{ports: [{port: '80'}], " + more + "}]") }
	const selector = "k8sServiceSelector: {selector: {}}"
	for _, c := range []struct{ form, plain, trap string }{
		{at80("rules: {http: []}"), at80(""), "matches all traffic"},
		{at80("rules: {dns: []}"), at80(""), "matches all traffic"},
		{at80("rules: {http: null}"), at80(""), "counts as missing"},
		{at80("serverNames: [], listener: null, rules: {kafka: [], l7: [], l7proto: ''}"), at80(""), ""},
		{out("toPorts: [{}, {ports: [{port: '80'}]}]"), at80(""), "matches nothing"},
		{out("toEndpoints: null, toPorts: [{ports: [{port: '80'}]}]"), at80(""), "restricts nothing"},
		{out("toEndpoints: [{}], toRequires: [], authentication: {mode: disabled}"), out("toEndpoints: [{}]"), ""},
		{out("toNodes: [{matchLabels: {'node:a': b}}]"), out("toNodes: [{matchLabels: {a: b}}]"), ""},
		{out("toServices: [{}]"), out("toServices: []"), "selects no service"},
		{out("toServices: [{k8sService: {serviceName: a}, " + selector + "}]"), out("toServices: [{" + selector + "}]"), "is ignored"},
		{port("port: HTTP"), port("port: http"), ""},
		{port("port: '0', endPort: 65535"), port("port: '0'"), ""},
		{port("port: '0', endPort: 90"), port("port: '1', endPort: 90"), ""},
		{port("port: '80', endPort: 8"), at80(""), "only port 80"},
		{port("port: '010'"), port("port: '8'"), "octal"},
		{port("port: '+80'"), at80(""), "Cilium refuses"},
		{port("port: '080'"), at80(""), "Cilium refuses"},
		{cnp("egress: [{}]\ndescription:"), out(""), ""},
		{cnp("egress: [{}]\ningress:"), out(""), "counts as missing"},
		{out("") + "specs: [{endpointSelector: {matchLabels: {'k8s:io.kubernetes.pod.namespace': admin}}, egress: [{}]}]",
			out("") + "specs: [{endpointSelector: {}, egress: [{}]}]", "this label is ignored"},
	} {
		form, err := Decode([]byte(c.form), "")
		require.NoError(t, err)
		plain, err := Decode([]byte(c.plain), "")
		require.NoError(t, err)
		require.Equal(t, meaning(t, plain[0]), meaning(t, form[0]), c.form)
		require.Empty(t, plain[0].Remarks())
		traps := ""
		for _, r := range form[0].Remarks() {
			if r.Fix != "" {
				traps += r.Meaning
			}
		}
		require.Contains(t, traps, c.trap, c.form)
		require.Equal(t, c.trap == "", traps == "", c.form)
	}
	require.Equal(t, "größe", policies(t, cnp("egress: [{}]\nlog: {value: größe}"))[0].Rules[0].Ref.Log)
}

func TestAMemberWithoutPortsOrTypesMatchesNothing(t *testing.T) {
	for _, rule := range []string{"icmps: [{}]", "fromEndpoints: [{}], toPorts: [{}]", "toPorts: [{ports: []}]", "toPorts: [{rules: {http: [{}]}}]"} {
		check(t, cnp("ingress: [{"+rule+"}]"), flow{"db", "web", "TCP/80", false}, flow{"db", "web", "ICMP/8", false})
	}
}
