package repo

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	syntax "text/template/parse"
	"time"

	"helm.sh/helm/v3/pkg/chart"

	"github.com/weirnet/weir/internal/offline/manifests"
)

var randomFunction = regexp.MustCompile(`\b(rand(AlphaNum|Alpha|Numeric|Ascii|Int)|uuidv4|now)\b`)

// started is what the function now gives to all charts.
var started = time.Now()

// steadyTemplates gives each call of a random function a fixed result, so that both sides of a comparison get the
// same names. Helm's engine takes no other functions, so the texts are edited. It reports whether there was such a call.
func steadyTemplates(templates map[string]*chart.File) (found bool) {
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		t := templates[name]
		if !manifests.Contains(t.Data, "rand", "uuidv4", "now") || !randomFunction.Match(t.Data) {
			continue
		}

		text := string(t.Data)
		calls := randomCalls(text)
		for i, call := range slices.Backward(calls) {
			replacement, definition := steadyCall(call.Ident, fmt.Sprint(name, i))
			text = text[:call.Pos] + replacement + text[int(call.Pos)+len(call.Ident):] + definition
		}
		t.Data = []byte(text)
		found = found || len(calls) > 0
	}
	return found
}

// steadyCall returns what replaces the name of a function, and a definition that this needs.
func steadyCall(function, seed string) (replacement, definition string) {
	sum := sha256.Sum256([]byte(seed))
	switch function {
	case "now":
		return fmt.Sprintf("(toDate %q %q)", time.RFC3339, started.Format(time.RFC3339)), ""
	case "uuidv4":
		return fmt.Sprintf(`(print "%x-%x-%x-%x-%x")`, sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16]), ""
	case "randInt":
		return "min", ""
	}

	alphabet := "bcdfghjklmnpqrstvwxz"
	if function == "randNumeric" {
		alphabet = "123456789"
	}
	var letters strings.Builder
	for _, b := range sum {
		letters.WriteByte(alphabet[int(b)%len(alphabet)])
	}

	name := fmt.Sprintf("weir.random.%x", sum[:8])
	return fmt.Sprintf("include %q", name), fmt.Sprintf(`{{ define %q }}{{ repeat (int (add1 (div . 32))) %q | trunc (int .) }}{{ end }}`, name, letters.String())
}

// randomCalls returns the names of random functions in a template, in their order. A wrong template has none.
func randomCalls(text string) (calls []*syntax.IdentifierNode) {
	var visit func(n syntax.Node)
	visitBranch := func(b *syntax.BranchNode) {
		visit(b.Pipe)
		visit(b.List)
		if b.ElseList != nil {
			visit(b.ElseList)
		}
	}
	visit = func(n syntax.Node) {
		switch n := n.(type) {
		case *syntax.IdentifierNode:
			if randomFunction.MatchString(n.Ident) {
				calls = append(calls, n)
			}
		case *syntax.ListNode:
			for _, child := range n.Nodes {
				visit(child)
			}
		case *syntax.PipeNode:
			for _, command := range n.Cmds {
				for _, arg := range command.Args {
					visit(arg)
				}
			}
		case *syntax.ActionNode:
			visit(n.Pipe)
		case *syntax.ChainNode:
			visit(n.Node)
		case *syntax.IfNode:
			visitBranch(&n.BranchNode)
		case *syntax.WithNode:
			visitBranch(&n.BranchNode)
		case *syntax.RangeNode:
			visitBranch(&n.BranchNode)
		}
	}

	trees := map[string]*syntax.Tree{}
	body := syntax.New("")
	body.Mode = syntax.SkipFuncCheck
	if _, err := body.Parse(text, "", "", trees); err != nil {
		return nil // Helm reports it
	}
	for _, tree := range trees {
		visit(tree.Root)
	}
	slices.SortFunc(calls, func(a, b *syntax.IdentifierNode) int { return int(a.Pos - b.Pos) })
	return calls
}

// separateNames numbers the workloads to which one random call, as in a loop, has given the same name.
func separateNames(objects []*object) {
	count := map[string]int{}
	for _, o := range objects {
		if !o.IsWorkload() || o.Name() == "" {
			continue
		}
		id := o.id("")
		count[id]++
		if count[id] > 1 {
			manifests.Field(o.Node, "metadata", "name").Value += fmt.Sprint("-", count[id])
		}
	}
}
