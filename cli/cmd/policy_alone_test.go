package cmd

import (
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	judgedAlone = "judged alone because"
	onlyUnread  = "no rule that was read has changed; 1 changed file not read"
	gateOnOpens = "ci base head --fail-on-diff opens"
	needsValue  = "{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {key: '{{ required \"give a key\" .Values.key }}'}}"
)

var failingChart = shopChart.with("chart/templates/secret.yaml", needsValue)

// withBranch returns the policy of shopChart, with a further rule that admits everybody under a condition.
func withBranch(condition string) string {
	return dbPolicy(clientRule + "\n{{- if " + condition + " }}\n  - {}\n{{- end }}")
}

func TestAnOpeningInASubchartThatIsSwitchedOffFailsTheGate(t *testing.T) {
	inCopyOf(t, "subchart-off")
	const opening = "world (except 192.0.2.0/24) -> default/reports all ports (IPv4): deny becomes allow"
	policySays(t, "ci base head --junit j.xml --sarif s.json --markdown m.md", exitNo, "rendered with reports.enabled=true", opening)
	for _, report := range []string{"j.xml", "s.json", "m.md"} {
		text, err := os.ReadFile(report)
		require.NoError(t, err)
		require.Contains(t, string(text), "default/reports all ports", report)
	}

	policySays(t, "ci base head --fail-on-diff never", exitOK, opening, "with other values, 2 changes")
	policySays(t, "diff base head -o markdown", exitNo, opening)
	policySays(t, "ci base head --exclude reports/templates", exitOK, "it is excluded")

	var answer struct {
		WithOtherValues []struct {
			Diff struct{ Verdicts []struct{ Risk string } }
		}
	}
	_, out, _ := runWeir(t, "policy", "diff", "base", "head", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(out), &answer))
	require.Equal(t, "opened-from-outside", answer.WithOtherValues[0].Diff.Verdicts[0].Risk)
}

func TestAChartThatIsJudgedAloneIsNeverCleared(t *testing.T) {
	inCopyOf(t, "subchart-off")
	policySays(t, "ci head base", exitOK, "rendered with", "allow becomes deny")
	policySays(t, "ci head base --skip-kind NetworkPolicy", exitNo, judgedAlone, "allow becomes deny")
	policySays(t, "ci base head --skip-kind NetworkPolicy", exitNo, "deny becomes allow")
}

func TestAChangeOfAnOmittedChartOfACollectionIsExplained(t *testing.T) {
	inCopyOf(t, "chart-collection")
	policySays(t, "ci base head", exitOK, "charts/tenant, rendered with", "deny becomes allow")
	policySays(t, gateOnOpens, exitNo, "diff      failed")
	policySays(t, "diff base head", exitNo, "charts/tenant, rendered with")

	// A run for one root leaves the others to their own runs.
	require.NotContains(t, policySays(t, gateOnOpens+" --root charts/a", exitOK, "1 change not compared"), judgedAlone)
}

func TestRandomNamesAreEqualOnBothSides(t *testing.T) {
	inCopyOf(t, "random-name")
	policySays(t, "ci base head --fail-on-diff any", exitOK, onlyUnread)

	job := func(name string) string {
		return "---\napiVersion: batch/v1\nkind: Job\nmetadata:\n  name: j-" + name + "\n  namespace: shop\n" +
			"spec: {template: {metadata: {labels: {db-client: 'true'} } } }\n"
	}
	names := job(`{{ now | date "150405" }}`) + job("{{ uuidv4 }}") + job("{{ randInt 1 999 }}") + job("{{ 40 | randNumeric }}") +
		"{{ range until 2 }}\n" + job("{{ randAlpha 6 | lower }}") + "{{ end }}"
	write(t, "base/templates/more.yaml", names)
	write(t, "head/templates/more.yaml", names)
	policySays(t, "ci base head --fail-on-diff any", exitOK, "9 pods", onlyUnread)

	// Further calls in other templates, or of another form, leave the names as they are.
	for _, file := range []string{"head/templates/a.yaml", "head/templates/z.yaml"} {
		write(t, file, "# {{ randAlpha 6 }} {{ uuidv4 }} {{ randInt 1 999 }}")
	}
	write(t, "head/templates/more.yaml", "# {{ randAlpha 7 }} {{ randAlphaNum 6 }}\n"+names)
	policySays(t, "diff base head", exitOK)
}

func TestAJobWithANewNameOpensNothing(t *testing.T) {
	job := func(name, app string) string {
		return "{apiVersion: batch/v1, kind: Job, metadata: {name: " + name + "}, spec: {template: {metadata: {labels: {app: " + app + "}}}}}"
	}
	inChange(t, tree{"a.yaml": appNamed("db") + dbPolicy(ingressFromWeb), "job.yaml": job("v1", "web")}, tree{"job.yaml": job("v2", "web")})
	policySays(t, gateOnOpens, exitOK, "2 added or removed")

	write(t, "base/job.yaml", job("v1", "batch"))
	policySays(t, gateOnOpens, exitNo, "no pod becomes allow")
}

func TestABranchWithoutKnownValuesIsJudgedAlone(t *testing.T) {
	helmfile := "releases:\n- chart: ./chart\n  values:\n  - open: true"
	for name, c := range map[string]struct {
		base      tree
		condition string
	}{
		"a capability":          {shopChart, `.Capabilities.APIVersions.Has "a.io/v1"`},
		"a branch for helmfile": {shopChart.with("helmfile.yaml", helmfile), ".Values.open"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, tree{"chart/templates/policy.yaml": withBranch(c.condition)})
			for _, line := range []string{gateOnOpens, gateOnOpens + " --new-only", "diff base head"} {
				policySays(t, line, exitNo, "assumed: "+c.condition+" is true", "world -> default/db~ all ports: deny becomes allow")
			}
			policySays(t, gateOnOpens+" --new-only --exclude chart/templates/policy.yaml", exitOK)

			write(t, "head/chart/templates/policy.yaml", "# db\n"+dbPolicy(clientRule))
			policySays(t, "ci base head --fail-on-diff any", exitOK, "nothing differs")
		})
	}
}

func TestAChangeThatTheDeployedRenderingCoversIsNotJudgedAlone(t *testing.T) {
	base := shopChart.with("chart/templates/policy.yaml", withBranch(".Values.unused"))
	inChange(t, base, tree{"chart/templates/policy.yaml": strings.Replace(withBranch(".Values.unused"), "} } }]", "} } }]\n    ports: [{port: 5432}]", 1)})
	require.NotContains(t, policySays(t, gateOnOpens, exitOK, "allow becomes deny"), "alone")

	// Another environment takes the branch.
	inChange(t, shopChart.with("chart/values-dev.yaml", "open: true").with(".weir.yaml", "new-only: true\nignore: [WL401, WL303]"),
		tree{"chart/templates/policy.yaml": withBranch(".Values.open")})
	require.NotContains(t, policySays(t, gateOnOpens, exitNo, "others    failed"), "alone")
}

func TestTheDefaultValuesDoNotClearAChangedCondition(t *testing.T) {
	const file = "chart/templates/policy.yaml"
	always := dbPolicy(clientRule + "\n  - {}")
	for name, c := range map[string]struct{ old, now, says string }{
		"it is removed": {withBranch("not .Values.closed"), always, "deny becomes allow"},
		"it is added":   {always, withBranch("not .Values.closed"), "allow becomes deny"},
		"it is edited":  {withBranch("not .Values.closed"), withBranch("not .Values.shut"), "shut=true"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, shopChart.with(file, c.old), tree{file: c.now})
			policySays(t, "ci base head --fail-on-diff any --new-only", exitNo, "rendered with closed=true", c.says)
			policySays(t, gateOnOpens+" --new-only --set closed=false", exitOK)
		})
	}
}

func TestANewPolicyOpensWhatAnotherChartDeniesByDefault(t *testing.T) {
	const (
		file    = "chart/templates/policy.yaml"
		denyAll = "{{ if .Values.strict }}\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny}\nspec:\n  podSelector: {}\n{{ end }}"
		opening = "default/web~ -> default/db~ all ports: deny becomes allow"
	)
	collection := func(deny string) tree {
		return tree{
			".weir.yaml":                "{root: [guard], new-only: true}",
			"guard/Chart.yaml":          strings.Replace(chartFile, "shop", "guard", 1),
			"guard/templates/pods.yaml": appNamed("api"),
			"guard/templates/deny.yaml": deny,
		}
	}
	withShop := func(deny, policy string) tree {
		all := collection(deny)
		maps.Copy(all, shopChart.with(file, policy))
		return all
	}
	inNamespace := func(policy, namespace string) string {
		return strings.Replace(policy, "{name: ", "{namespace: "+namespace+", name: ", 1)
	}

	onlyPolicy := shopChart.with("chart/templates/pods.yaml", "") // new pods are an opening by themselves
	for name, c := range map[string]struct{ base, edited tree }{
		"a new chart":  {collection(denyAll), onlyPolicy},
		"a new policy": {withShop(denyAll, ""), shopChart},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, c.edited)
			policySays(t, gateOnOpens, exitNo, "assumed: guard/templates/deny.yaml isolates the ingress of these pods", opening)
		})
	}

	policy := shopChart[file]
	for name, c := range map[string]struct{ base, edited tree }{
		"no default deny":        {collection(""), onlyPolicy},
		"one for egress":         {collection(strings.Replace(denyAll, "{}", "{}\n  policyTypes: [Egress]", 1)), onlyPolicy},
		"one in another place":   {withShop(inNamespace(denyAll, "a"), ""), tree{file: inNamespace(policy, "b")}},
		"a policy without rules": {withShop(denyAll, ""), tree{file: dbPolicy("ingress: []")}},
		"a renamed policy":       {withShop(denyAll, policy), tree{file: strings.Replace(policy, "{name: db}", "{name: data}", 1)}},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, c.edited)
			require.NotContains(t, policySays(t, gateOnOpens, exitOK), judgedAlone)
		})
	}
}

func TestAPolicyThatBecomesAHookIsNotJudged(t *testing.T) {
	const file = "chart/templates/policy.yaml"
	annotated := func(annotations string) string {
		return strings.Replace(shopChart[file], "{name: db}", "{name: db, annotations: {"+annotations+"} }", 1)
	}
	hook := annotated("helm.sh/hook: test")

	inChange(t, shopChart, tree{file: hook})
	policySays(t, gateOnOpens, exitNo, "not judged: NetworkPolicy db changes its helm.sh/hook")
	policySays(t, "ci head base --fail-on-diff opens", exitNo, "not judged: NetworkPolicy db changes its helm.sh/hook")

	inChange(t, shopChart.with(file, hook), tree{file: annotated("helm.sh/hook: test, team: a")})
	policySays(t, gateOnOpens, exitOK)
}

func TestAHarmlessChangeOfAFailingChartPasses(t *testing.T) {
	for name, edited := range map[string]tree{
		"a README":       {"chart/README.md": "A shop."},
		"its version":    {"chart/Chart.yaml": strings.Replace(chartFile, "1.0.0", "1.0.1", 1)},
		"another value":  {"chart/values.yaml": "client: web\nimage: v2"},
		"another kind":   {"chart/templates/secret.yaml": "\n" + strings.Replace(needsValue, "give a key", "set key", 1)},
		"a free label":   {"chart/templates/pods.yaml": strings.Replace(shopChart["chart/templates/pods.yaml"], "{app: web}", "{app: web, team: a}", 1)},
		"a test of Helm": {"chart/tests/policy_test.yaml": "tests:\n- set: {networkPolicy.enabled: true}\n  asserts: [{isKind: {of: NetworkPolicy}}]"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, failingChart, edited)
			policySays(t, "ci base head --fail-on-diff any", exitOK, "give a key", onlyUnread)
			policySays(t, "ci base head --fail-on-diff any --new-only", exitOK, onlyUnread)
			policySays(t, "diff base head", exitOK, onlyUnread)
		})
	}
}

func TestAChangeOfAFailingChartIsExplainedOrNamed(t *testing.T) {
	const release = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: " +
		"{repoURL: 'https://git.example/a', path: chart, helm: {values: 'client: web'}}}}"
	const withNetwork = "\n---\nkind: Pod\nmetadata:\n  name: a\n  annotations:\n    k8s.v1.cni.cncf.io/networks: |\n      [{\"name\": \"lan\"}]\n"
	const batchAdmitted = "default/batch -> default/db all ports: deny becomes allow"
	pods := shopChart["chart/templates/pods.yaml"]

	for name, c := range map[string]struct {
		base, edited tree
		says         string
	}{
		"its defaults":         {failingChart, tree{"chart/values.yaml": "client: batch"}, batchAdmitted},
		"a file of values":     {failingChart, tree{"chart/values-prod.yaml": "client: batch"}, batchAdmitted},
		"values of a release":  {failingChart.with("app.yaml", release), tree{"app.yaml": strings.Replace(release, "web", "batch", 1)}, "default/batch~ -> default/db~ all ports: deny becomes allow"},
		"values as a template": {failingChart, tree{"chart/values.yaml.gotmpl": "{{ if .a }}\nclient: {{ .Values.name }}\n{{ end }}"}, "default/unset-name~ -> default/db~"},
		"a new release":        {failingChart, tree{"app.yaml": release}, "becomes isolated"},
		"a new chart":          {tree{"a.yaml": appNamed("api")}, failingChart, "no pod becomes allow"},
		"a selected label":     {failingChart, tree{"chart/templates/pods.yaml": strings.Replace(pods, "{app: batch}", "{app: db}", 1)}, "default/batch ingress becomes isolated"},
		"a further network":    {failingChart, tree{"chart/templates/pods.yaml": pods + withNetwork}, "what policies select: k8s.v1.cni.cncf.io/networks"},
		"a refused policy":     {failingChart, tree{"chart/templates/policy.yaml": dbPolicy("ingress: [{form: []}]")}, "+     - form: []"},
		"a file without type":  {failingChart.with("chart/templates/policy", ""), tree{"chart/templates/policy": webPolicy("ingress: [{}]")}, "becomes isolated"},
		"a value to pass on":   {failingChart, tree{"chart/values.yaml": "{client: web, networkPolicy: false}"}, "a remote chart or an operator may make policies"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, c.edited)
			policySays(t, "ci base head --fail-on-diff any", exitNo, c.says)
			policySays(t, "ci base head --new-only", exitOK, c.says)
		})
	}
}

func TestAChartMayMove(t *testing.T) {
	for _, base := range []tree{shopChart, failingChart} {
		inChange(t, base.with("chart/templates/policy.yaml", withBranch(".Values.open")), nil)
		require.NoError(t, os.Rename("head/chart", "head/shop"))
		policySays(t, gateOnOpens, exitOK)

		write(t, "head/shop/templates/policy.yaml", strings.Replace(withBranch(".Values.open"), "{}", "ports: [{port: 22}]", 1))
		policySays(t, gateOnOpens, exitOK, "head/shop, rendered with open=true", "except 22/TCP: allow becomes deny")
	}
}

func TestASubchartIsNamedByItsFolder(t *testing.T) {
	const file = "chart/charts/db-1.0/templates/policy.yaml"
	base := tree{"chart/Chart.yaml": chartFile, "chart/charts/db-1.0/Chart.yaml": strings.Replace(chartFile, "shop", "db", 1), file: dbPolicy(clientRule)}
	inChange(t, base.with("chart/values.yaml", "db: {client: web}"), tree{file: withBranch(".Values.open")})
	policySays(t, gateOnOpens, exitNo, file, "rendered with db.open=true")
}

func TestAPolicyOfCalicoInAFailingChartIsRendered(t *testing.T) {
	policy := func(port string) tree {
		return tree{"chart/templates/policy.yaml": "apiVersion: projectcalico.org/v3\nkind: NetworkPolicy\nmetadata: {name: db}\nspec:\n" +
			"  selector: app == 'db'\n  ingress:\n  - action: Allow\n    protocol: TCP\n    source:\n      selector: app == '{{ .Values.client }}'\n" +
			"    destination:\n      ports:\n      - " + port + "\n"}
	}
	base := failingChart.with("chart/templates/policy.yaml", policy("5432")["chart/templates/policy.yaml"])
	inChange(t, base, policy("22"))
	policySays(t, gateOnOpens, exitNo, "-> default/db 22/TCP: deny becomes allow")
	policySays(t, gateOnOpens+" --skip-kind NetworkPolicy", exitOK, "its kind is skipped")

	inChange(t, base, policy("{{ .Values.admin.port }}"))
	policySays(t, gateOnOpens, exitNo, "rendered with admin.port=", "/TCP: deny becomes allow")
}

func TestAnUnchangedRuleHidesNoOpening(t *testing.T) {
	policy := func(port string) string {
		return dbPolicy("ingress:\n  - {}\n  - ports: [{port: " + port + "}]")
	}
	inChange(t, failingChart.with("chart/templates/policy.yaml", policy("80")), tree{"chart/templates/policy.yaml": policy("22")})
	policySays(t, gateOnOpens, exitNo, "assumed: the unchanged rules do not apply", "world -> default/db 22/TCP: deny becomes allow")
}

func TestAFailingChartStaysAnErrorWhereJudgingItAloneIsNoAnswer(t *testing.T) {
	inChange(t, shopChart, failingChart)
	policySays(t, "ci base head", exitFailed, "give a key")
	policySays(t, "ci base head --new-only", exitFailed, "give a key")

	const test = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: api, to: api, port: 1, verdict: allow}]}"
	inChange(t, failingChart.with("a.yaml", appNamed("api")).with("a_test.yaml", test), nil)
	policySays(t, "ci base head", exitFailed, "give a key")

	inChange(t, failingChart.with("a.yaml", appNamed("api")), tree{"a.yaml": strings.Replace(appNamed("api"), "app: api", "app: web", 1)})
	policySays(t, gateOnOpens, exitNo, "the policies of this chart, which fails to render")
}

func TestTableAndLintRenderAChartAlone(t *testing.T) {
	switchedOff := "{{ if .Values.networkPolicy.enabled }}\n" + dbPolicy(clientRule+"\n  - {}") + "{{ end }}"
	inChange(t, failingChart.with("chart/templates/policy.yaml", switchedOff), nil)

	policySays(t, "table head/chart --alone --port 80", exitOK, "assumed: .Values.networkPolicy.enabled is true", "default/db~")
	policySays(t, "lint head/chart --alone", exitNo, "policy.yaml:3", "WL401")
	policySays(t, "lint head/chart", exitNo, "WL005")
}
