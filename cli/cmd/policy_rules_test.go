package cmd

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// commentOf runs the gate, and returns its comment for a pull request.
func commentOf(t *testing.T, flags string, code int) string {
	t.Helper()
	policySays(t, gateOnOpens+" --markdown comment.md "+flags, code)
	text, err := os.ReadFile("comment.md")
	require.NoError(t, err)
	return string(text)
}

func requireLeadsWith(t *testing.T, text string, parts ...string) {
	t.Helper()
	lines := strings.SplitAfter(text, "\n")
	for _, part := range parts {
		require.Contains(t, strings.Join(lines[:min(len(lines), 10)], ""), part, text)
	}
}

func ruleFrom(cidr string) string {
	return "{from: [{ipBlock: {cidr: '" + cidr + "'} }], ports: [{port: 8080}]}"
}

func TestEveryAnswerLeadsWithARuleThatHasNoVerdicts(t *testing.T) {
	const toDB = "{toEndpoints: [{matchLabels: {app: db}}]}"
	const toProxy = "{toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: edge, app: proxy}}], toPorts: [{ports: [{port: '10443', protocol: TCP}]}]}"
	const says = "adds allow of egress to app=proxy, namespace=edge on 10443/TCP\n"
	inChange(t, tree{"pods.yaml": webAndDB, "policy.yaml": webPolicy("egress: [" + toDB + "]")},
		tree{"policy.yaml": webPolicy("egress: [" + toProxy + ", " + toDB + "]")})

	comment := commentOf(t, "", exitNo)
	requireLeadsWith(t, comment, "for pods with app=web:\n", says)
	require.NotContains(t, comment, "app=db", "the rule that only moved")
	require.Less(t, len(comment), 2000)

	for _, command := range []string{gateOnOpens, "diff base head", "diff base head -o markdown"} {
		requireLeadsWith(t, policySays(t, command, exitNo), says)
	}
	requireLeadsWith(t, policySays(t, "diff head base", exitNo), strings.Replace(says, "adds", "removes", 1))

	type rule struct {
		Subject, Change, Effect, Direction string
		Peers, Ports                       []string
	}
	want := rule{
		Subject: "pods with app=web", Change: "adds", Effect: "allow", Direction: "egress",
		Peers: []string{"app=proxy, namespace=edge"}, Ports: []string{"10443/TCP"},
	}
	for _, command := range []string{"ci", "diff"} {
		var answer struct{ ChangedRules []rule }
		_, out, _ := runWeir(t, "policy", command, "base", "head", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(out), &answer))
		require.Equal(t, []rule{want}, answer.ChangedRules, command)
	}
}

func TestARuleThatIsFoundByItsShapeIsShownAndNotJudged(t *testing.T) {
	for name, c := range map[string]struct{ file, text string }{
		"below the policies of a remote chart": {"r.yaml", releaseWith("networkpolicies: {main: {rules: {ingress: [RULE]}}}")},
		"below another key":                    {"r.yaml", releaseWith("security: {extraIngress: [RULE]}")},
		"in the text of an Application": {
			"r.yaml", `{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {chart: a, helm: {values: "extra: [RULE]"}}}}`,
		},
		"in a custom resource":  {"r.yaml", customResource("Cluster", "spec: {access: [RULE]}")},
		"in an unread file":     {"roles/db/defaults/main.yml", "rules: [RULE]"},
		"in a file with a dot":  {".deploy/vars.yaml", "rules: [RULE]"},
		"as a patch of a chart": {"patch.yaml", "[{op: add, path: /spec/ingress/-, value: RULE}]"},
	} {
		t.Run(name, func(t *testing.T) {
			with := func(cidr string) string { return strings.Replace(c.text, "RULE", ruleFrom(cidr), 1) }
			inChange(t, shopApp.with(".weir.yaml", "{new-only: true, skip-remote: true}").with(c.file, with("192.0.2.0/24")), tree{c.file: with("0.0.0.0/0")})

			requireLeadsWith(t, commentOf(t, "", exitNo), "(not judged)",
				"adds allow of ingress from 0.0.0.0/0 on 8080\n", "removes allow of ingress from 192.0.2.0/24 on 8080\n")
			policySays(t, "ci base head", exitOK, "1 change not judged")
			policySays(t, gateOnOpens+" --exclude "+c.file, exitOK)

			write(t, "head/"+c.file, "# a comment\n"+with("192.0.2.0/24"))
			require.NotContains(t, commentOf(t, "", exitOK), "Changed rules")
		})
	}
}

func TestTheRulesOfARemovedPolicyThatWasNotReadAreShown(t *testing.T) {
	outdated := strings.Replace(dbPolicy("ingress: ["+ruleFrom("192.0.2.0/24")+"]"), "networking.k8s.io/v1", "extensions/v1beta1", 1)
	inChange(t, shopApp.with(".weir.yaml", "{new-only: true}").with("old.yaml", strings.Replace(outdated, "name: db", "name: old", 1)), nil)
	require.NoError(t, os.Remove("head/old.yaml"))

	requireLeadsWith(t, commentOf(t, "", exitNo), "for pods with app=db (not judged):", "removes allow of ingress from 192.0.2.0/24 on 8080\n")
}

func TestARemoteReleaseMayLeaveOrMoveWithItsRules(t *testing.T) {
	release := releaseWith("extraIngress: [" + ruleFrom("192.0.2.0/24") + "]")
	in := func(namespace string) string {
		return strings.Replace(release, "{name: shop}", "{name: shop, namespace: "+namespace+"}", 1)
	}
	for _, now := range []string{"", in("docs")} {
		inChange(t, guardedDB.with("r.yaml", in("wiki")), tree{"r.yaml": now})
		require.NotContains(t, commentOf(t, "", exitOK), "Changed rules")
	}
}

func TestARuleForAServiceThatWasNotReadStandsAmongTheChangedOnes(t *testing.T) {
	const toCache = "{toServices: [{k8sService: {serviceName: cache}}]}"
	base := guardedDB.with("r.yaml", remoteRelease).with("policy.yaml", webPolicy("egress: [{toCIDR: [10.0.0.0/24]}]"))
	inChange(t, base, tree{"policy.yaml": webPolicy("egress: [{toCIDR: [10.0.0.0/25]}, " + toCache + "]")})
	requireLeadsWith(t, commentOf(t, "", exitNo), "adds allow of egress to 10.0.0.0/25", "adds spec.egress[1].toServices", "cache")
}

func TestARuleHidesNoSwitchOfARemoteChart(t *testing.T) {
	values := func(enabled, cidr string) string {
		return releaseWith("networkPolicy: {enabled: " + enabled + ", ingress: [" + ruleFrom(cidr) + "]}")
	}
	inChange(t, guardedDB.with("r.yaml", values("true", "192.0.2.0/24")), tree{"r.yaml": values("false", "192.0.2.0/25")})
	requireLeadsWith(t, commentOf(t, "", exitFailed), "adds allow of ingress from 192.0.2.0/25", "- values.networkPolicy.enabled: true\n")
}

func TestAChangedFileThatWasNotReadIsListedInsteadOfAnAllClear(t *testing.T) {
	const flux = "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: apps, namespace: flux-system}, " +
		"spec: {path: ./app, sourceRef: {kind: GitRepository, name: flux-system}, postBuild: {substituteFrom: [{kind: Secret, name: settings}]}}}"
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: settings, namespace: flux-system}, stringData: {OFFICE: 'ENC[AES256_GCM,data:VALUE]'}, sops: {}}"
	byVariable := shopApp.with("cluster/apps.yaml", flux).with("app/policy.yaml", dbPolicy("ingress: ["+ruleFrom("${OFFICE}")+"]")).
		with(".weir.yaml", "{new-only: true, unknown-var: [OFFICE]}")

	for name, c := range map[string]struct {
		base       tree
		file, text string
	}{
		"an encrypted variable": {byVariable, "cluster/settings.sops.yaml", secret},
		"a variable of Ansible": {shopApp.with("roles/db/templates/policy.yaml.j2", openDB), "roles/db/defaults/main.yml", "office_range: VALUE"},
		"the values of Fleet":   {shopChart, "chart/fleet.yaml", "helm: {values: {client: VALUE}}"},
		"a file of variables":   {shopApp, ".env", "OFFICE=VALUE"},
		"a workflow":            {shopChart, ".github/workflows/deploy.yml", "run: helm upgrade --set client=VALUE"},
		"beside plain files":    {tree{"a.yaml": webAndDB + openDB}, "deploy.sh", "OFFICE=VALUE"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base.with(c.file, c.text), tree{c.file: strings.Replace(c.text, "VALUE", "other", 1)})

			comment := commentOf(t, "--new-only", exitOK)
			require.Contains(t, comment, "| no rule that was read has changed; 1 changed file not read |")
			require.Contains(t, comment, "<summary>1 changed file not read</summary>\n\n    head/"+c.file+"\n")
			require.NotContains(t, policySays(t, "diff base head", exitOK, "changed, but not read: head/"+c.file), "nothing differs")
			policySays(t, "ci base head --new-only -o json", exitOK, `"unreadFiles"`)
			policySays(t, "ci head head --new-only", exitOK, "nothing differs")
		})
	}
}

func TestATemplateThatDoesNotRenderShowsItsChangedLines(t *testing.T) {
	const lookup = `lookup "v1" "Secret" "a" "b"`
	for name, c := range map[string]struct {
		base tree
		file string
		code int
	}{
		"in a chart": {shopChart, policyTemplate, exitNo},
		"of Jinja":   {shopApp, "policy.yaml.j2", exitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base.with(c.file, withBranch(lookup)), tree{c.file: strings.Replace(withBranch(lookup), "- {}", "- ports: [{port: 22}]", 1)})
			comment := commentOf(t, "--new-only", c.code)
			requireLeadsWith(t, comment, "head/"+c.file, "-   - {}\n", "+   - ports: [{port: 22}]\n")
			require.NotContains(t, comment, "assumed")
		})
	}
}

func TestTheLinesOfAPolicyComeBeforeThoseOfAHelper(t *testing.T) {
	const helpers = "chart/templates/_helpers.tpl"
	including := func(missing string) string {
		return `{{ define "enabled" }}` + strings.Repeat("\n"+`{{ include "`+missing+`" . }}`, 5) + "\n{{ end }}"
	}
	onPort := func(port string) string { return dbPolicy("ingress:\n  - ports: [{port: " + port + "}]") }
	base := shopChart.with(helpers, including("old")).with(policyTemplate, onPort("80")).
		with("chart/templates/other.yaml", `{{- if include "enabled" . }}`+"\n"+strings.Replace(onPort("80"), "name: db", "name: other", 1)+"{{- end }}")
	inChange(t, base, tree{helpers: including("new"), policyTemplate: onPort("22")})

	comment := commentOf(t, "--new-only --partial-charts", exitNo)
	requireLeadsWith(t, comment, "+   - ports: [{port: 22}]\n")
	require.Contains(t, comment, `+ {{ include "new" . }}`)
}

func TestAGateThatCannotRunStillShowsTheChangedRules(t *testing.T) {
	const says = "adds allow of ingress from 0.0.0.0/0 on 8080\n"
	base := shopApp.with("app/kustomization.yaml", "resources: [policy.yaml, missing.yaml]")
	inChange(t, base, tree{"app/policy.yaml": dbPolicy("ingress: [" + ruleFrom("0.0.0.0/0") + "]")})

	requireLeadsWith(t, commentOf(t, "", exitFailed), "for pods with app=db:", says, "removes allow of ingress from app=web")
	policySays(t, "diff base head", exitFailed, says)
}

func TestTheCommentNamesTheEnvironmentsAndKeepsTheirNamesText(t *testing.T) {
	const other = "a|`<img>"
	overlay := "resources: [../app]\n"
	base := shopApp.with(".weir.yaml", "{root: [prod], new-only: true}").with("prod/kustomization.yaml", overlay).with(other+"/kustomization.yaml", overlay)
	patch := `patches: [{target: {kind: NetworkPolicy}, patch: '[{"op": "add", "path": "/spec/ingress/-", "value": {"ports": [{"port": 22}]}}]'}]`
	inChange(t, base, tree{other + "/kustomization.yaml": overlay + patch})

	comment := commentOf(t, "", exitNo)
	requireLeadsWith(t, comment, "(in "+other+"):", "adds allow of ingress from all on 22/TCP")
	require.Contains(t, comment, "| no verdict differs in `prod`; see the step others for `a/'<img>` |")
	for line := range strings.Lines(comment) {
		if strings.Contains(line, other) {
			require.True(t, strings.HasPrefix(line, "    "), line)
		}
	}
}

func TestTheCommentPutsNewAndMadeUpPodsIntoWords(t *testing.T) {
	const fromOps = "ingress: [{from: [{namespaceSelector: {matchLabels: {team: ops}}, podSelector: {matchLabels: {app: probe}}}]}]"
	base := tree{".weir.yaml": "{new-only: true, skip-remote: true}", "a.yaml": remoteRelease + appNamed("db"), "policy.yaml": dbPolicy(ingressFromWeb)}
	inChange(t, base, tree{"policy.yaml": dbPolicy(fromOps)})
	require.Contains(t, commentOf(t, "", exitNo), "- `pods with app=probe in namespaces with team=ops` -> `default/db` `all ports`: deny becomes allow")

	inChange(t, tree{"a.yaml": appNamed("db") + dbPolicy(ingressFromWeb)}, tree{"b.yaml": appNamed("web")})
	comment := commentOf(t, "", exitNo)
	require.Contains(t, comment, "`all ports`: allowed (new pod)")
	require.NotContains(t, comment, "no pod becomes")
	policySays(t, gateOnOpens, exitNo, "\nworld -> default/web all ports: no pod becomes allow\n")
}

func TestAReleaseWhoseNamespaceWasNotKnownDoesNotMove(t *testing.T) {
	in := func(namespace string) tree {
		return tree{"r.yaml": strings.Replace(remoteRelease, "{name: shop}", "{name: shop, namespace: "+namespace+"}", 1)}
	}
	inChange(t, guardedDB.with("r.yaml", remoteRelease), in("ops"))
	require.NotContains(t, policySays(t, "ci base head", exitNo, "is new in the namespace ops"), `""`)
}

func TestASubmoduleWithAnotherCommitIsListedAsNotRead(t *testing.T) {
	inRepository(t, "all.yaml", webAndDB+dbPolicy(ingressFromWeb), ".gitmodules", "[submodule \"platform\"]\n\tpath = platform\n")
	commitAll(t)
	require.NoError(t, os.Mkdir("platform", 0o700))
	for _, digit := range []string{"1", "2"} {
		entry := "160000," + strings.Repeat(digit, 40) + ",platform"
		out, err := exec.CommandContext(t.Context(), "git", "update-index", "--add", "--cacheinfo", entry).CombinedOutput()
		require.NoError(t, err, "%s", out)
		commitAll(t)
	}

	policySays(t, "diff HEAD . --skip-remote", exitOK, "nothing differs")
	for _, head := range []string{".", "HEAD"} {
		answer := policySays(t, "diff HEAD^ "+head+" --skip-remote", exitOK, "no rule that was read has changed", "platform")
		require.NotContains(t, answer, "nothing differs")
	}
}
