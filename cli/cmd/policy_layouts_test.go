package cmd

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestApplicationSetsAreRunForOneCluster(t *testing.T) {
	set := func(generator string) string {
		return "{apiVersion: argoproj.io/v1alpha1, kind: ApplicationSet, metadata: {name: shop}, spec: {generators: [" + generator + "], template: {metadata: {name: 'shop-{{name}}'}, " +
			"spec: {destination: {server: '{{server}}', namespace: '{{values.to}}'}, source: {repoURL: 'https://git.example/shop.git', path: app}}}}}"
	}
	inChange(t, shopApp.with("argo/set.yaml", set("{clusters: {values: {to: shop}}}")), tree{"argo/set.yaml": set(
		"{merge: {mergeKeys: [name], generators: [{clusters: {selector: {matchLabels: {env: prod}}, values: {to: usual}}}, {list: {elements: [{name: east, values.to: special}]}}]}}")})
	policySays(t, "validate base", exitOK, "1 policy, 3 pods")
	policySays(t, "table head", exitOK, "usual/db", "--cluster-label")
	policySays(t, "table head --destination east --cluster-label env=prod", exitOK, "special/db")
	policySays(t, "validate head --root argo --cluster-label env=dev", exitOK, "0 policies")
	write(t, "head/argo/east.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: e, labels: {argocd.argoproj.io/secret-type: cluster, env: dev}}, stringData: {name: east}}")
	policySays(t, "validate head --root argo --destination east", exitOK, "0 policies")
}

func TestFluxWinsOverARootThatListsTheSameFolder(t *testing.T) {
	inChange(t, shopApp, tree{"kustomization.yaml": "resources: [flux.yaml, app]", "app/policy.yaml": strings.Replace(shopApp["app/policy.yaml"], "web", "'${CLIENT}'", 1),
		"flux.yaml": "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: app}, spec: {path: ./app, postBuild: {substitute: {CLIENT: batch}}}}"})
	policySays(t, "validate head", exitOK, "1 policy, 3 pods, 0 problems")
	policySays(t, "explain -f head batch db 80", exitOK)
}

func TestChartsSeeTheGivenVersionAndAPIs(t *testing.T) {
	inChange(t, shopChart, tree{"chart/templates/policy.yaml": `{{ if and (eq .Capabilities.KubeVersion.Minor "30") (.Capabilities.APIVersions.Has "a.io/v1") }}` + "\n" + openDB + "{{ end }}"})
	policySays(t, "validate head --kube-version 1.30 --api-versions a.io/v1", exitOK, "1 policy")
	policySays(t, "validate head --kube-version 1.30", exitOK, "0 policies")
	policySays(t, "validate head --api-versions a.io/v1", exitOK, "0 policies")
	policySays(t, "validate head --kube-version new", exitFailed, "such as 1.33")
}

func TestOtherToolsAndMeshesAreNamed(t *testing.T) {
	inChange(t, shopChart, tree{"helmfile.yaml": "releases: []", "mesh.yaml": "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: deny}}"})
	require.NotContains(t, policySays(t, "explain -f head web db 80", exitOK, "helmfile template |", "may still deny"), "creates pods")
	inRepository(t, "main.jsonnet", "{kind: 'NetworkPolicy'}")
	require.NotContains(t, policySays(t, "table", exitFailed, "jsonnet -y"), "add workloads")
}

// The templates cannot be stopped, so each gets a process of its own.
func TestATemplateWithoutEndIsRefusedByName(t *testing.T) {
	for _, template := range []string{
		"{{ tpl .Values.host . }}",
		`{{ range until 100000 }}{{ repeat 100000 "x" }}{{ end }}`,
		`{{ $s := "x" }}{{ range until 33 }}{{ $s = print $s $s }}{{ end }}`,
	} {
		dir := t.TempDir()
		for name, text := range (tree{"Chart.yaml": chartFile, "values.yaml": "host: '{{ tpl .Values.host . }}'", "templates/x.yaml": template}) {
			write(t, dir+"/"+name, text)
		}
		code, errOut := unread(t, t.TempDir(), "policy", "validate", dir)
		require.Equal(t, exitFailed, code, errOut)
		require.Contains(t, errOut, `the chart "shop" in `+dir)
	}
}

func onTerminal(t *testing.T, width int, line string) string {
	t.Helper()
	var out strings.Builder
	root := (&app{out: &out, errOut: io.Discard, width: width}).root()
	root.SetArgs(strings.Fields("policy " + line))
	root.SetErr(io.Discard)
	require.NoError(t, root.Execute())
	return out.String()
}

func TestANarrowTerminalGetsASummaryThatFits(t *testing.T) {
	objects := webAndDB + dbPolicy("ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8}}]}]") +
		webPolicy("ingress: [{fromEntities: [world], toPorts: [{ports: [{port: '443', protocol: TCP}]}]}], egress: [{toCIDR: [203.0.113.0/24]}]")
	for i := range 30 {
		objects += fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: team-%d}}\n---\n", i)
	}
	inRepository(t, "a.yaml", objects)
	policySays(t, "table -o summary", exitOK, "Unprotected: 30 of 32 workloads", "reach: 31 workloads", "443/TCP (1): default/web",
		"some addresses, all ports (1): default/web", "default: 2 workloads, 2 isolated for ingress, 1 for egress")
	lines := strings.Split(onTerminal(t, 80, "table"), "\n")
	require.Contains(t, lines[0], "Unprotected")
	require.LessOrEqual(t, len(lines), 24)
	for _, line := range lines {
		require.LessOrEqual(t, len(line), 80, line)
	}
	_, piped, _ := runWeir(t, "policy", "table")
	require.Contains(t, piped, `FROM\TO`)

	// cells returns those of each row, also if the table is cut into blocks.
	cells := func(table string) map[string][]string {
		rows := map[string][]string{}
		for _, row := range regexp.MustCompile(`(?m)^(\S+)((?: +[-./IEB]+)+)$`).FindAllStringSubmatch(table, -1) {
			rows[row[1]] = append(rows[row[1]], strings.Fields(row[2])...)
		}
		return rows
	}
	require.Len(t, cells(piped), 35)
	require.Equal(t, cells(piped), cells(onTerminal(t, 80, "table -o table")))
	require.Equal(t, cells(piped), cells(onTerminal(t, 400, "table")))
}
