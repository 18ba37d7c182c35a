package chartalone

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template/parse"
)

// pipeline returns what a pipeline may yield, and records in p what its functions read on the way.
func (w *walker) pipeline(pipe *parse.PipeNode, p *piece, f frame) (result value) {
	for i, command := range pipe.Cmds {
		args := w.arguments(command.Args[1:], p, f)
		if i > 0 {
			args = append(args, result)
		}

		if name, ok := command.Args[0].(*parse.IdentifierNode); ok {
			result = w.call(name.Ident, args, p, f)
			w.noteMutation(name.Ident, command.Args[1:], args, result, p, f)
			continue
		}
		result = w.argument(command.Args[0], p, f)
		if len(args) > 0 {
			result = w.method(result, args, p)
		}
	}
	return result
}

func (w *walker) arguments(nodes []parse.Node, p *piece, f frame) (args []value) {
	for _, n := range nodes {
		args = append(args, w.argument(n, p, f))
	}
	return args
}

func (w *walker) argument(n parse.Node, p *piece, f frame) value {
	switch n := n.(type) {
	case *parse.DotNode:
		return f.dot
	case *parse.FieldNode:
		return f.dot.field(n.Ident...)
	case *parse.VariableNode:
		if v := f.variables[n.Ident[0]]; v != nil {
			return v.field(n.Ident[1:]...)
		}
	case *parse.ChainNode:
		v := w.argument(n.Node, p, f)
		if slices.ContainsFunc(n.Field, isMethod) {
			return v
		}
		return v.field(n.Field...)
	case *parse.PipeNode:
		return w.pipeline(n, p, f)
	case *parse.StringNode:
		return value{literals: []string{n.Text}}
	case *parse.NumberNode:
		return value{literals: []string{n.Text}}
	}
	return value{}
}

// isMethod reports whether a name is that of a method without arguments that gives its receiver in another form.
func isMethod(name string) bool { return name == "AsConfig" || name == "AsSecrets" || name == "AsMap" }

// method follows a call such as .Files.Get. A computed name or a pattern means each file that begins like it.
func (w *walker) method(receiver value, args []value, p *piece) value {
	for _, arg := range args {
		p.read(arg, whole)
	}
	if !slices.ContainsFunc(receiver.data, func(d datum) bool { return strings.HasPrefix(d.name, ".Files.") }) {
		return value{computed: true}
	}

	names := args[0].strings()
	if args[0].computed || len(names) == 0 {
		names = []string{slices.Concat(args[0].literals, []string{""})[0] + "*"}
	}

	files := w.root.field("Files").data[0]
	var found value
	for _, name := range names {
		end := strings.IndexAny(name, "%*?[{")
		if end < 0 {
			found.data = append(found.data, files.child(name))
			continue
		}
		for _, file := range files.keys() {
			if strings.HasPrefix(file, name[:end]) && !strings.HasSuffix(file, ".md") {
				found.data = append(found.data, files.child(file))
			}
		}
	}

	if receiver.data[0].key == "Glob" {
		p.read(found, truth)
		return value{fields: map[string]value{anyKey: found}}
	}
	if receiver.data[0].key == "Lines" {
		p.read(found, whole)
	}
	return found
}

// call follows the functions that pass on their arguments, or parts of them. All others read them whole.
func (w *walker) call(name string, args []value, p *piece, f frame) (result value) {
	switch withoutMust(name) {
	case "include", "tpl":
		text := w.capture(name, args, p, f)
		w.followTexts(p, f)
		return value{computed: true, text: text}
	case "sha256sum": // a checksum passes no policy on
		w.texts = slices.DeleteFunc(w.texts, func(text *page) bool { return len(args) == 1 && text == args[0].text })
	case "fromYaml":
		if table, ok := tableOf(args, p); ok {
			return table
		}
	case "dict":
		for pair := range slices.Chunk(args, 2) {
			result = result.union(entry(pair[0], pair[len(pair)-1], p))
		}
		return result

	case "list", "tuple":
		for i, arg := range args {
			result = result.union(value{fields: map[string]value{strconv.Itoa(i): arg}})
		}
		return result

	case "set":
		if len(args) == 3 {
			return args[0].union(entry(args[1], args[2], p))
		}

	case "index", "get":
		if len(args) > 0 {
			return lookUp(args[0], args[1:], p)
		}

	case "hasKey":
		if len(args) > 0 {
			p.read(lookUp(args[0], args[1:], p), keys)
			return result
		}

	case "dig":
		if last := len(args) - 1; last >= 2 {
			return lookUp(args[last], args[:last-1], p).union(args[last-1])
		}

	case "default", "coalesce", "ternary", "or", "and", "required", "merge", "mergeOverwrite", "deepCopy":
		for _, arg := range args {
			p.read(arg, truth)
			result = result.union(arg)
		}
		return result

	case "not", "empty":
		for _, arg := range args {
			p.read(arg, truth)
		}
		return result

	case "kindIs", "typeIs", "len", "keys":
		for _, arg := range args {
			p.read(arg, keys)
		}
		return value{computed: true}

	case "fail":
		return result
	}

	// The result may hold the arguments, as that of first or omit does. Reading them whole covers that, but for contexts.
	result.computed = true
	for _, arg := range args {
		p.read(arg.withoutContexts(), whole)
		result.literals = append(result.literals, arg.literals...)
		result.data = joined(result.data, arg.data, func(d datum) string { return d.name })
	}
	return result
}

var (
	topKey     = regexp.MustCompile(`^(\w+):( |$)`)
	yamlAnchor = regexp.MustCompile(`: +[&*]`)
)

// tableOf follows each key of an included text by itself. Charts compute all their switches in one such table,
// and each policy would otherwise depend on all of them.
func tableOf(args []value, p *piece) (table value, ok bool) {
	if len(args) != 1 || args[0].text == nil {
		return table, false
	}

	table = value{fields: map[string]value{}, isParsed: true}
	var key string
	var moved []*piece
	for _, l := range args[0].text.lines {
		m := topKey.FindStringSubmatch(l.text)
		switch content := strings.TrimSpace(l.text); {
		case content == "" || content[0] == '#':
			continue
		case yamlAnchor.MatchString(content), m == nil && (key == "" || l.text[0] != ' '):
			return table, false
		case m != nil:
			key = m[1]
		}
		table.fields[key] = table.fields[key].union(value{computed: true, from: l.pieces})
		moved = append(moved, l.pieces...)
	}

	p.needs = slices.DeleteFunc(p.needs, func(needed *piece) bool { return slices.Contains(moved, needed) })
	return table, len(moved) > 0
}

// withoutMust returns the function of which a name such as mustMerge is the strict form.
func withoutMust(name string) string {
	if rest, ok := strings.CutPrefix(name, "must"); ok && rest != "" {
		return strings.ToLower(rest[:1]) + rest[1:]
	}
	return name
}

// entry returns a table with one key.
func entry(key, content value, p *piece) value {
	p.read(key, whole)
	if len(key.literals) == 1 && len(key.data) == 0 && !key.computed {
		return value{fields: map[string]value{key.literals[0]: content}}
	}
	return value{fields: map[string]value{anyKey: content}}
}

// lookUp takes a computed key to mean any entry.
func lookUp(table value, path []value, p *piece) value {
	for _, key := range path {
		p.read(key, whole)
		names := key.strings()
		if key.computed || len(names) == 0 {
			table = table.elements()
			continue
		}

		var found value
		for _, name := range names {
			found = found.union(table.field(name))
		}
		table = found
	}
	return table
}

// noteMutation records a function that changes its first argument. Only a variable that holds a dict of
// the template's own has no other names; any other change may reach every piece.
func (w *walker) noteMutation(name string, nodes []parse.Node, args []value, result value, p *piece, f frame) {
	if !slices.Contains([]string{"set", "unset", "merge", "mergeOverwrite"}, withoutMust(name)) || len(nodes) == 0 {
		return
	}

	if variable, ok := nodes[0].(*parse.VariableNode); ok && len(variable.Ident) == 1 {
		if cell := f.variables[variable.Ident[0]]; cell != nil {
			*cell = cell.union(result).union(value{from: []*piece{p}})
		}
		if variable.Ident[0] != "$" && len(args[0].data) == 0 {
			return
		}
	}
	if t := nodes[0].Type(); t == parse.NodePipe || t == parse.NodeIdentifier { // a new dict, or a copy
		return
	}

	for _, arg := range args[1:] {
		p.read(arg.withoutContexts(), whole)
	}
	w.effects = append(w.effects, p)

	if name == "set" && len(args) == 3 {
		for _, d := range lookUp(args[0], args[1:2], p).data {
			p.writes = append(p.writes, d.name)
		}
	}
}

// linkWrites makes each piece need those that set what it reads, as in: set . "enabled" (or .Values.a .Values.b)
func (w *walker) linkWrites() {
	writers := map[string][]*piece{}
	for _, p := range w.pieces {
		for _, r := range p.reads {
			p.needs = append(p.needs, writers[r.name]...)
		}
		for _, name := range p.writes {
			writers[name] = append(writers[name], p)
		}
	}
}
