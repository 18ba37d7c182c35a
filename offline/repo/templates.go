package repo

import (
	"context"
	"path"
	"regexp"
	"strings"
	"text/template"

	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/engine"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var (
	failedTemplate = regexp.MustCompile(`^(?:template: |execution error (?:at|in) \()?([^:)]+)`)
	literalKind    = regexp.MustCompile(`(?m)^kind: *["']?\w`)
	insertsText    = regexp.MustCompile(`\b(include|template|tpl|toYaml|toJson|Files)\b`)
	insertsPolicy  = regexp.MustCompile(`(?m)^kind: *["']?\{\{|\b(include|template) +"[^"]*(?i:net(work)?[-_.]?pol)`)
)

// renderTemplates runs Helm's engine, which stops at the first error. If partial is true, it goes
// on without each failing template that makes no policy, and returns the names of those.
func (t *tree) renderTemplates(
	helm engine.Engine, partial bool, ch *chart.Chart, values common.Values, templates map[string]*common.File, title string,
) (texts map[string]string, leftOut []string, err error) {
	for {
		done := limitTemplate(title)
		texts, err = helm.RenderWithContext(context.Background(), ch, values) // only lookup would use the context
		done()
		if err == nil || !partial {
			return texts, leftOut, err
		}

		m := failedTemplate.FindStringSubmatch(err.Error())
		if m == nil || !canLeaveOut(templates[m[1]]) {
			return nil, nil, err
		}
		dir, base := path.Split(templates[m[1]].Name)
		templates[m[1]].Name = dir + "_" + base // Helm takes only the definitions of such a file
		leftOut = append(leftOut, m[1])
	}
}

// lenientFunctions let a chart render although it lacks a password or the like.
var lenientFunctions = template.FuncMap{
	"fail": func(string) string { return "" },
	"required": func(_ string, v any) any {
		if v == nil || v == "" {
			return "unset-value"
		}
		return v
	},
}

// canLeaveOut reports whether the text of a template shows that it makes no policy.
func canLeaveOut(t *common.File) bool {
	if t == nil || strings.HasPrefix(path.Base(t.Name), "_") {
		return false
	}
	if strings.HasSuffix(t.Name, "NOTES.txt") {
		return true
	}

	for part := range k8s.HelmSections(string(t.Data)) {
		if !literalKind.MatchString(part) && insertsText.MatchString(part) {
			return false
		}
	}
	return !yamltext.Contains(t.Data, "NetworkPolicy", "NetworkSet", "CIDRGroup") && !insertsPolicy.Match(t.Data)
}
