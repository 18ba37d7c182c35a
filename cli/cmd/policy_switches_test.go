package cmd

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	policyTemplate = "chart/templates/policy.yaml"
	podsTemplate   = "chart/templates/pods.yaml"
	chartValues    = "chart/values.yaml"
)

// switchedOff is shopChart with its policy under a switch.
var switchedOff = shopChart.with(policyTemplate, under(".Values.policy.enabled", dbPolicy(clientRule))).with(chartValues, "{client: web, policy: {enabled: false} }")

func exactly(t *testing.T, line string, code int, parts ...string) {
	t.Helper()
	require.NotRegexp(t, "judged alone because|not judged", policySays(t, line, code, parts...))
}

func TestTheValuesForAChangedBranchAreFound(t *testing.T) {
	const helpers = `{{ define "parts" }}scanner: {{ and (eq .Values.mode "full") (not .Values.lean) }}{{ end }}`
	base := shopChart.with("chart/templates/_parts.tpl", helpers).with(chartValues, "{client: web, mode: basic, lean: true, replicas: 1}")

	for condition, values := range map[string]string{
		".Values.unused":                         "unused=true",
		"gt (int .Values.replicas) 2":            "replicas=3",
		"and (.Values.a).b (not .Values.lean)":   "a.b=true, lean=false",
		`(fromYaml (include "parts" .)).scanner`: `lean=false, mode="full"`,
	} {
		t.Run(condition, func(t *testing.T) {
			inChange(t, base, tree{policyTemplate: withBranch(condition)})
			exactly(t, gateOnOpens, exitNo, "rendered with "+values+"\n", "world -> default/db all ports: deny becomes allow")
		})
	}
}

func TestAnEmptyListGetsAnEntryOfTheRightForm(t *testing.T) {
	rules := clientRule + "\n{{- with .Values.peers }}\n  - from: {{ toJson . }}\n{{- end }}"
	inChange(t, shopChart.with(chartValues, "{client: web, peers: []}"), tree{policyTemplate: dbPolicy(rules)})
	exactly(t, gateOnOpens, exitNo, `peers=[{"podSelector":`, "deny becomes allow")
}

func TestARewriteThatChangesNoVerdictPasses(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db, version: '{{ .Chart.Version }}'} }, " +
		"spec: {containers: [{name: c, ports: [{name: sql, containerPort: 5432}]}]} }"
	policy := strings.Replace(under(".Values.policy.enabled", dbPolicy("ingress: [{ports: [{port: 5432}]}]")), "app: db", "version: '{{ .Chart.Version }}'", 1)
	base := switchedOff.with(podsTemplate, pod).with(policyTemplate, policy)

	for name, edited := range map[string]tree{
		"a version in a selector": {"chart/Chart.yaml": strings.Replace(chartFile, "1.0.0", "1.0.1", 1)},
		"a rewritten condition":   {policyTemplate: strings.Replace(policy, ".Values.policy", "(.Values.policy)", 1)},
		"a port by its name":      {policyTemplate: strings.Replace(policy, "5432", "sql", 1)},
		"a unit test":             {"chart/unittests/policy.yaml": "tests:\n- set: {networkPolicy.enabled: true}\n  asserts: [{isKind: {of: NetworkPolicy}}]"},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, base, edited)
			exactly(t, "ci base head --fail-on-diff any", exitOK)
		})
	}
}

func TestAPodThatEscapesASwitchedOffPolicyFailsTheGate(t *testing.T) {
	inChange(t, switchedOff, tree{podsTemplate: strings.Replace(shopChart[podsTemplate], "{app: db}", "{app: data}", 1)})
	exactly(t, gateOnOpens, exitNo, "policy.enabled=true", "default/db ingress is no longer isolated")
}

func TestSetHidesNoChangeOfADefault(t *testing.T) {
	inChange(t, switchedOff.with(chartValues, "{client: web, policy: {enabled: true} }"), switchedOff)
	exactly(t, gateOnOpens+" --set policy.enabled=true", exitNo, "rendered with its own values", "is no longer isolated")
}

func TestAFailingChartBesidePlainPoliciesIsNotCleared(t *testing.T) {
	const denyAll = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}"
	inChange(t, failingChart.with("deny.yaml", appNamed("api")+denyAll).with(policyTemplate, ""), shopChart)
	policySays(t, gateOnOpens+" --new-only", exitNo, judgedAlone)
}

func TestALibraryOfTheRepositoryStandsForItsPublishedAddress(t *testing.T) {
	const library = "common/templates/_policy.tpl"
	needing := func(version string) string {
		return "{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: common, version: " + version + ", repository: 'https://charts.example'}]}"
	}
	defining := func(rules string) string {
		return "{{ define \"common.networkPolicy\" }}\n" + dbPolicy(rules) + "\n{{ end }}"
	}
	base := shopChart.
		with(policyTemplate, `{{ include "common.networkPolicy" . }}`).
		with("chart/Chart.yaml", needing("1.0.0")).
		with("common/Chart.yaml", "{apiVersion: v2, name: common, version: 1.0.0, type: library}").
		with(library, defining(clientRule))

	inChange(t, base, tree{chartValues: "client: batch"})
	exactly(t, gateOnOpens, exitNo, "default/batch -> default/db all ports: deny becomes allow")

	inChange(t, base, tree{library: defining("ingress: [{ports: [{port: 22}]}]")})
	exactly(t, gateOnOpens, exitNo, "world -> default/db 22/TCP: deny becomes allow")

	// Another major version is another library, which may read each value that the chart itself does not.
	inChange(t, base.with("chart/Chart.yaml", needing("2.x")), tree{chartValues: "client: batch"})
	policySays(t, gateOnOpens+" --skip-remote", exitNo, "not judged: .Values.client has changed")
}

func TestTheCommentLeadsWithTheOpeningsAndCountsThoseWithoutRoom(t *testing.T) {
	comment := func(opened int) string {
		var old, now string
		for i := range 90 {
			const policy = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p%d}, " +
				"spec: {podSelector: {matchLabels: {app: a%[1]d} }, ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/%d} }], ports: [{port: %d}]}]} }\n"
			length := 25
			if i >= 90-opened {
				length = 23
			}
			old += fmt.Sprintf(policy, i, 24, 1000+i)
			now += fmt.Sprintf(policy, i, length, 1000+i)
		}
		inChange(t, shopChart.with(policyTemplate, under(".Values.strict", old)), tree{policyTemplate: under(".Values.strict", now)})
		policySays(t, gateOnOpens+" --markdown comment.md", exitNo)

		text, err := os.ReadFile("comment.md")
		require.NoError(t, err)
		return string(text)
	}

	require.Regexp(t, `\|\n\n### 1 opening\n\n    192.0.2.0/23 .* -> pods with app=a89 in default 1089/TCP.*deny becomes allow`, comment(1))
	require.Regexp(t, `(?s)### 90 openings.*no room for \d+ further openings`, comment(90))
}

func TestARenderedEditOfAPublishedChartIsTriedWithFurtherSwitches(t *testing.T) {
	policy := func(types string) string {
		return dbPolicy(types + "\n{{- if .Values.egress }}\n  egress: [{ports: [{port: 53}]}]\n{{- end }}")
	}
	inChange(t, shopChart.with(policyTemplate, policy("ingress: []")), tree{policyTemplate: policy("ingress: []\n  policyTypes: [Ingress]")})
	exactly(t, gateOnOpens+" --new-only", exitNo, "rendered with egress=true", "default/db egress is no longer isolated")

	inChange(t, switchedOff, tree{policyTemplate: under("true", dbPolicy(clientRule))})
	exactly(t, gateOnOpens+" --set policy.enabled=true", exitOK, "rendered with its own values", "becomes isolated")
}

func TestAPortThatASwitchedOffPolicyNamesCounts(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: db, labels: {app: db} }\nspec:\n  containers:\n  - name: c\n    ports:\n    - name: sql\n      containerPort: "
	base := switchedOff.with(podsTemplate, pod+"5432").with(policyTemplate, under(".Values.policy.enabled", dbPolicy("ingress: [{ports: [{port: sql}]}]")))
	inChange(t, base, tree{podsTemplate: pod + "22"})
	exactly(t, gateOnOpens, exitNo, "world -> default/db 22/TCP: deny becomes allow")
}

func TestAChecksumOfAPolicyIsNoSecondPolicy(t *testing.T) {
	const checksum = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: sums}\ndata:\n  sum: a{{ include (print $.Template.BasePath \"/policy.yaml\") . | sha256sum }}"
	narrower := under(".Values.policy.enabled", dbPolicy(clientRule+"\n    ports: [{port: 5432}]"))
	inChange(t, switchedOff.with("chart/templates/sums.yaml", checksum), tree{policyTemplate: narrower})
	exactly(t, gateOnOpens, exitOK, "allow becomes deny")
}

func TestAChangedEntryIsTurnedOnAlthoughTheLoopRunsForOthers(t *testing.T) {
	const rules = "ingress:\n{{- range .Values.ports }}{{ if .enabled }}\n  - ports: [{port: {{ .number }} }]\n{{- end }}{{ end }}"
	const values = "ports: {sql: {enabled: true, number: 5432}, metrics: {enabled: false, number: %d} }"
	base := shopChart.with(policyTemplate, dbPolicy(rules)).with(chartValues, fmt.Sprintf(values, 9187))
	inChange(t, base, tree{chartValues: fmt.Sprintf(values, 22)})
	exactly(t, gateOnOpens, exitNo, "ports.metrics.enabled=true", "world -> default/db 22/TCP: deny becomes allow")
}

func TestAWiderSubjectMayReachThePodsOfOthers(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db, release: shop} } }"
	wide := under(".Values.policy.enabled", dbPolicy("ingress: [{ports: [{port: 5432}]}]"))
	narrow := strings.Replace(wide, "app: db", "app: db, release: shop", 1)
	inChange(t, switchedOff.with(podsTemplate, pod).with(policyTemplate, narrow), tree{policyTemplate: wide})
	exactly(t, gateOnOpens, exitNo, "it may allow more")
}

func TestValuesThatTheChartRefusesAreAvoided(t *testing.T) {
	const name = `{{ if .Values.policy.confirmed }}name: db{{ else }}{{ fail "set policy.confirmed" }}{{ end }}`
	guarded := func(rules string) string {
		return under(".Values.policy.enabled", strings.Replace(dbPolicy(rules), "name: db", " "+name+" ", 1))
	}
	inChange(t, switchedOff.with(policyTemplate, guarded(clientRule)), tree{policyTemplate: guarded(clientRule + "\n    ports: [{port: 5432}]")})
	exactly(t, gateOnOpens, exitOK, "policy.confirmed=", "allow becomes deny")
}

func TestASwitchThatAHelperStoresInTheContextIsFollowed(t *testing.T) {
	const helper = `{{ define "switch" }}{{ $_ := set . "scanned" (eq .Values.mode "full") }}{{ end }}`
	const call = `{{ template "switch" . }}`
	base := shopChart.with("chart/templates/_switch.tpl", helper).with(chartValues, "{client: web, mode: full}")
	inChange(t, base.with(policyTemplate, call+withBranch(".scanned")), tree{policyTemplate: call + withBranch("true")})
	exactly(t, gateOnOpens, exitNo, `mode=""`, "deny becomes allow")
}
