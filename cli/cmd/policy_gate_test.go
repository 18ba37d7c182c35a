package cmd

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// tree holds texts by the names of their files.
type tree map[string]string

func (f tree) with(name, text string) tree {
	out := maps.Clone(f)
	out[name] = text
	return out
}

// inChange changes into a folder with base, and with head, in which some files are edited.
func inChange(t *testing.T, base, edited tree) {
	t.Chdir(t.TempDir())
	for name, text := range base {
		write(t, "base/"+name, text)
		write(t, "head/"+name, text)
	}
	for name, text := range edited {
		write(t, "head/"+name, text)
	}
}

func releaseWith(values string) string {
	return strings.Replace(remoteRelease, "spec: {", "spec: {values: {"+values+"}, ", 1)
}

const chartFile = "{apiVersion: v2, name: shop, version: 1.0.0}"

var (
	openDB     = dbPolicy("ingress: [{}]")
	shopApp    = tree{"app/kustomization.yaml": "resources: [pods.yaml, policy.yaml]", "app/pods.yaml": webAndDB + appNamed("batch"), "app/policy.yaml": dbPolicy(ingressFromWeb)}
	clientRule = "ingress:\n  - from: [{podSelector: {matchLabels: {app: {{ .Values.client }} } } }]"
	shopChart  = tree{"chart/Chart.yaml": chartFile, "chart/values.yaml": "client: web", "chart/templates/pods.yaml": shopApp["app/pods.yaml"], "chart/templates/policy.yaml": dbPolicy(clientRule)}
)

func TestAChangeThatWasNotReadStopsTheGateOnlyIfItMayChangeAPolicy(t *testing.T) {
	argo := func(values string) string {
		return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {chart: a, helm: {values: '" + values + "'}}}}"
	}
	const claim = "{apiVersion: example.com/v1, kind: App, metadata: {name: a}, spec: "
	template := "kind: Deployment\nimage: v1\n{{ if networkPolicy.on }}\n---\n" + openDB + "{{ end }}"
	const list = "objects:\n- kind: NetworkPolicy\n{{ if .a }}\n  port: 80\n{{ end }}\n- kind: Job\n  image: v1\n"
	umbrella := shopChart.with("chart/Chart.yaml", "{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: redis, version: 1.0.0, repository: 'oci://example.com'}]}")
	for name, c := range map[string]struct {
		base                          tree
		file, opening, harmless, says string
	}{
		"values for production":        {shopChart.with("chart/values-prod.yaml", "client: web"), "chart/values-prod.yaml", "client: batch", "{client: web, image: v2}", "--values"},
		"values elsewhere":             {shopChart, "envs/prod.yaml", "client: batch", "image: v2", "changes client"},
		"a hidden folder":              {shopApp, ".k8s/policy.yaml", openDB, appNamed("web"), "--root"},
		"hidden beside plain files":    {tree{"a.yaml": webAndDB}, ".k8s/policy.yaml", openDB, appNamed("web"), "--root"},
		"a policy in a release":        {shopApp.with("r.yaml", remoteRelease), "r.yaml", releaseWith("extra: [{kind: NetworkPolicy, spec: {ingress: [{}]}}]"), releaseWith("replicas: 2"), "HelmRelease shop is remote"},
		"a switch of a release":        {shopApp.with("r.yaml", releaseWith("networkPolicy: {enabled: true}")), "r.yaml", releaseWith("networkPolicy: {enabled: false}"), releaseWith("tag: 2, networkPolicy: {enabled: true}"), "networkPolicy.enabled"},
		"values of an Application":     {shopApp.with("r.yaml", argo("")), "r.yaml", argo("networkPolicy: false"), argo("tag: 2"), "Application a is remote"},
		"settings of an operator":      {shopApp, "r.yaml", claim + "{networkPolicies: {enabled: false}}}", claim + "{size: 2}}", "its operator"},
		"a template for another tool":  {shopApp.with("a.j2", template), "a.j2", strings.Replace(template, "networkPolicy.on", "networkPolicy.off", 1), strings.Replace(template, "v1", "v2", 1), "defines policies"},
		"a policy in a templated list": {shopApp.with("a.yaml.gotmpl", list), "a.yaml.gotmpl", strings.Replace(list, "80", "22", 1), strings.Replace(list, "v1", "v2", 1), "defines policies"},
		"an empty list":                {shopApp.with("r.yaml", remoteRelease), "r.yaml", releaseWith("networkPolicy: {from: []}"), releaseWith("args: []"), "networkPolicy.from"},
		"values of a dependency":       {umbrella, "chart/values.yaml", "{client: web, redis: {networkPolicy: false}}", "{client: web, redis: {tag: 2}}", "chart redis is remote"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, tree{c.file: c.opening})
			for _, command := range []string{"ci", "ci --new-only", "diff"} {
				policySays(t, command+" base head --skip-remote", exitFailed, c.says)
			}
			policySays(t, "ci base head --skip-remote --new-only --exclude "+c.file, exitOK)
			write(t, "head/"+c.file, c.harmless)
			policySays(t, "ci base head --skip-remote --fail-on-diff any", exitOK)
		})
	}
}

func TestAPassingGateNamesWhatItCouldNotSee(t *testing.T) {
	inChange(t, tree{"r.yaml": remoteRelease}, tree{"r.yaml": releaseWith("tag: 2")})
	out := policySays(t, "ci base head --skip-remote --new-only", exitOK, "HelmRelease shop has changed", "1 change not compared", "no policy was read")
	require.NotContains(t, out, "nothing differs")
}

func TestAChangeAtOneEndCountsWhereAPodIsMadeUp(t *testing.T) {
	const head = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: "
	base := tree{"a.yaml": remoteRelease + appNamed("db") + head + "deny}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}\n---\n" +
		head + "gateway}, spec: {podSelector: {matchLabels: {app: gateway}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: db}}}]}]}}"}
	fromPublic := dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {exposure: public}}}], ports: [{port: 5432}]}]")
	inChange(t, base, tree{"b.yaml": fromPublic})
	policySays(t, "ci base head --skip-remote --fail-on-diff opens", exitNo, "1 uncertain", "adds allow of ingress from exposure=public")
	policySays(t, "ci head base --skip-remote --fail-on-diff opens", exitOK, "can only deny more")
	policySays(t, "diff base head --skip-remote --port 80", exitOK)
	policySays(t, "explain -f head gateway db 5432", exitNo, "uncertain")
	require.NotContains(t, policySays(t, "explain -f head gateway db 80", exitNo), "uncertain")
	require.Regexp(t, `gateway~ +\? +I\n`, onTerminal(t, 200, "table head --to db --port 5432 --port 80"))

	base = base.with("b.yaml", strings.Replace(fromPublic, "app: db", "tier: data", 1))
	inChange(t, base, tree{"a.yaml": strings.Replace(base["a.yaml"], "labels: {app: db}", "labels: {app: db, tier: data}", 1)})
	policySays(t, "ci base head --skip-remote --fail-on-diff opens", exitNo, "default/db now has the labels for this rule")
}

func TestNewOnlyFailsOnlyOnWhatTheChangeAdds(t *testing.T) {
	redundant := dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {app: web}}}, {podSelector: {}}]}]")
	const failing = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 1, verdict: deny}]}"
	inChange(t, shopApp.with("app/policy.yaml", redundant).with("t.yaml", failing), tree{"crd.j2": "kind: CustomResourceDefinition\nnames:\n  kind: NetworkPolicy", "README.md": "A shop.", "README.md.gotmpl": "Set networkPolicy.enabled.", "app/policy.yaml": "# moved\n\n" + redundant})
	policySays(t, "ci base head", exitNo, "WL303", "test      failed")
	require.NotContains(t, policySays(t, "ci base head --new-only", exitOK, "0 findings, 0 notes\n"), "WL303")
	policySays(t, "ci base head --new-only -o json", exitOK, `"old": 1`)
	write(t, "head/app/policy.yaml", redundant+strings.ReplaceAll(redundant, "db", "batch"))
	policySays(t, "ci base head --new-only", exitNo, "1 finding,")
	policySays(t, "ci base head --new-only --ignore WL303", exitOK)
	write(t, "head/t.yaml", strings.Replace(failing, "web", "batch", 1))
	policySays(t, "ci base head --new-only --ignore WL303", exitNo, "test      failed")
}

func TestAProgramThatDefinesPoliciesStopsTheGateButItsUnitTestDoesNot(t *testing.T) {
	const program = `policy = {kind = "NetworkPolicy", spec.podSelector = {}}`
	inChange(t, shopApp, tree{"kcl/main.k": program})
	policySays(t, "ci base head --new-only", exitFailed, "kcl/main.k")
	inChange(t, shopApp, tree{"kcl/main_test.k": program})
	policySays(t, "ci base head --new-only", exitOK)
}

func TestARepairPassesButNoEditOfAPolicyThatStaysWrong(t *testing.T) {
	wrong := dbPolicy("ingress: [{from: [{podSelector: {}}], port: [{port: 5432}]}]")
	for _, base := range []tree{shopApp, {"app/pods.yaml": webAndDB}} {
		inChange(t, base.with("app/policy.yaml", wrong), tree{"app/policy.yaml": strings.Replace(wrong, "port:", "ports:", 1)})
		policySays(t, "ci base head --new-only", exitOK, "becomes isolated")
		policySays(t, "ci head base --new-only", exitNo, "validate  failed")
		write(t, "head/app/policy.yaml", "\n"+wrong)
		policySays(t, "ci base head --new-only", exitOK, "1 not read")
		write(t, "head/app/policy.yaml", strings.Replace(wrong, "5432", "22", 1))
		policySays(t, "ci base head --new-only", exitFailed, "policy.yaml: not read")
	}
	inChange(t, shopApp.with("app/kustomization.yaml", "resources: [missing.yaml, policy.yaml]"), nil)
	write(t, "head/app/pods.yaml", webAndDB)
	policySays(t, "ci base head --new-only", exitOK, onlyUnread+"; no policy was read")
	write(t, "head/app/policy.yaml", openDB)
	policySays(t, "ci base head --new-only", exitFailed, "policy.yaml: not read")
}

func TestOnlyCommentsAreNoNewSide(t *testing.T) {
	inChange(t, tree{"a.yaml": webAndDB + openDB}, tree{"a.yaml": "---\n# Source: nothing\n"})
	for _, command := range []string{"diff", "ci", "ci --new-only"} {
		policySays(t, command+" base head/a.yaml", exitFailed, "is empty")
		policySays(t, command+" base head", exitFailed, "holds no objects")
		out, code := pipeInto(t, "head/a.yaml", "policy "+command+" base -")
		require.Equal(t, exitFailed, code, out)
	}
}

func TestAfterInitNoCommandNeedsAFlag(t *testing.T) {
	inChange(t, shopApp.with("dev/kustomization.yaml", "resources: [../app]").with("prod/kustomization.yaml", "resources: [../app, more.yaml]").
		with("prod/more.yaml", remoteRelease+webPolicy("ingress: [{fromEntities: [ingress]}, {fromCIDR: ['${LAN}']}]")), nil)
	t.Chdir("head")
	policySays(t, "validate .", exitFailed, "weir policy init")
	out, err := exec.Command("sh", "-c", "git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a").CombinedOutput()
	require.NoError(t, err, "%s", out)
	policySays(t, "init", exitOK, "root:\n- prod", "skip-remote: true", "new-only: true", "- LAN", "- WL116", "not chosen: --root dev")
	write(t, "app/pods.yaml", webAndDB)
	for _, command := range []string{"validate .", "lint .", "table", "explain web db 80", "diff . .", "ci HEAD .", "ci HEAD HEAD"} {
		policySays(t, command, exitOK)
	}
	policySays(t, "validate . --root dev", exitOK, "1 policy")
	policySays(t, "init", exitFailed, "--force")
	write(t, "dev/policy.yaml", openDB)
	policySays(t, "diff HEAD .", exitFailed, "--exclude dev/policy.yaml")
	policySays(t, "ci HEAD .", exitOK, "do not deploy it", "1 change not compared", "adds allow of ingress from any peer on all ports")
	write(t, "dev/kustomization.yaml", "{resources: [../app], patches: [{path: policy.yaml}]}")
	policySays(t, "ci HEAD .", exitNo, "WL401", "(in dev)")
}

func TestInitChoosesTheValuesForProduction(t *testing.T) {
	inChange(t, shopChart.with("chart/values-prod.yaml", "client: web"), tree{"chart/values-prod.yaml": "client: batch"})
	policySays(t, "table head", exitOK, "choose a file with --values")
	policySays(t, "init base", exitOK, "values:\n- chart/values-prod.yaml")
	policySays(t, "init head --values head/chart/values-prod.yaml", exitOK)
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "default/batch -> default/db")
}

func TestAPolicyForAnotherDestinationDoesNotChangeUnseen(t *testing.T) {
	const app = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: X}, spec: {destination: {name: X}, source: {repoURL: 'https://git.example/a', path: X}}}\n---\n"
	inChange(t, shopApp.with("east/p.yaml", dbPolicy(ingressFromWeb)).with(".weir.yaml", "destination: app").
		with("argo/a.yaml", strings.ReplaceAll(app, "X", "app")+strings.ReplaceAll(app, "X", "east")), tree{"east/p.yaml": openDB})
	policySays(t, "diff base head", exitFailed, "of the cluster east has changed")
	policySays(t, "ci base head", exitNo, "WL401", "(in cluster east)", "deny becomes allow")
	policySays(t, "ci base head --destination app", exitOK, "1 change not compared")
}

func TestInitPrefersPoliciesToADeployerThatLeadsNowhere(t *testing.T) {
	inChange(t, shopApp, tree{"example/kustomization.yaml": "resources: [missing.yaml]",
		"argo/a.yaml": "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {repoURL: 'https://git.example/a', path: example}}}"})
	policySays(t, "init head", exitOK, "root:\n- app\n")
}

func TestInitTurnsOnThePoliciesOfAChart(t *testing.T) {
	inChange(t, shopChart, tree{"chart/values.yaml": "networkPolicy: {enabled: false}", "chart/templates/policy.yaml": "{{ if .Values.networkPolicy.enabled }}\n" + openDB + "{{ end }}"})
	policySays(t, "init head", exitOK, "- networkPolicy.enabled=true", "1 policy")
}

func TestAChangeCannotWeakenItsOwnGate(t *testing.T) {
	const strict = "fail-on-diff: opens\n"
	for _, weaker := range []string{"", "fail-on-diff: never", strict + "exclude: [policy.yaml]", strict + "ignore: [WL401]", strict + "set: [a=b]"} {
		inChange(t, shopApp.with(".weir.yaml", strict), tree{".weir.yaml": weaker})
		policySays(t, "ci base head", exitOK, "1 change of .weir.yaml")
		write(t, "head/app/policy.yaml", dbPolicy("ingress: [{from: [{podSelector: {}}]}]"))
		policySays(t, "ci base head", exitNo, "settings  failed")
	}
	require.NoError(t, os.Remove("head/.weir.yaml"))
	policySays(t, "ci base head", exitNo, "settings  failed")
	policySays(t, "ci base head --accept-settings", exitOK)
	policySays(t, "ci head base", exitOK, "settings  passed")
}
