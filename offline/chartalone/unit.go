package chartalone

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// unit is the part of a template that can affect a verdict.
type unit struct {
	*definition // its tree is nil if the template cannot be parsed
	chart       *Chart
	name        string
	context     map[string]any
	member      *member

	pieces    []*piece // of its policies, in the order of the walk
	openers   []*piece // those of them that begin a policy
	kinds     []string // see Finding
	selectors string   // the text in which its policies may name labels
	labels    []podLabel
	selecting map[*piece]string // the same text, by the last piece of each line
	indirect  map[*piece]bool   // the printed pieces that are hooks, or from which another program makes policies
	isSubject map[*piece]bool   // those that choose the pods or the directions of a policy

	natural *result // see unforced; nil until it is needed
}

// document is the lines between two separators.
type document struct {
	lines []*line
	paths []string // of the lines; see outline
	kinds []string // in all its branches
}

func (u *unit) analyse() {
	if u.tree == nil {
		if policyWord.MatchString(u.source) {
			u.addOpaque(u.source)
		}
		return
	}

	w := &walker{chart: u.chart, root: value{data: []datum{{content: u.context}}}}
	top := &page{printed: true}
	w.enter(u.definition, w.root, frame{page: top})
	if w.isFull() {
		u.addUnwalked()
		return
	}
	w.linkWrites()

	for _, d := range documentsOf(top) {
		if u.isPolicy(d) {
			u.addPolicy(d)
			continue
		}
		u.addOther(d)

		// An action at the margin may print further documents.
		if inserted := d.atMargin(); len(inserted.lines) > 0 && u.isPolicy(inserted) {
			u.addPolicy(inserted)
		}
	}

	// A policy may also be passed on as text, as to a chart that puts it into another cluster.
	for _, text := range w.texts {
		for _, d := range documentsOf(text) {
			if slices.ContainsFunc(d.kinds, IsPolicyKind) {
				u.addPolicy(d)
			}
		}
	}

	if i := slices.IndexFunc(w.pieces, func(p *piece) bool { return p.user != nil }); i >= 0 {
		user := w.pieces[i].user
		for _, effect := range w.effects {
			markNeeds(effect, user)
		}
	}
	u.pieces = slices.DeleteFunc(w.pieces, func(p *piece) bool { return p.user == nil })
}

// addOpaque makes one piece stand for the whole template. It never counts as run.
func (u *unit) addOpaque(text string) {
	p := &piece{kind: action, text: text, in: u.definition}
	p.read(value{data: []datum{{name: ".Values", content: u.context["Values"]}}}, whole)
	p.user = p
	u.pieces = []*piece{p}
}

// addUnwalked is for a template with too many pieces. It may make a policy from any definition.
func (u *unit) addUnwalked() {
	all := u.source + strings.Join(slices.Sorted(maps.Keys(u.chart.texts)), "")
	if policyName.MatchString(all) {
		u.addOpaque(all)
	}
}

func documentsOf(p *page) []*document {
	d := &document{}
	all := []*document{d}
	var keys outline
	for _, l := range p.lines {
		switch content := strings.TrimSpace(l.text); {
		case strings.HasPrefix(l.text, "---"):
			d = &document{}
			all = append(all, d)
			keys = outline{}
			if content == "---" {
				continue
			}
			l.text = strings.TrimLeft(l.text, "- ")
		case content == "" || content[0] == '#':
			continue
		}

		d.lines = append(d.lines, l)
		d.paths = append(d.paths, keys.enter(l.text))
		if kind := kindIn(l.text); kind != "" {
			d.kinds = append(d.kinds, kind)
		}
	}
	return all
}

func (d *document) has(expression *regexp.Regexp) bool {
	return slices.ContainsFunc(d.lines, func(l *line) bool { return expression.MatchString(l.text) })
}

// atMargin returns the lines that are below no key, and have none.
func (d *document) atMargin() *document {
	out := &document{}
	for i, l := range d.lines {
		if d.paths[i] == "" && strings.HasPrefix(l.text, placeholder) {
			out.lines = append(out.lines, l)
			out.paths = append(out.paths, "")
		}
	}
	return out
}

var nameField = regexp.MustCompile(`\bname"?: *(\{\{.*|[^,}]*)`)

// name returns the text that gives the document's name, with its actions.
func (d *document) name() string {
	for _, l := range d.lines {
		var text strings.Builder
		for _, p := range l.pieces {
			text.WriteString(p.text)
		}
		if name := nameField.FindString(text.String()); name != "" {
			return name
		}
	}
	return ""
}

// isData reports whether the document is of a kind from which no pod and no setting of a policy comes.
func (d *document) isData() bool {
	return len(d.kinds) == 1 && slices.Contains([]string{"CustomResourceDefinition", "ConfigMap", "Secret"}, d.kinds[0])
}

var policyBody = regexp.MustCompile(`\b((pod|endpoint|node)Selector|ingress|egress)"?:`)

// isPolicy also counts a list or a rule that holds a policy, and a document of no fixed kind that is made from one.
func (u *unit) isPolicy(d *document) bool {
	if slices.ContainsFunc(d.kinds, IsPolicyKind) || (d.has(policyKind) && d.has(policyBody) && !slices.Contains(d.kinds, "CustomResourceDefinition")) {
		return true
	}
	if len(d.kinds) > 0 {
		return false
	}
	if u.tree.Name != bodyName { // a definition without users, which may be a part of a policy
		return true
	}

	var sources []*piece // of its kind
	for i, l := range d.lines {
		if d.paths[i] == "" || d.paths[i] == ".kind" {
			sources = append(sources, l.pieces...)
		}
	}
	return slices.ContainsFunc(needsOf(sources), func(p *piece) bool {
		return policyName.MatchString(p.text) || (p.printed && p.kind == action && policyWord.MatchString(p.text)) ||
			slices.ContainsFunc(p.reads, func(r read) bool { return r.depth == whole && policyName.MatchString(r.String()) })
	})
}

var (
	subjectPath  = regexp.MustCompile(`^\.spec\.(\w*[sS]elector|policyTypes|types)`)
	literalGroup = regexp.MustCompile(`apiVersion"?: *["']?[\w.]+/`)
	ownGroup     = regexp.MustCompile(`apiVersion"?: *["']?(networking\.k8s\.io|cilium\.io|extensions|\{\{)`)
)

func (u *unit) addPolicy(d *document) {
	kind := strings.Join(d.kinds, "")
	if d.has(literalGroup) && !d.has(ownGroup) && len(d.kinds) > 0 {
		u.kinds = append(u.kinds, d.kinds...)
	} else {
		u.kinds = append(u.kinds, "")
	}
	hasKind := d.has(policyKind)
	isWrapped := len(d.kinds) > 0 && !slices.ContainsFunc(d.kinds, IsPolicyKind) && kind != "List"
	for i, l := range d.lines {
		if isDecoration(d.paths[i], kind) && !namesHook(l.text) { // a hook is installed only for a while
			continue
		}
		for _, p := range l.pieces {
			markNeeds(p, p)
			u.isSubject[p] = subjectPath.MatchString(d.paths[i])
			u.indirect[p] = u.indirect[p] || isWrapped || namesHook(l.text)
			if policyKind.MatchString(l.text) || (!hasKind && (i == 0 || d.paths[i] == "")) {
				u.openers = append(u.openers, p)
			}
		}
		if !isBelow(d.paths[i], ".metadata") {
			u.addSelector(l)
		}
	}
}

func (u *unit) addSelector(l *line) {
	text := l.text + "\n" + tablesOf(l)
	u.selectors += text
	if len(l.pieces) > 0 {
		u.selecting[l.pieces[len(l.pieces)-1]] += text
	}
}

// addOther keeps the labels of pods, and the settings from which a remote chart or an operator may make policies.
func (u *unit) addOther(d *document) {
	if d.isData() || strings.Contains(u.name, "templates/tests/") { // their pods run only for helm test
		return
	}
	owner := d.name()
	for i, l := range d.lines {
		for _, label := range labelsIn(l, d.paths[i], d.kinds) {
			label.owner = owner
			u.labels = append(u.labels, label)
		}

		isSetting := policyWord.MatchString(d.paths[i]) && isBelow(d.paths[i], ".spec") && !strings.Contains(d.paths[i], ".metadata.")
		if isSetting {
			for _, p := range l.pieces {
				markNeeds(p, p)
				u.indirect[p] = true
			}
		}
	}
}

// markNeeds gives a user to a piece, and to all on which it depends.
func markNeeds(p, user *piece) {
	if p.user != nil {
		return
	}
	p.user = user
	for _, needed := range p.dependencies() {
		markNeeds(needed, user)
	}
}

func (p *piece) dependencies() []*piece {
	all := slices.Clip(p.needs)
	for _, g := range p.guards {
		all = append(all, g.condition)
	}
	return all
}

// needsOf returns the pieces, and all on which they depend.
func needsOf(pieces []*piece) []*piece { return closure(pieces, map[*piece]bool{}) }

// closure is needsOf, but stops at the pieces that count as seen.
func closure(pieces []*piece, seen map[*piece]bool) (all []*piece) {
	add := func(p *piece) {
		if !seen[p] {
			seen[p] = true
			all = append(all, p)
		}
	}

	for _, p := range pieces {
		add(p)
	}
	for i := 0; i < len(all); i++ {
		for _, needed := range all[i].needs {
			add(needed)
		}
		for _, g := range all[i].guards {
			add(g.condition)
		}
	}
	return all
}

// isDeployed reports whether the objects of the template were compared.
func (u *unit) isDeployed() bool {
	return u != nil && u.member.enabled && u.chart.input.WhyUnread(u.file) == ""
}

// reason says why a change of the template may be uncovered.
func (u *unit) reason() string {
	switch why := u.chart.input.WhyUnread(u.file); {
	case why != "":
		return why
	case !u.member.enabled:
		return "its subchart is switched off"
	case u.unforced().onlyAsText:
		return "the template passes the policy on as text"
	}
	return "the chosen values do not take the changed branch"
}

// deployedResult returns nil unless the template is deployed, and its policies are objects.
func (u *unit) deployedResult() *result {
	if !u.isDeployed() || u.unforced().onlyAsText {
		return nil
	}
	return u.unforced()
}

// unforced returns the rendering in which the values choose all branches.
func (u *unit) unforced() *result {
	if u.natural == nil {
		u.natural = u.render(nil)
	}
	return u.natural
}
