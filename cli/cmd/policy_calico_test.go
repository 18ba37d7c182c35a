package cmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func calicoObject(kind, metadata, spec string) string {
	return fmt.Sprintf("{apiVersion: projectcalico.org/v3, kind: %s, metadata: {%s}, spec: {%s}}\n---\n", kind, metadata, spec)
}

func globalPolicy(name, spec string) string {
	return calicoObject("GlobalNetworkPolicy", "name: "+name, spec)
}

func partners(nets string) string {
	return calicoObject("GlobalNetworkSet", "name: partners, labels: {role: partner}", "nets: ["+nets+"]")
}

const forDB = "selector: app == 'db', "

// inCalicoChange makes the folders base and head, which have web and db beside these objects.
func inCalicoChange(t *testing.T, base, head string) {
	const settings = "{new-only: true, skip-remote: true, fail-on-diff: opens}"
	inRepository(t, "base/.weir.yaml", settings, "base/pods.yaml", webAndDB, "base/a.yaml", base+appNamed("x"),
		"head/.weir.yaml", settings, "head/pods.yaml", webAndDB, "head/a.yaml", head+appNamed("x"))
}

func TestExplainNamesCalicosTierAndOrder(t *testing.T) {
	inRepository(t, "pods.yaml", webAndDB, "db.yaml", dbPolicy("ingress: [{ports: [{port: 1}]}]"), "tier.yaml", calicoObject("Tier", "name: security", "order: 10"),
		"base.yaml", globalPolicy("security.base", forDB+"tier: security, order: 100, ingress: [{action: Pass, protocol: TCP}, {action: Allow, protocol: SCTP}]"),
		"a_test.yaml", "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 2, verdict: deny}]}")

	policySays(t, "explain web db 1/UDP", exitNo, "the end of tier security, because the pod is selected by GlobalNetworkPolicy security.base (order 100, base.yaml:1)")
	policySays(t, "explain web db 1/SCTP", exitOK, "GlobalNetworkPolicy security.base ingress[1] in tier security, order 100 (base.yaml:1)")
	policySays(t, "explain web db 1", exitOK, "by NetworkPolicy default/db ingress[0]", "passed to the next tier by GlobalNetworkPolicy security.base ingress[0]")
	policySays(t, "explain web db 2", exitNo, "the end of tier default", "NetworkPolicy default/db (order 1000, db.yaml:1)")
	policySays(t, "test .", exitOK, "1 expectation passed")
	policySays(t, "validate .", exitOK, "2 policies")
	policySays(t, "explain web db 1/UDP --skip-kind GlobalNetworkPolicy", exitNo, "default deny")

	write(t, "tier.yaml", "")
	policySays(t, "table", exitFailed, "base.yaml:1: spec.tier: there is no Tier security")
}

func TestTheGateSeesWhatAChangeOfCalicosObjectsOpens(t *testing.T) {
	denyWeb := globalPolicy("deny", forDB+"order: 1, ingress: [{action: Deny, source: {selector: app == 'web'}}]")
	allow := func(order string) string {
		return globalPolicy("allow", forDB+"order: "+order+", ingress: [{action: Allow, source: {selector: has(app)}}]")
	}
	present := globalPolicy("partners", forDB+"ingress: [{action: Allow, source: {selector: role == 'partner'}}]")

	for name, c := range map[string]struct{ base, head, says string }{
		"a set is widened":             {present + partners("10.1.0.0/24"), present + partners("10.1.0.0/23"), "10.1.0.0/23 (except 10.1.0.0/24) -> default/db"},
		"an allow moves before a deny": {denyWeb + allow("2"), denyWeb + allow("0.5"), "default/web -> default/db"},
	} {
		t.Run(name, func(t *testing.T) {
			inCalicoChange(t, c.base, c.head)
			policySays(t, "ci base head", exitNo, "diff      failed", c.says)
			policySays(t, "ci head head", exitOK, "nothing differs")
		})
	}
}

func TestAChangeOfCalicosObjectsForAbsentPodsStopsTheGate(t *testing.T) {
	for _, name := range []string{"calico-deleted", "calico-set"} {
		t.Run(name, func(t *testing.T) {
			inCopyOf(t, name)
			policySays(t, "ci base head", exitNo, "diff      failed", "GlobalNetworkPolicy partners", "it may allow more")
			policySays(t, "ci base base", exitOK, "nothing differs")
		})
	}
}

func TestANetworkSetThatIsNotReadAsWrittenIsNamed(t *testing.T) {
	inCalicoChange(t, "", "")
	write(t, "base/set.tf", "kind: GlobalNetworkSet\nspec: {nets: [10.1.0.0/24]}")
	write(t, "head/set.tf", "kind: GlobalNetworkSet\nspec: {nets: [0.0.0.0/0]}")
	policySays(t, gateOnOpens, exitNo, "set.tf", "not judged")

	inRepository(t, "kustomization.yaml", "resources: [a.yaml]", "a.yaml", webAndDB+partners("'${LAN}'"))
	policySays(t, "validate .", exitNo, "give --var LAN=VALUE")
	policySays(t, "validate . --var LAN=10.1.0.0/24", exitOK)
}

func TestWhatIsNotJudgedOfCalicoIsNamedAndNeverPassesChanged(t *testing.T) {
	host := calicoObject("HostEndpoint", "name: n1, labels: {role: node}", "node: n1")
	rule := func(port string) string {
		return "ingress: [{action: Allow, protocol: TCP, source: {nets: [10.9.0.0/16]}, destination: {ports: [" + port + "]}}]"
	}
	for name, c := range map[string]struct {
		object func(value string) string
		named  string
	}{
		"preDNAT":         {func(v string) string { return globalPolicy("g", "preDNAT: true, applyOnForward: true, "+rule(v)) }, "for hosts: GlobalNetworkPolicy g"},
		"selects no pod":  {func(v string) string { return globalPolicy("g", "namespaceSelector: global(), "+rule(v)) }, "for hosts: GlobalNetworkPolicy g"},
		"selects a host":  {func(v string) string { return host + globalPolicy("g", "selector: has(role), "+rule(v)) }, "not for hosts: GlobalNetworkPolicy g"},
		"a host endpoint": {func(v string) string { return strings.Replace(host, "node: n1", "node: n"+v, 1) }, "HostEndpoint n1"},
		"a staged policy": {func(v string) string { return calicoObject("StagedNetworkPolicy", "name: s", rule(v)) }, "StagedNetworkPolicy default/s"},
		"a refused rule":  {func(v string) string { return globalPolicy("g", strings.Replace(rule(v), "destination", "http", 1)) }, "a.yaml:1: not read: spec.ingress[0].http: is not supported"},
		"an absent Service": {func(v string) string {
			return globalPolicy("g", "egress: [{action: Deny, destination: {services: {namespace: kube-system, name: s"+v+"}}}]")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			others := dbPolicy(ingressFromWeb)
			inCalicoChange(t, c.object("1")+others, c.object("2")+others)
			policySays(t, "explain web db 1 -f head", map[bool]int{true: exitNo, false: exitOK}[c.named == ""], c.named)
			policySays(t, "ci head head", exitOK)

			for _, head := range []string{c.object("2") + others, others} {
				write(t, "head/a.yaml", head+appNamed("x"))
				code, out, errOut := runWeir(t, "policy", "ci", "base", "head")
				require.NotEqual(t, exitOK, code, out+errOut)
				require.Regexp(t, "is not judged|was not read", out+errOut)
			}
		})
	}
}

func TestAChangeAroundARefusedPolicyOfCalicoDoesNotPass(t *testing.T) {
	refused := calicoObject("NetworkPolicy", "name: r", forDB+"ingress: [{action: Allow, protocol: TCP, source: {selector: has(role), ports: [20]}}]")
	elsewhere := strings.Replace(dbPolicy(ingressFromWeb), "name: db", "name: db, namespace: other", 1)
	for cause, more := range map[string]string{
		"GlobalNetworkSet/partners": partners("0.0.0.0/0"),
		"NetworkPolicy/default/db":  dbPolicy(ingressFromWeb), // seems to close, but the refused policy has isolated db
		"the label app":             appNamed("new"),
		"":                          elsewhere + dbPolicy("ingress: []"),
	} {
		inCalicoChange(t, "", "")
		write(t, "base/r.yaml", refused)
		write(t, "head/r.yaml", refused)
		write(t, "head/more.yaml", more)

		_, out, _ := runWeir(t, "policy", "ci", "base", "head")
		require.Equal(t, cause != "", strings.Contains(out, "may depend on the change of "+cause), out)
	}
}

func TestTheGateSeesWhatOpensARuleOfCalicoThatStaysTheSame(t *testing.T) {
	const toVault = "destination: {services: {namespace: vault, name: vault}}"
	const toAbsent = "destination: {selector: app == 'absent'}"
	egress := func(name, order, rules string) string {
		return globalPolicy(name, forDB+"order: "+order+", egress: ["+rules+"]")
	}

	for _, peer := range []string{toVault, toAbsent} {
		deny := egress("deny", "5", "{action: Deny, "+peer+"}")
		allow := egress("allow", "5", "{action: Allow, "+peer+"}")
		for name, c := range map[string]struct {
			base, head string
			code       int
		}{
			"an allow overtakes it":  {deny + egress("all", "9", "{action: Allow}"), deny + egress("all", "1", "{action: Allow}"), exitNo},
			"an allow stays behind":  {deny + egress("all", "9", "{action: Allow}"), deny + egress("all", "8", "{action: Allow}"), exitOK},
			"a deny before it goes":  {allow + egress("all", "1", "{action: Deny}"), allow, exitNo},
			"a deny behind it goes":  {allow + egress("all", "9", "{action: Deny}"), allow, exitOK},
			"a deny comes before it": {allow, allow + egress("all", "1", "{action: Deny}"), exitOK},
			"two rules swap": {egress("g", "1", "{action: Deny, "+peer+"}, {action: Allow}"),
				egress("g", "1", "{action: Allow}, {action: Deny, "+peer+"}"), exitNo},
		} {
			inCalicoChange(t, c.base, c.head)
			code, out, _ := runWeir(t, "policy", "diff", "base", "head")
			require.NotEqual(t, exitFailed, code, name)
			require.Equal(t, c.code == exitNo, strings.Contains(out, "it may allow more"), "%s: %s", name, out)
		}
	}
}

func TestChangesThatOnlyCalicoReadsDoNotPass(t *testing.T) {
	labelled := func(kind, value string) string {
		return "{apiVersion: v1, kind: " + kind + ", metadata: {name: one, labels: {role: " + value + "}}}\n---\n"
	}
	byAccount := globalPolicy("g", forDB+"ingress: [{action: Allow, source: {serviceAccounts: {selector: role == 'b'}}}]")
	forHosts := globalPolicy("g", "selector: role == 'b', preDNAT: true, applyOnForward: true, ingress: [{action: Allow}]")
	inData := func(nets string) string {
		return `{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {a: "kind: NetworkSet\nspec: {nets: [` + nets + `]}"}}` + "\n---\n"
	}
	autoCreate := func(value string) string {
		return calicoObject("KubeControllersConfiguration", "name: default", "controllers: {node: {hostEndpoint: {autoCreate: "+value+"}}}")
	}

	for name, c := range map[string]struct{ base, head, says string }{
		"a label of an account": {byAccount + labelled("ServiceAccount", "a"), byAccount + labelled("ServiceAccount", "b"), "the label role"},
		"a label of a node":     {forHosts + labelled("Node", "a"), forHosts + labelled("Node", "b"), "the label role"},
		"a set in a ConfigMap":  {inData("10.0.0.0/8"), inData("0.0.0.0/0"), "it holds a policy"},
		"host endpoints go":     {autoCreate("Enabled"), autoCreate("Disabled"), "not judged: KubeControllersConfiguration"},
		"the last tier passes":  {"", calicoObject("Tier", "name: default", "defaultAction: Pass"), "spec.defaultAction: is not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			inCalicoChange(t, c.base, c.head)
			policySays(t, "ci base head", exitNo, c.says)
		})
	}
}

func TestSARIFNamesAChangedObjectForHosts(t *testing.T) {
	inCalicoChange(t, "", calicoObject("HostEndpoint", "name: n1", "node: n1"))
	policySays(t, "ci base head --sarif -", exitNo, "HostEndpoint n1 (head/a.yaml:1) is new or has changed")
}

func TestValidateSaysThatAnAgentRefusesCalicosKinds(t *testing.T) {
	const warning = "refuses a file that has one"
	inRepository(t, "a.yaml", globalPolicy("g", "selector: has(a) || has(b)"))
	policySays(t, "validate .", exitOK, "a.yaml:1: ", warning, "1 policy")

	write(t, "a.yaml", calicoObject("IPPool", "name: p", "cidr: 10.0.0.0/8"))
	policySays(t, "validate .", exitOK, warning)

	_, out, _ := runWeir(t, "policy", "validate", ".", "--skip-kind", "IPPool")
	require.NotContains(t, out, warning)
}

func TestCalicosRulesClearNoOpeningIfAnotherEngineRuns(t *testing.T) {
	agent := func(name string) string {
		return strings.Replace(strings.ReplaceAll(appNamed(name), "Deployment", "DaemonSet"), "{template: {", "{template: {spec: {hostNetwork: true}, ", 1)
	}
	release := func(chart string) string {
		return "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: cni}, spec: {chart: {spec: {chart: " + chart + "}}}}\n---\n"
	}
	deny := globalPolicy("deny", forDB+"order: 1, ingress: [{action: Deny}]")

	for _, c := range []struct{ objects, engine string }{
		{"", ""},
		{agent("flannel") + release("tigera-operator"), ""},
		{agent("flannel"), "flannel (the pod default/flannel)"},
		{agent("weir"), "Weir (the pod default/weir)"},
		{agent("weir") + agent("calico-node") + "{apiVersion: v1, kind: ConfigMap, metadata: {name: weir}, data: {weir.yaml: 'chained: true'}}\n---\n", ""},
		{release("cilium"), "Cilium (the chart cilium)"},
		{webPolicy("egress: [{toEntities: [cluster]}]"), "Weir or Cilium (CiliumNetworkPolicy default/web)"},
	} {
		inCalicoChange(t, c.objects+deny+dbPolicy("ingress: []"), c.objects+deny+dbPolicy(ingressFromWeb))
		_, found, _ := runWeir(t, "policy", "lint", "head")
		require.Equal(t, c.engine != "", strings.Contains(found, "WL119 not-enforced (note): the input has "+c.engine), found)
		require.Equal(t, c.engine == "", strings.Contains(found, "WL301"), "a deny that is not enforced overrides nothing: %s", found)

		_, out, _ := runWeir(t, "policy", "diff", "base", "head")
		require.Equal(t, c.engine != "", strings.Contains(out, "without Calico's policies: the input has "+c.engine), out)
		require.Equal(t, c.engine != "", strings.Contains(out, "default/web -> default/db"), out)
	}

	// Calico's allow never had an effect here, so its rewrite opens.
	inCalicoChange(t, agent("weir")+dbPolicy("ingress: []")+globalPolicy("g", forDB+"ingress: [{action: Allow}]"), agent("weir")+dbPolicy("ingress: [{}]"))
	policySays(t, "diff base head", exitNo, "default/db all ports: deny becomes allow")
}

func TestLintFindsCalicosTraps(t *testing.T) {
	const denyWeb = "{action: Deny, source: {selector: app == 'web'}}"
	tier := func(end string) string { return calicoObject("Tier", "name: t", "order: 1, defaultAction: "+end) }
	inTier := func(rules string) string { return globalPolicy("t.g", forDB+"tier: t, ingress: ["+rules+"]") }
	withRules := func(rules string) string { return globalPolicy("g", forDB+"ingress: ["+rules+"]") }
	from := func(action, selector string) string {
		return "{action: " + action + ", source: {selector: " + selector + "}}, "
	}

	for name, c := range map[string]struct{ objects, finding string }{
		"only denies":               {withRules(denyWeb), "WL109 deny-only: the end of tier default denies all ingress"},
		"denies, then passes":       {withRules(denyWeb + ", {action: Pass}"), ""},
		"denies in a tier of Pass":  {tier("Pass") + inTier(denyWeb), ""},
		"a plain default deny":      {globalPolicy("g", "types: [Ingress]"), ""},
		"an allow after a deny":     {withRules(from("Deny", "has(app)") + from("Allow", "app == 'web'")), "WL301 overridden: everything that this rule would allow is denied before it, by GlobalNetworkPolicy g ingress[0]"},
		"a deny after an allow":     {withRules(from("Allow", "has(app)") + denyWeb), "WL302 shadowed"},
		"a deny after a pass":       {withRules(from("Pass", "has(app)") + denyWeb), "already decided by GlobalNetworkPolicy g ingress[0]"},
		"a wider rule comes later":  {withRules(from("Deny", "app == 'web'") + from("Allow", "app starts with 'web'")), ""},
		"a tier hides the next":     {tier("Deny") + inTier(from("Allow", "app == 'db'")) + dbPolicy(ingressFromWeb), "denied by the end of tier t"},
		"one alternative has a pod": {withRules(from("Allow", "app == 'web' || app == 'later'")), ""},
		"no alternative has a pod":  {calicoObject("NetworkPolicy", "name: p", "selector: app == 'a' || app == 'b'"), "WL202 no-subject:"},
		"rules without their type":  {globalPolicy("g", "types: [Ingress], egress: [{action: Deny}]"), "WL106"},
	} {
		inRepository(t, "a.yaml", webAndDB+c.objects)
		code, out, _ := runWeir(t, "policy", "lint", ".")
		require.Equal(t, c.finding != "", code == exitNo, "%s: %s", name, out)
		require.Contains(t, out, c.finding, name)
	}
}
