package chartalone

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// files holds the texts of a chart by their names. An empty text deletes a file.
type files map[string]string

func (f files) with(edits files) files {
	out := maps.Clone(f)
	maps.Copy(out, edits)
	maps.DeleteFunc(out, func(_, text string) bool { return text == "" })
	return out
}

func (f files) load() (*chart.Chart, error) {
	var all []*archive.BufferedFile
	for name, text := range (files{"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}"}).with(f) {
		all = append(all, &archive.BufferedFile{Name: name, Data: []byte(text)})
	}
	return loader.LoadFiles(all)
}

func inputOf(ch *chart.Chart, whyUnread string) Input {
	return Input{
		Chart:        ch,
		Release:      common.ReleaseOptions{Name: "r", Namespace: "ns"},
		Capabilities: common.DefaultCapabilities,
		FileOf:       func(t *common.File) string { return t.Name },
		WhyUnread:    func(string) string { return whyUnread },
		Limit:        func(string) func() { return func() {} },
	}
}

const (
	deployed    = ""
	notDeployed = "it is not deployed"
)

// judged returns all that Judge says, as lines.
func judged(t *testing.T, old, now files, whyUnread string) string {
	t.Helper()
	parser := NewParser()
	var release Release
	for side, f := range []files{old, now} {
		ch, err := f.load()
		require.NoError(t, err)
		release[side], err = parser.Open(inputOf(ch, whyUnread))
		require.NoError(t, err)
	}

	var lines []string
	judged := Judge([]Release{release})
	findings, labels := judged.Findings, judged.Labels
	for _, f := range findings {
		require.NotZero(t, len(f.Renderings)+len(f.Doubts), "a finding says something")
		for _, r := range f.Renderings {
			lines = append(lines, "assumed: "+strings.Join(r.Assumed, ", "))
			lines = append(lines, differencesIn(r)...)
		}
		for _, d := range f.Doubts {
			lines = append(lines, fmt.Sprintf("%s:%d: %s", d.File, d.Line, d.Text))
		}
		lines = append(lines, f.Others...)
	}
	for _, l := range labels {
		if l.Selected {
			lines = append(lines, "label "+l.String())
		}
	}
	return strings.Join(lines, "\n")
}

// differencesIn names the policies that come or go, and what the others gain or lose in their ingress, subject and labels.
func differencesIn(r Rendering) (lines []string) {
	metadata := func(p Policy) map[string]any {
		fields, _ := p["metadata"].(map[string]any)
		return fields
	}
	add := func(p Policy, format string, values ...any) {
		for i, v := range values {
			values[i], _ = json.Marshal(v) // it came from JSON
		}
		lines = append(lines, fmt.Sprint(p.Kind(), " ", metadata(p)["name"], " ")+fmt.Sprintf(format, values...))
	}

	for _, was := range r.Old {
		if findPolicy(r.Now, was) == nil {
			add(was, "is gone")
		}
	}
	for _, is := range r.Now {
		was := findPolicy(r.Old, is)
		if was == nil {
			add(is, "is new")
		}
		for _, rule := range onlyIn(was.spec()["ingress"], is.spec()["ingress"]) {
			add(is, "removes from ingress: %s", rule)
		}
		for _, rule := range onlyIn(is.spec()["ingress"], was.spec()["ingress"]) {
			add(is, "adds to ingress: %s", rule)
		}
		if old, now := was.spec()["podSelector"], is.spec()["podSelector"]; !reflect.DeepEqual(old, now) {
			add(is, "changes podSelector from %s to %s", old, now)
		}
		if old, now := metadata(was)["labels"], metadata(is)["labels"]; !reflect.DeepEqual(old, now) {
			add(is, "changes labels from %s to %s", old, now)
		}
	}
	return lines
}

const policyFile = "templates/policy.yaml"

// policy has its rules from line 12 on.
func policy(rules string) string {
	return `{{- if .Values.policy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  labels: {{- include "labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "selector" . | nindent 6 }}
  ingress:
` + rules + "\n{{- end }}\n"
}

const (
	helpers = `{{ define "selector" }}app: db{{ end }}
{{ define "labels" -}}
{{ include "selector" . }}
version: {{ .Chart.Version }}-{{ .Values.db.tag }}
{{- end }}
{{ define "port" }}{{ .settings.port }}{{ end }}`

	workload = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: db
spec:
  template:
    metadata:
      labels:
        {{- include "labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      containers: [{name: db, image: "db:{{ .Values.db.tag }}"}]
`
	values     = "policy: {enabled: false}\ndb: {port: 5432, tag: v1}\n"
	fromPublic = "  - from: [{podSelector: {matchLabels: {public: 'yes'} } }]"
)

var shop = files{
	"values.yaml":            values,
	"templates/_helpers.tpl": helpers,
	"templates/db.yaml":      workload,
	policyFile:               policy(fromPublic),
}

func withRules(rules string) files { return files{policyFile: policy(rules)} }

func replaced(name, old, now string) files {
	return files{name: strings.Replace(shop[name], old, now, 1)}
}

var newPort = replaced("values.yaml", "5432", "22")

func TestAChangeThatCannotReachAPolicyIsCleared(t *testing.T) {
	for name, c := range map[string]struct{ base, edits files }{
		"a comment":                {nil, withRules("  # the clients\n{{- /* of old */}}\n" + fromPublic + " # all")},
		"the version of the chart": {nil, files{"Chart.yaml": "{apiVersion: v2, name: shop, version: 2.0.0}"}},
		"a value in its labels":    {nil, replaced("values.yaml", "v1", "v2")},
		"a neighbour of its value": {withRules(`  - ports: [{port: {{ include "port" (dict "settings" .Values.db) }} }]`), replaced("values.yaml", "v1", "v2")},
		"a value beside a with":    {withRules("{{- with .Values.db }}\n  - ports: [{port: {{ .port }} }]\n{{- end }}"), replaced("values.yaml", "v1", "v2")},
		"its annotations":          {nil, replaced(policyFile, "spec:", "  annotations:\n{{- toYaml .Values.db | indent 4 }}\nspec:")},
		"another definition":       {nil, replaced("templates/_helpers.tpl", ".settings.port", ".port")},
		"another document":         {nil, files{policyFile: shop[policyFile] + "---\nkind: Service\nspec: {{ fail `no` }}"}},
		"a renamed template":       {nil, files{policyFile: "", "templates/other.yaml": shop[policyFile]}},
		"an image":                 {nil, replaced("templates/db.yaml", `"db:`, `"postgres:`)},
		"a label that is free":     {nil, files{"values.yaml": values + "podLabels: {team: a}"}},
		"a file that it ignores":   {withRules(`{{ .Files.Get "rules.yaml" }}`), files{"other.yaml": "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			base := shop.with(c.base)
			require.Empty(t, judged(t, base, base.with(c.edits), notDeployed))
		})
	}
}

func TestAChangeThatReachesAPolicyIsExplained(t *testing.T) {
	const opens22 = `adds to ingress: {"ports":[{"port":22}]}`
	const port = "  - ports: [{port: {{ %s }} }]"
	through := func(before, expression string) files { return withRules(before + "\n" + fmt.Sprintf(port, expression)) }
	aliased := files{
		"Chart.yaml":                      "{apiVersion: v2, name: top, version: 1.0.0, dependencies: [{name: sub, version: 1.0.0, alias: first, condition: first.on}]}",
		"values.yaml":                     "first: {'on': false, port: 80}",
		"charts/sub/Chart.yaml":           "{apiVersion: v2, name: sub, version: 1.0.0}",
		"charts/sub/templates/rules.yaml": "kind: NetworkPolicy\nmetadata: {name: {{ .Chart.Name }} }\nspec:\n  ingress:\n" + fmt.Sprintf(port, ".Values.port"),
		policyFile:                        "",
		"templates/db.yaml":               "",
	}

	for name, c := range map[string]struct {
		base, edits files
		want        string
	}{
		"a rule":             {nil, withRules("  - ports: [{port: 22}]"), "assumed: .Values.policy.enabled is true\nNetworkPolicy db removes"},
		"a definition":       {nil, replaced("templates/_helpers.tpl", "app: db", "app: all"), `to {"matchLabels":{"app":"all"}}`},
		"an added template":  {files{policyFile: ""}, files{policyFile: shop[policyFile]}, "NetworkPolicy db is new"},
		"a deleted template": {nil, files{policyFile: ""}, "NetworkPolicy db is gone"},
		"its switch":         {nil, replaced("values.yaml", "false", "true"), "NetworkPolicy db is new"},
		"a branch else":      {withRules("{{- if .Values.db }}\n{{- else }}\n  - ports: [{port: 80}]\n{{- end }}"), withRules("{{- if .Values.db }}\n{{- else }}\n  - ports: [{port: 22}]\n{{- end }}"), ".Values.db is false"},
		"a value":            {through("", ".Values.db.port"), newPort, opens22},
		"through a variable": {through("{{- $db := .Values.db }}", "$db.port"), newPort, opens22},
		"through assignment": {through("{{- $p := 1 }}{{ if .Values.db }}{{ $p = .Values.db.port }}{{ end }}", "$p"), newPort, opens22},
		"through set":        {through(`{{- $d := dict }}{{ $_ := set $d "top" $ }}`, "$d.top.Values.db.port"), newPort, opens22},
		"through the values": {through(`{{- $_ := set .Values "p" .Values.db.port }}`, ".Values.p"), newPort, opens22},
		"through index":      {through("", `index .Values (print "d" "b") "port"`), newPort, opens22},
		"through a copy":     {through("", `(.Values | toYaml | fromYaml).db.port`), newPort, opens22},
		"through include":    {through("", `include "port" (dict "settings" .Values.db)`), newPort, opens22},
		"a computed name":    {through("", `include (printf "p%st" "or") (dict "settings" .Values.db)`), newPort, opens22},
		"through tpl":        {through("", `tpl .Values.text .`).with(files{"values.yaml": values + "text: '{{ .Values.db.port }}'"}), files{"values.yaml": newPort["values.yaml"] + "text: '{{ .Values.db.port }}'"}, opens22},
		"a table for tpl":    {withRules(`{{- tpl (toYaml .Values.r) . | nindent 2 }}`).with(files{"values.yaml": values + "r: [{from: '{{ .Values.db.port }}'}]"}), files{"values.yaml": newPort["values.yaml"] + "r: [{from: '{{ .Values.db.port }}'}]"}, `{"from":"22"}`},
		"a file":             {through("", `.Files.Get "port.txt"`).with(files{"port.txt": "80"}), files{"port.txt": "22"}, opens22},
		"a new file":         {withRules("{{- range $name, $_ := .Files.Glob `ports/*` }}\n" + fmt.Sprintf(port, "$.Files.Get $name") + "\n{{- end }}"), files{"ports/a": "22"}, opens22},
		"a policy in values": {files{"templates/extra.yaml": "{{ range .Values.extra }}\n---\n{{ toYaml . }}\n{{ end }}"}, files{"values.yaml": values + "extra: [{kind: NetworkPolicy, metadata: {name: x}}]"}, "NetworkPolicy x is new"},
		"behind another kind": {files{"templates/_p.tpl": "{{ define `p` }}\n---\n" + policy("") + "{{ end }}", policyFile: "kind: Service\n# and its policy\n{{- include `p` . }}"},
			files{"templates/_p.tpl": "{{ define `p` }}\n---\n" + policy("  - ports: [{port: 22}]") + "{{ end }}"}, opens22},
		"a file of documents": {files{policyFile: "kind: Service\n{{- .Files.Get `more` }}"}, files{"more": "\n---\nkind: NetworkPolicy\nmetadata: {name: x}"}, "NetworkPolicy x is new"},
		"passed on as text": {files{"templates/_p.tpl": "{{ define `p` }}" + policy("") + "{{ end }}", policyFile: "kind: HelmRelease\nspec:\n  values: {{ include `p` . | quote }}"},
			files{"templates/_p.tpl": "{{ define `p` }}" + policy("  - ports: [{port: 22}]") + "{{ end }}"}, opens22},
		"a definition without a user": {files{"templates/_p.tpl": "{{ define `p` }}" + policy("") + "{{ end }}"},
			files{"templates/_p.tpl": "{{ define `p` }}" + policy("  - ports: [{port: 22}]") + "{{ end }}"}, opens22},
		"an alias":            {aliased, files{"values.yaml": "first: {'on': false, port: 22}"}, "NetworkPolicy first " + opens22},
		"a subchart's switch": {aliased, files{"values.yaml": "first: {'on': true, port: 80}"}, "NetworkPolicy first is new"},
		"a prefix's length":   {withRules("  - from:\n    - ipBlock:\n        cidr: {{ .Values.a.ip }}/32"), withRules("  - from:\n    - ipBlock:\n        cidr: {{ .Values.a.ip }}/16"), "198.18.0.0/16 stands for unset-a-ip/16"},
		"rules from values":   {nil, withRules(fromPublic + "\n{{- with .Values.more }}{{ toYaml . | nindent 2 }}{{ end }}"), `{"from":[{"podSelector":{"matchLabels":{"unset-`},
		"a set of Calico":     {files{"templates/set.yaml": "kind: GlobalNetworkSet\nmetadata:\n  labels:\n    a: b"}, files{"templates/set.yaml": "kind: GlobalNetworkSet\nmetadata:\n  labels:\n    a: c"}, `changes labels from {"a":"b"} to {"a":"c"}`},
		"a host of Calico":    {files{"templates/h.yaml": "kind: HostEndpoint\nmetadata:\n  labels: {a: b}"}, files{"templates/h.yaml": "kind: HostEndpoint\nmetadata:\n  labels: {a: c}"}, `to {"a":"c"}`},
		"a label of a pod":    {nil, replaced("templates/db.yaml", "labels:\n", "labels:\n        public: \"yes\"\n"), "label public=yes"},
		"a label in values":   {nil, files{"values.yaml": values + "podLabels: {public: 'yes'}"}, "label public=yes"},
		"the node's network":  {nil, replaced("templates/db.yaml", "      containers", "      hostNetwork: true\n      containers"), "label hostNetwork=true"},
		"a library": {files{"Chart.yaml": "{apiVersion: v2, name: l, version: 1.0.0, type: library}", "templates/_p.tpl": `{{ define "p" }}` + policy("") + "{{ end }}"},
			files{"templates/_p.tpl": `{{ define "p" }}` + policy("  - ports: [{port: 22}]") + "{{ end }}"}, opens22},
	} {
		t.Run(name, func(t *testing.T) {
			base := shop.with(c.base)
			require.Contains(t, judged(t, base, base.with(c.edits), notDeployed), c.want)
		})
	}
}

func TestEqualRenderingsClearNothing(t *testing.T) {
	const unexplained = "the template has changed, and no values were found that show the effect"
	branch := func(condition string) files { return withRules("{{- if " + condition + " }}\n  - {}\n{{- end }}") }
	for name, c := range map[string]struct {
		base, edits files
		want        string
	}{
		"a condition":          {branch(".Values.a"), branch("or .Values.a .Values.b"), "policy.yaml:12: the template has changed, which alters a condition"},
		"a masked value":       {branch("and .Values.a .Values.b"), files{"values.yaml": values + "b: true"}, ".Values.b has changed (was false, now true)"},
		"a key that is false":  {branch(`and .Values.a (hasKey .Values "b")`), files{"values.yaml": values + "b: false"}, ".Values.b has changed (was null, now false)"},
		"a default":            {withRules("  - ports: [{port: {{ .Values.db.port | default 80 }} }]"), withRules("  - ports: [{port: {{ .Values.db.port | default 22 }} }]"), "policy.yaml:12: " + unexplained},
		"a hook":               {nil, replaced(policyFile, "spec:", "  annotations: {helm.sh/hook: test}\nspec:"), unexplained},
		"a wrong template":     {nil, withRules("{{ if }}"), "cannot be parsed"},
		"wrong YAML":           {nil, withRules("  - ["), "fails when it is rendered alone"},
		"a remote definition":  {nil, files{"templates/more.yaml": `{{ include "common.networkPolicy" . }}`}, "more.yaml:1: the template has changed"},
		"a setting of a chart": {nil, files{"templates/r.yaml": "kind: HelmRelease\nspec:\n  values:\n    networkPolicy: false"}, "r.yaml:4: " + unexplained},
	} {
		t.Run(name, func(t *testing.T) {
			base := shop.with(c.base)
			require.Contains(t, judged(t, base, base.with(c.edits), notDeployed), c.want)
		})
	}

	// The wider condition is shown where only it holds, and never where only the narrower one would.
	got := judged(t, shop.with(branch(".Values.a")), shop.with(branch("or .Values.a .Values.b")), notDeployed)
	require.Contains(t, got, "or .Values.a .Values.b is true\nNetworkPolicy db adds to ingress: {}")
	require.NotContains(t, got, "removes")
}

func TestOnlyWhatHasRunInTheDeployedRenderingIsLeftToIt(t *testing.T) {
	on := shop.with(replaced("values.yaml", "false", "true"))
	branches := func(condition, taken, other string) files {
		return on.with(withRules(fmt.Sprintf("{{- if %s }}\n  - ports: [{port: %s}]\n{{- else }}\n  - ports: [{port: %s}]\n{{- end }}", condition, taken, other)))
	}
	base := branches(".Values.db", "80", "443")

	require.Empty(t, judged(t, base, branches(".Values.db", "22", "443"), deployed))
	require.Empty(t, judged(t, base, branches("not .Values.db", "80", "443"), deployed), "the rendering differs")
	require.Empty(t, judged(t, base, base.with(files{policyFile: ""}), deployed))
	require.Empty(t, judged(t, base, base.with(files{"values.yaml": values}), deployed))
	require.Contains(t, judged(t, base, branches(".Values.db", "80", "22"), deployed), ".Values.db is false")
	require.Contains(t, judged(t, base, branches(".Values.policy", "80", "443"), deployed), "which alters a condition")

	asText := func(rules string) files {
		return on.with(files{policyFile: "{{ define `p` }}" + policy(rules) + "{{ end }}kind: Secret\ndata: {{ include `p` . | b64enc }}"})
	}
	require.Contains(t, judged(t, asText(""), asText("  - {}"), deployed), "adds to ingress: {}")
	require.Contains(t, judged(t, shop, shop.with(withRules("  - {}")), deployed), ".Values.policy.enabled is true")
}

func TestALabelCountsIfTheValuesDecideOtherwiseAboutItsPod(t *testing.T) {
	base := shop.with(files{"templates/db.yaml": "{{ if gt .Values.db.port 100.0 }}\n" + workload + "{{ end }}"})
	require.Equal(t, "label app=db", judged(t, base, base.with(newPort), notDeployed))
	require.Empty(t, judged(t, base, base.with(replaced("values.yaml", "5432", "5433")), notDeployed))
	require.Empty(t, judged(t, base, base.with(newPort), deployed))

	wrapped := shop.with(files{"templates/db.yaml": "{{ if .Values.off }}\n" + workload + "{{ end }}"})
	require.Empty(t, judged(t, shop, wrapped, deployed), "the rendering shows that the pod goes")
}

func TestTheChangeOfASharedDefinitionIsExplainedOnce(t *testing.T) {
	base := shop.with(files{"templates/second.yaml": shop[policyFile]})
	lines := strings.Split(judged(t, base, base.with(replaced("templates/_helpers.tpl", "app: db", "app: all")), notDeployed), "\n")
	require.Contains(t, lines, "templates/second.yaml")
	require.Len(t, slices.DeleteFunc(lines, func(l string) bool { return !strings.HasPrefix(l, "assumed") }), 1)
}

func TestATemplateThatIncludesTooMuchIsNeverCleared(t *testing.T) {
	var definitions strings.Builder
	for i := range 20 {
		fmt.Fprintf(&definitions, `{{ define "d%d" }}{{ include "d%d" . }}{{ include "d%[2]d" . }}{{ end }}`, i, i+1)
	}
	base := shop.with(withRules(`{{ if false }}{{ include "d0" . }}{{ end }}`)).with(files{"templates/_many.tpl": definitions.String()})
	require.NotEmpty(t, judged(t, base, base.with(newPort), notDeployed))
}

func FuzzJudge(f *testing.F) {
	f.Add(fromPublic, "{{ range $k, $v := .Values }}\n  - {{ tpl $k $ }}{{ break }}{{ else }}{{ template `port` }}{{ end }}")
	f.Add("{{ .Files.Get }}{{ dict 1 | set }}", "{{ (index .).a.b 1 }}{{ 1 | nindent -1 }}")
	f.Fuzz(func(t *testing.T, old, now string) {
		if strings.Contains(old+now, "until") || (strings.Contains(old+now, "range") && strings.ContainsAny(old+now, "0123456789")) {
			return // the caller's limits end long loops
		}
		judged(t, shop.with(withRules(old)), shop.with(withRules(now)), notDeployed)
		require.Empty(t, judged(t, shop.with(withRules(now)), shop.with(withRules(now)), notDeployed))
	})
}
