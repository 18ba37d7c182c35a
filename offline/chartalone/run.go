package chartalone

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

const (
	maxFailures = 200 // actions of a template that are replaced
	maxNesting  = 100 // of include and tpl
)

var errUnreadable = errors.New("it cannot be parsed, or includes too much")

// result is one rendering of a template.
type result struct {
	policies   []Policy
	assumed    []string
	err        error
	onlyAsText bool // the policies are no objects of the template, which passes them on

	lists  map[*parse.ListNode]bool // that have run
	failed map[place]bool           // actions and conditions
}

// place names an action by its list and its position.
type place struct {
	list   *parse.ListNode
	offset int
}

func (r *result) allPolicies() []Policy {
	if r == nil {
		return nil
	}
	return r.policies
}

func (r *result) ran(p *piece) bool {
	return r != nil && r.lists[p.list] && !slices.ContainsFunc(p.guards, func(g guard) bool { return !r.lists[g.list()] })
}

func (r *result) hasFailed(p *piece) bool { return r.failed[place{p.list, p.offset}] }

// site is an action or a condition, as the functions enter and leave see it.
type site struct {
	place
	pipe      *parse.PipeNode
	body      *parse.ListNode // of a condition
	word      string          // if, with or range; empty for an action
	condition string          // its text
	position  position
}

// position says where an action stands in its line.
type position int

const (
	unprinted position = iota // it sets a variable
	inText
	wholeValue // of a key, or of an entry of a list
	ownLines
)

// run renders a template. It wraps each pipeline as in "and (enter N) (PIPELINE) | leave": enter can skip one that
// has failed before, and leave can replace its result.
type run struct {
	result
	unit *unit
	plan plan
	// switches is not nil for a run that prints what Helm would with these values, and so makes nothing up.
	switches switches

	set     *template.Template
	names   map[*parse.Tree]string // of the wrapped trees in set
	sites   []site
	markers []*parse.ListNode

	open       []site                   // after a failure, the last one is its cause
	nesting    int                      // of include and tpl
	passedOn   []string                 // included texts that hold a policy
	overridden map[*parse.ListNode]bool // branches that ran against the values
}

// render runs the template by a plan. u is nil for a side without the template.
func (u *unit) render(p plan) *result { return u.run(p, nil) }

func (u *unit) run(p plan, set switches) *result {
	if u == nil {
		return &result{}
	}
	if u.tree == nil {
		return &result{err: errUnreadable}
	}
	defer u.chart.input.Limit(u.file)()

	r := &run{unit: u, plan: p, switches: set, names: map[*parse.Tree]string{}}
	r.failed = map[place]bool{}
	r.set = template.New("").Option("missingkey=zero").Funcs(helmFunctions()).Funcs(template.FuncMap{
		"weirEnter": r.enter,
		"weirLeave": r.leave,
		"weirMark":  r.mark,
		"include":   r.include,
		"tpl":       r.tpl,
		"required":  r.required,
	})

	for {
		text, err := r.attempt()
		if err == nil {
			var madeUp []string
			r.policies, madeUp, r.err = policiesIn(text)
			if len(r.policies) == 0 && r.err == nil {
				r.policies, madeUp, r.err = policiesIn(strings.Join(r.passedOn, "\n---\n"))
				r.onlyAsText = len(r.policies) > 0
			}
			r.assumed = append(r.assumed, madeUp...)
			return &r.result
		}
		if len(r.open) == 0 || len(r.failed) == maxFailures || r.failed[r.open[len(r.open)-1].place] {
			return &result{err: err}
		}
		r.failed[r.open[len(r.open)-1].place] = true
	}
}

func (r *run) attempt() (string, error) {
	r.lists = map[*parse.ListNode]bool{}
	r.overridden = map[*parse.ListNode]bool{}
	r.assumed = nil
	r.passedOn = nil
	r.open = nil
	r.nesting = 0

	context := maps.Clone(r.unit.context)
	context["Values"] = cloneValue(context["Values"]) // a template may change them
	r.switches.applyTo(context["Values"], r.unit.member.prefix)
	text, err := r.execute(r.unit.tree, context)
	return strings.ReplaceAll(text, "<no value>", ""), err
}

func (r *run) execute(tree *parse.Tree, dot any) (string, error) {
	if r.nesting == maxNesting {
		return "", errors.New("a template includes itself")
	}
	r.nesting++
	defer func() { r.nesting-- }()

	name, known := r.names[tree]
	if !known {
		name = strconv.Itoa(len(r.names))
		r.names[tree] = name
		if _, err := r.set.AddParseTree(name, &parse.Tree{Name: name, Root: r.wrapList(tree.Root)}); err != nil {
			return "", err
		}
	}

	var text strings.Builder
	err := r.set.ExecuteTemplate(&text, name, dot)
	return text.String(), err
}

func (r *run) include(name string, dot any) (string, error) {
	d := r.unit.chart.definitions[name]
	if d == nil {
		return "", fmt.Errorf("the template %q is not defined", name)
	}

	text, err := r.execute(d.tree, dot)
	if policyKind.MatchString(r.unit.chart.parser.textOf(d.tree)) {
		r.passedOn = append(r.passedOn, strings.ReplaceAll(text, "<no value>", ""))
	}
	return text, err
}

func (r *run) tpl(text string, dot any) (string, error) {
	tree := r.unit.chart.parser.parse(text)[bodyName]
	if tree == nil {
		return "", errUnreadable
	}
	text, err := r.execute(tree, dot)
	return strings.ReplaceAll(text, "<no value>", ""), err
}

func (r *run) required(_ string, v any) any {
	if v == nil || v == "" {
		return standIn(r.open[len(r.open)-1].pipe)
	}
	return v
}

func (r *run) mark(i int) string {
	r.lists[r.markers[i]] = true
	return ""
}

func (r *run) enter(i int) bool {
	r.open = append(r.open, r.sites[i])
	return !r.failed[r.sites[i].place]
}

func (r *run) leave(v any) any {
	s := r.open[len(r.open)-1]
	r.open = r.open[:len(r.open)-1]
	if s.word != "" {
		return r.decide(s, v)
	}
	if r.switches != nil && !r.failed[s.place] {
		return v
	}

	text, _ := v.(string)
	content := strings.TrimSpace(text)
	isEmpty := content == "[]" || content == "{}" || (content == "" && s.position == ownLines && len(s.pipe.Cmds) > 1)
	switch {
	case r.failed[s.place], content == "null", isEmpty && r.overridden[s.list] && s.position != unprinted:
		return indented(standIn(s.pipe), s.pipe)
	case s.position == unprinted:
	case v == nil && s.position != ownLines, s.position == wholeValue && (v == "" || v == `""` || v == "''"):
		return standIn(s.pipe)
	case strings.Contains(text, "<nil>"):
		return strings.NewReplacer("%!s(<nil>)", standIn(s.pipe), "<nil>", standIn(s.pipe)).Replace(text)
	}
	return v
}

// indented lays out a text as the pipeline would.
func indented(text string, pipe *parse.PipeNode) string {
	indent, breaks, _ := layoutOf(pipe)
	text = strings.Repeat(" ", indent) + text
	if breaks {
		return "\n" + text
	}
	return text
}

// decide returns what a condition yields under the plan.
func (r *run) decide(s site, v any) any {
	isTrue, _ := template.IsTrue(v)
	choice := r.plan[s.condition]
	if r.failed[s.place] && choice == leave {
		choice = skip
	} else if choice == leave || (!r.failed[s.place] && isTrue == (choice == take)) {
		return v
	}

	states := [2]string{"is empty", "is not empty"}
	if s.word == "if" {
		states = [2]string{"is false", "is true"}
	}
	subject := clip(withoutDeclaration(s.pipe).String())
	if choice == skip {
		if !r.failed[s.place] { // a missing parent makes most conditions fail, and stands for false anyway
			r.assume(subject + " " + states[0])
		}
		return nil
	}

	r.assume(subject + " " + states[1])
	r.overridden[s.body] = true
	switch name := standIn(s.pipe); {
	case s.word != "range":
		return name
	case len(s.pipe.Decl) == 2:
		return map[string]any{name: name}
	default:
		return []any{name}
	}
}

func (r *run) assume(text string) {
	if !slices.Contains(r.assumed, text) {
		r.assumed = append(r.assumed, text)
	}
}

// wrapList returns a copy of a list that reports to the run.
func (r *run) wrapList(list *parse.ListNode) *parse.ListNode {
	if list == nil {
		return nil
	}
	marker := &parse.ActionNode{NodeType: parse.NodeAction, Pipe: pipeline(call("weirMark", numberNode(len(r.markers))))}
	r.markers = append(r.markers, list)
	out := &parse.ListNode{NodeType: parse.NodeList, Nodes: []parse.Node{marker}}

	for i, n := range list.Nodes {
		at := place{list, int(n.Position())}
		if word, b := branchOf(n); b != nil {
			wrapped := parse.BranchNode{
				NodeType: b.NodeType,
				Pipe:     r.wrapPipe(site{place: at, pipe: b.Pipe, body: b.List, word: word, condition: conditionText(word, b)}),
				List:     r.wrapList(b.List),
				ElseList: r.wrapList(b.ElseList),
			}
			n = branchNode(wrapped)
		} else if pipe := pipeOf(n); pipe != nil {
			n = &parse.ActionNode{NodeType: parse.NodeAction, Pipe: r.wrapPipe(site{place: at, pipe: pipe, position: positionOf(list.Nodes, i)})}
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out
}

func (r *run) wrapPipe(s site) *parse.PipeNode {
	enter := pipeline(call("weirEnter", numberNode(len(r.sites))))
	r.sites = append(r.sites, s)

	out := pipeline(call("and", enter, withoutDeclaration(s.pipe)), call("weirLeave"))
	out.Decl = s.pipe.Decl
	out.IsAssign = s.pipe.IsAssign
	return out
}

var (
	beforeValue = regexp.MustCompile(`(: +|(^|\n) *- +)["']?$`)
	afterValue  = regexp.MustCompile(`^(["']?[ \r]*(\n|[,}]|$)|/\d)`)
	beforeLines = regexp.MustCompile(`\n *$`)
)

func positionOf(nodes []parse.Node, i int) position {
	textAt := func(i int) string {
		if i >= 0 && i < len(nodes) {
			if n, ok := nodes[i].(*parse.TextNode); ok {
				return string(n.Text)
			}
		}
		return ""
	}

	pipe := pipeOf(nodes[i])
	_, breaks, _ := layoutOf(pipe)
	isFollowed := i+1 < len(nodes) && nodes[i+1].Type() == parse.NodeAction
	switch left := textAt(i - 1); {
	case len(pipe.Decl) > 0:
		return unprinted
	case breaks || left == "" || beforeLines.MatchString(left):
		return ownLines
	case beforeValue.MatchString(left) && afterValue.MatchString(textAt(i+1)) && !isFollowed:
		return wholeValue
	}
	return inText
}
