package chartalone

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/template/parse"

	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
)

// Input is a chart with the settings of a release.
type Input struct {
	Chart        *chart.Chart // as it was loaded; it is not changed
	Values       map[string]any
	Release      common.ReleaseOptions
	Capabilities *common.Capabilities
	IsPublished  bool // nothing in the repository installs the chart, so its users have further values
	IsSecond     bool // it only adds the chart's defaults to a release that covers the labels and the templates

	// FileOf returns the path of a template's file, with slashes.
	FileOf func(*common.File) string
	// WhyUnread says why the objects of a file were not compared with these settings; "" if they were.
	WhyUnread func(file string) string
	// Mentions reports whether a word occurs in a file that may give values to the chart. nil: that is not known.
	Mentions func(word string) bool
	// Limit is called before each rendering of a template, and its result afterwards.
	Limit func(file string) (done func())
	// Render runs Helm with further values. nil: no such rendering could clear a change.
	Render func(values map[string]any) (Objects, error)
}

// Chart is one side of a release, with its subcharts.
type Chart struct {
	input       Input
	parser      *Parser
	definitions map[string]*definition // also the templates, by their paths
	texts       map[string]bool        // of the definitions
	reached     map[*parse.Tree]bool   // by the walk of a template
	units       map[string]*unit       // by the path of the template
	values      any                    // of the release, merged with the defaults
	namedValues func() map[string]bool
}

// member is the chart itself, or one of its subcharts.
type member struct {
	path    string // as Helm names it, with aliases, but without the name of the top chart
	enabled bool
	context map[string]any // what its templates see as the dot

	prefix   []string     // of its values, in those of the top chart
	loaded   *chart.Chart // as in Input
	switches switches     // that turn it on
}

// definition is a template, or a named part of one.
type definition struct {
	file    string
	source  string // of the whole file, or the text that tpl gets
	isValue bool   // it is such a text, so its lines are not those of the file
	tree    *parse.Tree
}

// opensLine reports whether nothing but other actions stands before an action in its line of the source.
func (d *definition) opensLine(offset int) bool {
	left := d.source[:min(offset, len(d.source))]
	left = left[:max(0, strings.LastIndex(left, "{{"))]
	left = left[strings.LastIndex(left, "\n")+1:]
	return strings.TrimSpace(anyAction.ReplaceAllString(left, "")) == ""
}

func (d *definition) lineAt(offset int) int {
	if d.isValue {
		return 0
	}
	return 1 + strings.Count(d.source[:min(offset, len(d.source))], "\n")
}

// Parser parses each text once. So the charts that share one have the same nodes for equal texts.
type Parser struct {
	trees map[string]map[string]*parse.Tree
	texts map[*parse.Tree]string
}

// NewParser returns a parser for both sides of a change.
func NewParser() *Parser {
	return &Parser{trees: map[string]map[string]*parse.Tree{}, texts: map[*parse.Tree]string{}}
}

const bodyName = "\x00body"

// parse returns the definitions of a text, and the rest as bodyName. It returns nil for a wrong text.
func (p *Parser) parse(text string) map[string]*parse.Tree {
	trees, known := p.trees[text]
	if known {
		return trees
	}

	trees = map[string]*parse.Tree{}
	body := parse.New(bodyName)
	body.Mode = parse.SkipFuncCheck
	if _, err := body.Parse(text, "", "", trees); err != nil {
		trees = nil
	}
	p.trees[text] = trees
	return trees
}

func (p *Parser) textOf(tree *parse.Tree) string {
	if _, known := p.texts[tree]; !known {
		p.texts[tree] = tree.Root.String()
	}
	return p.texts[tree]
}

// Open reads a chart with all its subcharts, also those that are switched off.
func (p *Parser) Open(in Input) (*Chart, error) {
	chosen, err := withDependencies(in, false)
	if err != nil {
		return nil, err
	}
	whole, err := withDependencies(in, true)
	if err != nil {
		return nil, err
	}
	context, err := contextOf(whole, in)
	if err != nil {
		return nil, err
	}

	c := &Chart{
		input:       in,
		parser:      p,
		values:      context["Values"],
		definitions: map[string]*definition{},
		texts:       map[string]bool{},
		reached:     map[*parse.Tree]bool{},
		units:       map[string]*unit{},
	}
	c.namedValues = sync.OnceValue(c.findNamedValues)
	c.addDefinitions(whole, whole.Name())
	top := &member{enabled: true, context: context, loaded: in.Chart}
	c.addUnits(whole, chosen, top)
	c.addUnreached(whole, top)
	return c, nil
}

var topValue = regexp.MustCompile(`\.Values\.(\w+)`)

// findNamedValues returns the first keys of the values that the templates name.
func (c *Chart) findNamedValues() map[string]bool {
	named := map[string]bool{}
	for _, d := range c.definitions {
		for _, m := range topValue.FindAllStringSubmatch(c.parser.textOf(d.tree), -1) {
			named[m[1]] = true
		}
	}
	return named
}

// withDependencies returns a copy of the chart in which Helm has resolved aliases, conditions and imported values.
func withDependencies(in Input, all bool) (*chart.Chart, error) {
	ch := cloneChart(in.Chart, all)
	return ch, chartutil.ProcessDependencies(ch, cloneValues(in.Values))
}

func cloneChart(ch *chart.Chart, withoutConditions bool) *chart.Chart {
	metadata := *ch.Metadata
	metadata.Dependencies = nil
	for _, d := range ch.Metadata.Dependencies {
		dependency := *d
		if withoutConditions {
			dependency.Condition = ""
			dependency.Tags = nil
		}
		metadata.Dependencies = append(metadata.Dependencies, &dependency)
	}

	out := &chart.Chart{Metadata: &metadata, Templates: ch.Templates, Files: ch.Files, Values: cloneValues(ch.Values)}
	for _, sub := range ch.Dependencies() {
		out.AddDependency(cloneChart(sub, withoutConditions))
	}
	return out
}

func cloneValues(values map[string]any) map[string]any {
	out := make(map[string]any, len(values))
	for key, v := range values {
		out[key] = cloneValue(v)
	}
	return out
}

func cloneValue(v any) any {
	switch v := v.(type) {
	case map[string]any:
		return cloneValues(v)
	case common.Values:
		return common.Values(cloneValues(v))
	case []any:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = cloneValue(item)
		}
		return out
	}
	return v
}

// keeper takes the dot out of a template.
type keeper struct{ context map[string]any }

// Keep is called by that template.
func (k *keeper) Keep(context common.Values) string {
	k.context = context
	return ""
}

// contextOf returns the dot that Helm gives to the templates of a chart. Those of the subcharts lie below Subcharts.
func contextOf(ch *chart.Chart, in Input) (map[string]any, error) {
	top, err := commonutil.ToRenderValuesWithSchemaValidation(ch, cloneValues(in.Values), in.Release, in.Capabilities, true)
	if err != nil {
		return nil, err
	}

	k := &keeper{}
	release, _ := top["Release"].(map[string]any)
	release["Keeper"] = k
	defer delete(release, "Keeper")

	probe := withoutTemplates(ch)
	probe.Metadata.Type = "" // Helm renders nothing of a library
	probe.Templates = []*common.File{{Name: "templates/probe", Data: []byte("{{ .Release.Keeper.Keep . }}")}}
	_, err = engine.Render(probe, top)
	return k.context, err
}

func withoutTemplates(ch *chart.Chart) *chart.Chart {
	metadata := *ch.Metadata
	out := &chart.Chart{Metadata: &metadata, Files: ch.Files}
	for _, sub := range ch.Dependencies() {
		out.AddDependency(withoutTemplates(sub))
	}
	return out
}

// addDefinitions keeps Helm's order: a parent wins over its subcharts, and a file over those after it in the alphabet.
func (c *Chart) addDefinitions(ch *chart.Chart, fullPath string) {
	subcharts := slices.SortedFunc(slices.Values(ch.Dependencies()), func(a, b *chart.Chart) int { return cmp.Compare(b.Name(), a.Name()) })
	for _, sub := range subcharts {
		c.addDefinitions(sub, path.Join(fullPath, "charts", sub.Name()))
	}

	templates := slices.SortedFunc(slices.Values(ch.Templates), func(a, b *common.File) int {
		return cmp.Or(strings.Count(b.Name, "/")-strings.Count(a.Name, "/"), cmp.Compare(b.Name, a.Name))
	})
	for _, t := range templates {
		source := string(t.Data)
		for name, tree := range c.parser.parse(source) {
			if name == bodyName {
				name = path.Join(fullPath, t.Name)
			} else {
				c.texts[c.parser.textOf(tree)] = true
			}
			c.definitions[name] = &definition{file: c.input.FileOf(t), source: source, tree: tree}
		}
	}
}

// addUnits takes the chart with all its subcharts, and with the enabled ones. The latter is nil if it is switched off itself.
func (c *Chart) addUnits(whole, chosen *chart.Chart, m *member) {
	for _, t := range whole.Templates {
		isRendered := !strings.HasPrefix(path.Base(t.Name), "_") && !strings.HasSuffix(t.Name, "NOTES.txt")
		if isRendered && whole.Metadata.Type != "library" {
			source := string(t.Data)
			c.addUnit(path.Join(m.path, t.Name), m, &definition{file: c.input.FileOf(t), source: source, tree: c.parser.parse(source)[bodyName]})
		}
	}

	contexts, _ := m.context["Subcharts"].(map[string]any)
	for _, sub := range whole.Dependencies() {
		var enabled *chart.Chart
		if chosen != nil {
			if i := slices.IndexFunc(chosen.Dependencies(), func(d *chart.Chart) bool { return d.Name() == sub.Name() }); i >= 0 {
				enabled = chosen.Dependencies()[i]
			}
		}
		child := m.subchart(sub.Name(), enabled != nil)
		child.context, _ = contexts[sub.Name()].(map[string]any)
		c.addUnits(sub, enabled, child)
	}
}

// subchart returns the member with a name or an alias, without its context.
func (m *member) subchart(name string, enabled bool) *member {
	sub := &member{
		path:     path.Join(m.path, "charts", name),
		enabled:  enabled,
		prefix:   append(slices.Clip(m.prefix), name),
		switches: m.switches,
		loaded:   &chart.Chart{Metadata: &chart.Metadata{}},
	}

	dependency := &chart.Dependency{Name: name}
	for _, d := range m.loaded.Metadata.Dependencies {
		if cmp.Or(d.Alias, d.Name) == name {
			dependency = d
		}
	}
	for _, loaded := range m.loaded.Dependencies() {
		if loaded.Name() == dependency.Name {
			sub.loaded = loaded
		}
	}

	switch first, _, _ := strings.Cut(dependency.Condition, ","); {
	case enabled:
	case first != "":
		sub.switches = sub.switches.with(m.absolute(strings.Split(strings.TrimSpace(first), ".")), true)
	case len(dependency.Tags) > 0:
		sub.switches = sub.switches.with([]string{"tags", dependency.Tags[0]}, true)
	}
	return sub
}

// addUnreached stands in for users that are not in the repository: it includes the chart's own definitions that hold a policy
// and that nothing includes. Of a library it also takes those that are named like a part of one.
func (c *Chart) addUnreached(ch *chart.Chart, m *member) {
	var names []string
	for _, t := range ch.Templates {
		for name, tree := range c.parser.parse(string(t.Data)) {
			isPart := ch.Metadata.Type == "library" && policyWord.MatchString(name)
			if name != bodyName && !c.reached[tree] && (isPart || policyKind.MatchString(c.parser.textOf(tree))) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		c.addUnit(name, m, c.definitions[name])
	}
}

func (c *Chart) addUnit(name string, m *member, d *definition) {
	context := maps.Clone(m.context)
	base := path.Join(c.input.Chart.Name(), m.path, "templates")
	context["Template"] = map[string]any{"Name": path.Join(c.input.Chart.Name(), name), "BasePath": base}

	u := &unit{chart: c, name: name, definition: d, context: context, member: m}
	u.selecting = map[*piece]string{}
	u.indirect, u.isSubject = map[*piece]bool{}, map[*piece]bool{}
	u.analyse()
	if len(u.pieces)+len(u.labels) > 0 {
		c.units[name] = u
	}
}

// FilesRead returns the files that policies take through .Files.
func (c *Chart) FilesRead() (files []string) {
	for _, u := range c.units {
		dir := u.file[:max(0, strings.LastIndex("/"+u.file, "/templates/"))]
		for _, p := range u.pieces {
			for _, r := range p.reads {
				if name, ok := strings.CutPrefix(r.name, ".Files."); ok {
					files = append(files, dir+name)
				}
			}
		}
	}
	return files
}
