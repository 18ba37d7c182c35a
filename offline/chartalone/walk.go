package chartalone

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/template/parse"
)

const (
	maxPieces   = 50_000 // of one template, with all that it includes
	placeholder = "{{}}" // stands for the text of an action in a line
)

type pieceKind int

const (
	literal pieceKind = iota
	action
	condition
	closing // else or end
)

// piece is a part of a line, an action, or the head or end of a branch.
type piece struct {
	kind   pieceKind
	text   string // equal texts mean equal pieces
	in     *definition
	offset int // in the source

	list    *parse.ListNode // it runs if this list and its guards do
	guards  []guard
	branch  *parse.BranchNode // of a condition
	printed bool              // its text goes straight into the document

	reads  []read
	writes []string // the names of the data that it sets
	needs  []*piece // they compute what it uses
	user   *piece   // a printed piece of a policy that needs it; set by the unit
}

func (p *piece) line() int { return p.in.lineAt(p.offset) }

// guard is the branch of a condition in which a piece lies.
type guard struct {
	condition *piece
	taken     bool // false: the branch else
}

func (g guard) list() *parse.ListNode {
	if g.taken {
		return g.condition.branch.List
	}
	return g.condition.branch.ElseList
}

// line is what a template may print between two line breaks. It holds the texts of all branches.
type line struct {
	text   string
	pieces []*piece
}

// page collects the lines of a template, or of an include whose text goes into a function or a variable.
type page struct {
	lines   []*line
	printed bool
}

func (p *page) current() *line {
	if len(p.lines) == 0 {
		p.begin(0)
	}
	return p.lines[len(p.lines)-1]
}

func (p *page) begin(indent int) {
	p.lines = append(p.lines, &line{text: strings.Repeat(" ", indent)})
}

func (p *page) atStart() bool { return strings.TrimSpace(p.current().text) == "" }

// frame is a place in the walk.
type frame struct {
	in        *definition
	list      *parse.ListNode
	guards    []guard
	dot       value
	variables map[string]*value
	caller    *piece // the action that includes this definition
	page      *page
	indent    int // that the callers add to each line
}

// walker visits all branches of a template, and of the definitions that it includes.
type walker struct {
	chart   *Chart
	root    value
	pieces  []*piece
	effects []*piece      // they change values that others may read
	texts   []*page       // of the includes that are captured
	open    []*parse.Tree // being walked
}

func (w *walker) isFull() bool { return len(w.pieces) >= maxPieces }

func (w *walker) newPiece(f frame, kind pieceKind, text string, at parse.Pos) *piece {
	p := &piece{kind: kind, text: text, in: f.in, offset: int(at), list: f.list, guards: f.guards}
	if f.caller != nil {
		p.needs = append(p.needs, f.caller)
	}
	w.pieces = append(w.pieces, p)
	return p
}

// print adds a piece to the current line.
func (f frame) print(p *piece, text string) {
	p.printed = f.page.printed
	l := f.page.current()
	l.text += text
	l.pieces = append(l.pieces, p)
}

// enter walks a definition, unless it includes itself.
func (w *walker) enter(d *definition, dot value, f frame) {
	if slices.Contains(w.open, d.tree) {
		return
	}
	w.chart.reached[d.tree] = true
	w.open = append(w.open, d.tree)
	defer func() { w.open = w.open[:len(w.open)-1] }()

	f.in = d
	f.dot = dot
	f.variables = map[string]*value{"$": &dot}
	w.walk(d.tree.Root, f)
}

func (w *walker) walk(list *parse.ListNode, f frame) {
	f.list = list
	f.variables = maps.Clone(f.variables)

	for _, n := range list.Nodes {
		if w.isFull() {
			return
		}
		if word, branch := branchOf(n); branch != nil {
			w.walkBranch(word, branch, f)
		} else if text, ok := n.(*parse.TextNode); ok {
			w.walkText(text, f)
		} else if pipe := pipeOf(n); pipe != nil {
			w.walkAction(pipe, n.Position(), f)
		} else { // break or continue
			w.effects = append(w.effects, w.newPiece(f, action, n.String(), n.Position()))
		}
	}
}

func branchOf(n parse.Node) (word string, branch *parse.BranchNode) {
	switch n := n.(type) {
	case *parse.IfNode:
		return "if", &n.BranchNode
	case *parse.WithNode:
		return "with", &n.BranchNode
	case *parse.RangeNode:
		return "range", &n.BranchNode
	}
	return "", nil
}

// pipeOf returns the pipeline of an action, or nil. It turns the action template into a call of include.
func pipeOf(n parse.Node) *parse.PipeNode {
	switch n := n.(type) {
	case *parse.ActionNode:
		return n.Pipe
	case *parse.TemplateNode:
		var dot parse.Node = &parse.NilNode{NodeType: parse.NodeNil}
		if n.Pipe != nil {
			dot = n.Pipe
		}
		return pipeline(call("include", stringNode(n.Name), dot))
	}
	return nil
}

// withoutComment takes a part of a line, and the text before it. A number sign in quotes begins no comment.
func withoutComment(part, before string) string {
	text, _, found := strings.Cut(part, " #")
	if all := before + text; !found || strings.Count(all, `"`)%2 == 1 || strings.Count(all, "'")%2 == 1 {
		return part
	}
	return strings.TrimRight(text, " ")
}

func (w *walker) walkText(n *parse.TextNode, f frame) {
	at := n.Pos
	parts := strings.Split(string(n.Text), "\n")
	for i, part := range parts {
		if i > 0 || strings.HasPrefix(part, "---") {
			f.page.begin(f.indent)
		}
		text := withoutComment(part, f.page.current().text)
		if endsLine := i < len(parts)-1; endsLine {
			text = strings.TrimRight(text, " \t\r")
		}

		if isComment := f.page.atStart() && strings.HasPrefix(strings.TrimSpace(part), "#"); isComment {
			f.page.current().text += "#"
		} else if strings.TrimSpace(text) == "" {
			f.page.current().text += text
		} else {
			f.print(w.newPiece(f, literal, f.placed(text), at), text)
		}
		at += parse.Pos(len(part) + 1)
	}
}

// placed begins a text with its indentation if it opens a line, because YAML depends on that.
func (f frame) placed(text string) string {
	if f.page.atStart() {
		return "\n" + f.page.current().text + text
	}
	return text
}

func (w *walker) walkBranch(word string, b *parse.BranchNode, f frame) {
	head := w.newPiece(f, condition, conditionText(word, b), b.Pos)
	head.branch = b
	v := w.pipeline(b.Pipe, head, f)

	inner := f
	inner.guards = append(slices.Clip(f.guards), guard{head, true})
	inner.variables = maps.Clone(f.variables)
	switch word {
	case "range":
		head.read(v, keys)
		v = v.elements()
		inner.dot = v
	case "with":
		head.read(v, truth)
		inner.dot = v
	default:
		head.read(v, truth)
	}
	for i, variable := range b.Pipe.Decl {
		bound := v
		if isKey := i == 0 && len(b.Pipe.Decl) == 2; isKey {
			bound = v.names()
		}
		inner.variables[variable.Ident[0]] = &bound
	}
	w.walk(b.List, inner)

	if b.ElseList != nil {
		head.needs = append(head.needs, w.newPiece(f, closing, "else of "+head.text, b.ElseList.Pos))
		inner.guards = append(slices.Clip(f.guards), guard{head, false})
		inner.dot = f.dot
		w.walk(b.ElseList, inner)
	}
	head.needs = append(head.needs, w.newPiece(f, closing, "end of "+head.text, b.Pos))
}

// conditionText names a condition on both sides of a change.
func conditionText(word string, b *parse.BranchNode) string { return word + " " + b.Pipe.String() }

func (w *walker) walkAction(pipe *parse.PipeNode, at parse.Pos, f frame) {
	text := "{{ " + pipe.String() + " }}"
	if len(pipe.Decl) > 0 {
		p := w.newPiece(f, action, text, at)
		v := w.pipeline(pipe, p, f).union(value{from: []*piece{p}})
		if cell := f.variables[pipe.Decl[0].Ident[0]]; pipe.IsAssign && cell != nil {
			*cell = cell.union(v)
		} else {
			f.variables[pipe.Decl[0].Ident[0]] = &v
		}
		return
	}

	// An action that trims the line break before it usually brings its own.
	indent, breaks, onlyLayout := layoutOf(pipe)
	if breaks || (!f.page.atStart() && f.in.opensLine(int(at))) {
		f.page.begin(f.indent)
	}
	p := w.newPiece(f, action, f.placed(text), at)
	if f.page.atStart() {
		f.page.current().text += strings.Repeat(" ", indent)
	}

	// The lines of an included text are lines of the document.
	name, isCall := pipe.Cmds[0].Args[0].(*parse.IdentifierNode)
	if isCall && onlyLayout && f.page.atStart() && (name.Ident == "include" || name.Ident == "tpl") {
		inner := f
		inner.indent += indent
		if w.insert(name.Ident, w.arguments(pipe.Cmds[0].Args[1:], p, f), p, inner) {
			return
		}
	} else {
		p.read(w.pipeline(pipe, p, f), whole)
	}

	w.followTexts(p, f)
	f.print(p, placeholder)
}

// layoutOf returns how a pipeline indents its text, whether it begins with a line break, and whether its later commands do nothing else.
func layoutOf(pipe *parse.PipeNode) (indent int, breaks, onlyLayout bool) {
	const maxIndent = 200
	onlyLayout = true
	for i, command := range pipe.Cmds {
		name := command.Args[0].String()
		if name != "nindent" && name != "indent" {
			onlyLayout = onlyLayout && (i == 0 || name == "trim")
			continue
		}

		breaks = breaks || name == "nindent"
		if len(command.Args) > 1 {
			if n, ok := command.Args[1].(*parse.NumberNode); ok {
				indent += int(max(0, min(n.Int64, maxIndent)))
			}
		}
	}
	return indent, breaks, onlyLayout
}

// insert walks the text that include or tpl inserts. It reports false if that text is not known.
func (w *walker) insert(function string, args []value, caller *piece, f frame) bool {
	if len(args) != 2 {
		return false
	}
	f.caller = caller
	caller.needs = append(caller.needs, args[0].from...)

	var found []*definition
	if function == "include" {
		caller.read(args[0], whole)
		found = w.definitionsNamed(args[0])
	} else {
		found = w.textsOf(args[0], caller, f.in)
	}
	for _, d := range found {
		w.enter(d, args[1], f)
	}

	if len(found) == 0 {
		caller.read(args[1].withoutContexts(), whole)
	}
	if len(found) == 0 && function == "include" {
		caller.read(w.foreignValues(), whole)
	}
	return len(found) > 0
}

// foreignValues returns those that no template names. Only a library that was not fetched can be their reader.
func (w *walker) foreignValues() (foreign value) {
	subcharts := w.root.field("Subcharts").data[0].keys()
	for _, d := range w.root.field("Values").elements().data {
		if !w.chart.namedValues()[d.key] && !slices.Contains(subcharts, d.key) && d.key != "global" {
			foreign.data = append(foreign.data, d)
		}
	}
	return foreign
}

var formatVerb = regexp.MustCompile(`%\w`)

// definitionsNamed takes a computed name to mean each definition that has its literal parts.
func (w *walker) definitionsNamed(name value) (found []*definition) {
	all := w.chart.definitions
	if !name.computed {
		for _, text := range name.strings() {
			if all[text] != nil {
				found = append(found, all[text])
			}
		}
		return found
	}

	var parts []string
	for _, text := range name.literals {
		parts = append(parts, formatVerb.Split(text, -1)...)
	}
	for _, d := range name.data {
		if base, ok := d.content.(string); ok && d.name == ".Template.BasePath" {
			parts = append(parts, base)
		}
	}
	for _, candidate := range slices.Sorted(maps.Keys(all)) {
		isFile := all[candidate].tree.Name == bodyName
		lacksPart := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(candidate, part) })
		if !lacksPart && (!isFile || strings.Contains(strings.Join(parts, ""), "/")) {
			found = append(found, all[candidate])
		}
	}
	return found
}

// textsOf returns the templates that tpl gets. Of anything but a text, the caller reads all.
func (w *walker) textsOf(v value, caller *piece, in *definition) (found []*definition) {
	texts := v.strings()
	for _, text := range texts {
		if tree := w.chart.parser.parse(text)[bodyName]; tree != nil && strings.Contains(text, "{{") {
			found = append(found, &definition{file: in.file, source: text, isValue: true, tree: tree})
		}
	}

	if v.computed || len(found) == 0 || len(found) != len(v.data)+len(v.literals) {
		caller.read(v, whole)
		return nil
	}
	return found
}

// capture walks an include or tpl whose text goes into a function, a variable or the middle of a line.
func (w *walker) capture(function string, args []value, caller *piece, f frame) *page {
	f.page = &page{}
	f.indent = 0
	w.insert(function, args, caller, f)
	w.texts = append(w.texts, f.page)
	for _, l := range f.page.lines {
		caller.needs = append(caller.needs, l.pieces...)
	}
	return f.page
}

// followTexts walks the templates inside the values that a piece reads, because tpl may get them.
// They run in another form, so their pieces count as run together with that piece.
func (w *walker) followTexts(p *piece, f frame) {
	first := len(w.pieces)
	f.page = &page{}
	for _, r := range slices.Clone(p.reads) {
		if r.depth != whole {
			continue
		}
		eachString(r.content, func(text string) {
			if !strings.Contains(text, "{{") {
				return
			}
			if tree := w.chart.parser.parse(text)[bodyName]; tree != nil {
				w.enter(&definition{file: f.in.file, source: text, isValue: true, tree: tree}, w.root, f)
			}
		})
	}

	for _, inner := range w.pieces[first:] {
		inner.list = p.list
		inner.guards = p.guards
		p.needs = append(p.needs, inner)
	}
}
