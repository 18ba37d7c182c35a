package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const gateWithRender = gateOnOpens + " --run-render"

var (
	// scripted keeps its input in files that Weir would not look at.
	scripted = tree{
		".weir.yaml": "render: sh print.sh",
		"print.sh":   `sed "s/CLIENT/$(cat client)/" objects.in`,
		"client":     "web",
		"objects.in": shopApp["app/pods.yaml"] + dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {app: CLIENT}}}]}]"),
	}
	withHelmfile = shopChart.
			with("helmfile.yaml.gotmpl", "environments: {default: {values: [envs/default.yaml]}}\n---\nreleases: [{chart: ./chart, values: [db.yaml.gotmpl]}]").
			with("db.yaml.gotmpl", "client: {{ .Values.caller }}").
			with("envs/default.yaml", "caller: web")
)

func TestTheOutputOfRenderIsJudged(t *testing.T) {
	inChange(t, scripted, tree{"client": "batch"})
	policySays(t, gateWithRender, exitNo, "default/batch -> default/db all ports: deny becomes allow")
	policySays(t, "diff base head --run-render", exitNo, "deny becomes allow")
	policySays(t, "explain -f head batch db 80 --run-render", exitOK)
	policySays(t, "explain -f base batch db 80 --run-render", exitNo)
	policySays(t, "ci head head --run-render", exitOK, "nothing differs")
	policySays(t, gateWithRender+" --exclude .*", exitFailed, "narrow the pattern")
	policySays(t, gateWithRender+" --set a=b", exitFailed, "do not reach the command")
}

func TestRenderRunsNothingWithoutItsFlag(t *testing.T) {
	inChange(t, scripted.with("print.sh", "touch ../ran"), nil)
	for _, line := range []string{"ci base head", "ci base head --new-only", "diff base head", "validate head", "lint head", "table head", "test head"} {
		policySays(t, line, exitFailed, "--run-render")
	}
	require.NoFileExists(t, "ran")
}

func TestAChangeCannotChooseTheCommandOfRender(t *testing.T) {
	const own = "render: touch $PWD/ran"
	for name, settings := range map[string]string{"replaced": own, "removed": "new-only: true"} {
		t.Run(name, func(t *testing.T) {
			inChange(t, scripted, tree{".weir.yaml": settings, "client": "batch"})
			policySays(t, gateWithRender+" --accept-settings", exitNo, "deny becomes allow", "render changes")
			require.NoFileExists(t, "head/ran")
		})
	}

	t.Run("added", func(t *testing.T) {
		inChange(t, shopApp, tree{".weir.yaml": own})
		require.NotContains(t, policySays(t, gateWithRender, exitOK, "only after it is merged"), "nothing differs")
		policySays(t, "ci base/app/pods.yaml head --run-render", exitFailed, "render is not run")
		policySays(t, "ci missing head --run-render", exitFailed)
		policySays(t, "ci base base --context a=head --run-render", exitFailed, "render is not run")
		require.NoFileExists(t, "head/ran")
	})

	t.Run("in a new peer", func(t *testing.T) {
		inChange(t, shopApp, tree{".weir.yaml": "{root: [app], peer: {west: west}}", "west/.weir.yaml": own})
		policySays(t, gateWithRender, exitFailed, "render is not run")
		require.NoFileExists(t, "head/west/ran")
	})
}

func TestRenderWithoutAWholeOutputStopsTheGate(t *testing.T) {
	for name, c := range map[string]struct{ script, flags, says string }{
		"nothing":       {"true", "", "no objects"},
		"only comments": {"echo '# none'; echo ---", "", "no objects"},
		"only a Secret": {"echo '{apiVersion: v1, kind: Secret}'", "", "no objects"},
		"no YAML":       {"echo '{'", "", "standard error"},
		"a failure":     {"cat objects.in; echo no such release >&2; exit 3", "", "no such release"},
		"too slow":      {"cat objects.in; sleep 600", " --render-timeout 100ms", "--render-timeout"},
		"too much":      {"yes", "", "32 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, scripted, tree{"print.sh": c.script})
			for _, line := range []string{"ci base head", "ci head base", "ci head head --new-only", "diff base head", "validate head"} {
				policySays(t, line+" --run-render"+c.flags, exitFailed, c.says)
			}
			if name != "a failure" { // see TestARepairOfRenderIsNotJudged
				policySays(t, "ci head base --new-only --run-render"+c.flags, exitFailed, c.says)
			}
		})
	}
}

func TestRenderRunsOnceForEachSideWithoutTheUsersVariables(t *testing.T) {
	t.Setenv("DEPLOY_TOKEN", "made-up")
	inChange(t, scripted.with("print.sh", `echo "run$DEPLOY_TOKEN$(ls -A "$HOME")" >>../log; `+scripted["print.sh"]), nil)
	policySays(t, gateWithRender+" --new-only", exitOK)

	log, err := os.ReadFile("log")
	require.NoError(t, err)
	require.Equal(t, "run\nrun\n", string(log))
}

func TestRenderRunsTheScriptOfARevision(t *testing.T) {
	inChange(t, scripted.with(".weir.yaml", "render: ./print.sh"), nil)
	t.Chdir("head")
	require.NoError(t, os.Chmod("print.sh", 0o700))
	commitAll(t)

	write(t, "client", "batch")
	policySays(t, "diff HEAD . --run-render", exitNo, "deny becomes allow")
}

func TestNamesAndSecretsThatDifferInEachRunAreNoChange(t *testing.T) {
	script := scripted["print.sh"] + `
echo "{apiVersion: v1, kind: Secret, metadata: {name: key-$$}}"
echo ---
echo "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate-$$}, spec: {template: {metadata: {labels: {app: migrate, run: migrate-$$}}}}}"`
	inChange(t, scripted.with("print.sh", script), nil)
	policySays(t, "diff base head --run-render", exitOK, "nothing differs")
	require.NotContains(t, policySays(t, "validate head --run-render", exitOK), "Secret")

	write(t, "head/print.sh", strings.Replace(script, "app: migrate", "app: web", 1))
	policySays(t, gateWithRender, exitNo)
}

func TestAChangeThatRenderDoesNotShowIsNamed(t *testing.T) {
	base := scripted.with("chart/Chart.yaml", chartFile)
	for file, c := range map[string]struct {
		text string
		code int
		says string
	}{
		"envs/other.yaml":             {"caller: batch", exitOK, "changed, but not read: head/envs/other.yaml"},
		"chart/templates/policy.yaml": {openDB, exitNo, "render prints the same policies"},
		"by-hand/policy.yaml":         {openDB, exitFailed, "--root"},
		"net.tf":                      {`resource "kubernetes_network_policy" "db" {}`, exitNo, "Terraform is not run"},
	} {
		inChange(t, base, tree{file: c.text})
		require.NotContains(t, policySays(t, gateWithRender, c.code, c.says), "nothing differs")
	}
}

func TestRenderMayAskGitAboutARevision(t *testing.T) {
	const script = `cd "$(git rev-parse --show-toplevel)"; sed "s/CLIENT/$(git show HEAD:client)/" "$(git ls-files '*.in')"`
	inChange(t, scripted.with("print.sh", script), nil)
	t.Chdir("head")
	commitAll(t)
	write(t, "client", "batch")
	commitAll(t)

	policySays(t, "diff HEAD . --run-render", exitOK, "nothing differs")
	policySays(t, "diff HEAD^ . --run-render", exitNo, "default/batch -> default/db all ports: deny becomes allow")
}

func TestARepairOfRenderIsNotJudged(t *testing.T) {
	inChange(t, scripted.with("print.sh", "exit 3"), scripted)
	policySays(t, "ci base head --new-only --run-render", exitOK, "the objects of BASE are not known", "exit status 3")
	policySays(t, gateWithRender+" --new-only", exitNo, "1 change not judged")

	write(t, "base/.weir.yaml", "render: exit 3")
	policySays(t, gateWithRender+" --new-only", exitFailed, `this was the command of BASE, "exit 3"`)
}

func TestRenderKeepsTheNamespacesOfReleasesApart(t *testing.T) {
	const toFolders = `release() { mkdir -p "$RENDER_DIR/$1"; cp $2 "$RENDER_DIR/$1"; }; . ./releases`
	const toOutput = `release() { cat $2; }; . ./releases`
	base := tree{".weir.yaml": "render: sh print.sh", "pods": webAndDB, "policy": dbPolicy(ingressFromWeb),
		"releases": "release shop pods; release ops policy; release shop policy"}
	removed := tree{"releases": "release shop pods; release ops policy"}

	inChange(t, base.with("print.sh", toFolders), removed)
	policySays(t, gateWithRender, exitNo, "world -> shop/db all ports: deny becomes allow")

	inChange(t, base.with("print.sh", toOutput), removed)
	policySays(t, gateWithRender, exitNo, "not judged", "$RENDER_DIR/NAMESPACE")

	inChange(t, scripted.with("helmfile.yaml", "releases: [{namespace: shop}]"), tree{"helmfile.yaml": "releases: [{namespace: ops}]"})
	policySays(t, gateWithRender, exitNo, "not judged", "--output-dir-template")

	inChange(t, base.with("print.sh", toFolders), tree{"releases": "release . pods"})
	policySays(t, gateWithRender, exitFailed, "below $RENDER_DIR/NAMESPACE")
}

func TestThePrintedEnvironmentDoesNotHideTheChangeOfAnother(t *testing.T) {
	values := func(tag, bits string) string {
		return "tag: " + tag + "\nnetworkPolicy:\n  cidr: 192.0.2.0/" + bits + "\n"
	}
	base := tree{
		".weir.yaml":   "render: sh print.sh",
		"print.sh":     `sed "s,TAG,$(grep tag prod.yaml),; s,CIDR,$(grep cidr prod.yaml)," objects.in`,
		"objects.in":   webAndDB + dbPolicy("ingress: [{from: [{ipBlock: {CIDR}}]}]") + "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {TAG}}",
		"prod.yaml":    values("old", "24"),
		"staging.yaml": values("old", "24"),
	}

	const notJudged = "staging.yaml: error [not-judged]"
	for name, c := range map[string]struct {
		prod, staging string
		code          int
		says          string
	}{
		"a tag":                      {values("new", "24"), values("old", "24"), exitOK, onlyUnread},
		"both tags":                  {values("new", "24"), values("new", "24"), exitOK, "2 changed files not read"},
		"a narrowing beside a tag":   {values("old", "25"), values("new", "24"), exitOK, "2 changed files not read"},
		"an opening":                 {values("old", "24"), values("old", "23"), exitNo, notJudged},
		"an opening beside a tag":    {values("new", "24"), values("old", "23"), exitNo, notJudged},
		"an opening and a narrowing": {values("old", "25"), values("old", "23"), exitNo, notJudged},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, base, tree{"prod.yaml": c.prod, "staging.yaml": c.staging})
			policySays(t, gateWithRender+" --new-only", c.code, c.says)
			policySays(t, gateWithRender+" --new-only --exclude staging.yaml", exitOK)
		})
	}
}

func TestAChangedInputOfAToolThatMakesPoliciesIsNotJudged(t *testing.T) {
	const resource = "module \"net\" { version = \"1.0\" }\nresource \"kubernetes_network_policy\" \"db\" { cidr = var.office }\n"
	terraform := shopApp.with("tf/net.tf", resource)
	templated := shopApp.with("tf/main.tf", `body = templatefile("${path.module}/db.tftpl", var.all)`).with("tf/db.tftpl", openDB)
	jsonnet := shopApp.with("lib/db.libsonnet", "{kind: 'NetworkPolicy', spec: import '../data/db.json'}")

	for name, c := range map[string]struct {
		base       tree
		file, text string
	}{
		"an environment of helmfile":  {withHelmfile, "envs/default.yaml", "caller: batch"},
		"the helmfile":                {withHelmfile, "helmfile.yaml.gotmpl", "releases: [{chart: ./chart, values: [{client: batch}]}]"},
		"a default below a helmfile":  {withHelmfile, "chart/values.yaml", "{client: web, port: 22}"},
		"a folder of helmfiles":       {shopChart.with("helmfile.d/db.yaml", "releases: []"), "envs/a.yaml", "caller: batch"},
		"values as a template":        {shopChart, "envs/values.yaml.gotmpl", `client: {{ env "C" }}`},
		"a variable of Terraform":     {terraform, "tf/variables.tf", `variable "office" { default = "0.0.0.0/0" }`},
		"a version beside a policy":   {terraform, "tf/net.tf", strings.Replace(resource, "1.0", "1.1", 1)},
		"the last policy":             {terraform, "tf/net.tf", "locals {}"},
		"a first policy in Terraform": {shopApp, "net.tf", "resource \"kubectl_manifest\" \"db\" {\n yaml_body = <<Y\n" + openDB + "Y\n}"},
		"a variable for a template":   {templated, "tf/prod.tfvars", "all = {}"},
		"a first policy in Jsonnet":   {shopApp, "prod/main.jsonnet", "{ kind: 'NetworkPolicy', spec: { ingress: [{}] } }"},
		"data that Jsonnet imports":   {jsonnet, "data/db.json", `{"from": "all"}`},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, tree{c.file: c.text})
			policySays(t, gateOnOpens, exitNo, c.file, "is not run", "1 change not judged")
			policySays(t, gateOnOpens+" --new-only", exitNo, "not judged")
			policySays(t, "diff base head", exitOK, "not judged")
			if !strings.HasPrefix(c.file, "chart/") {
				policySays(t, gateOnOpens+" --exclude "+c.file, exitOK)
			}
		})
	}
}

func TestAToolWithoutPoliciesStopsNothing(t *testing.T) {
	for file, text := range map[string]string{
		"net.tf":            "# kind: NetworkPolicy\nlocals {}",
		"load.tf":           `body = file("app/policy.yaml")`,
		"prod/main.jsonnet": "{ kind: 'Service' }",
		"helmfile.yaml":     "releases: [{chart: oci://example.com/flux}]",
	} {
		inChange(t, shopApp, tree{file: text})
		policySays(t, "ci base head --fail-on-diff any", exitOK, onlyUnread)
	}
}
