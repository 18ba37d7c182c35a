package yamltext

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	// PolicyKindLine matches the line that gives a document or a template the kind of a policy.
	PolicyKindLine = regexp.MustCompile(`(?m)^\s*kind: *"?\w*NetworkPolicy\b`)
	// DefinesPolicy matches a policy, or a setting of one, in a template or a program.
	DefinesPolicy = regexp.MustCompile(`(?i)kind\W+\w*(NetworkPolicy|NetworkSet|CIDRGroup)\b|network_?polic\w*["']? *[:.=+("{]|\bpolicyTypes\b`)
)

// IsPolicyKind reports whether a kind is a network policy, or a set of addresses to which policies refer.
func IsPolicyKind(kind any) bool {
	name, _ := kind.(string)
	return strings.HasSuffix(name, "NetworkPolicy") || strings.HasSuffix(name, "NetworkSet") || name == "CiliumCIDRGroup"
}

// HoldsPolicy reports whether another program may make policies from the object. The line is 0 if it is not known.
func (o *Object) HoldsPolicy() (line int, found bool) {
	line, found = embeddedPolicy(o.Node)
	return line, found || generatesByExpression(o)
}

// generatesByExpression reports whether a rule of Kyverno makes or changes policies with CEL.
func generatesByExpression(o *Object) (found bool) {
	if strings.HasSuffix(o.Kind(), "GeneratingPolicy") || strings.HasSuffix(o.Kind(), "MutatingPolicy") {
		EachScalar(Field(o.Node, "spec"), "", func(_ string, n *yaml.Node) {
			found = found || strings.Contains(strings.ToLower(n.Value), "networkpolic")
		})
	}
	return found
}

// embeddedPolicy finds a policy inside another object, such as a rule of Kyverno that generates one.
func embeddedPolicy(n *yaml.Node) (line int, found bool) {
	hasBody := func(key string) bool { return KeyIndex(n, key) >= 0 }
	if (&Object{Node: n}).IsPolicy() && slices.ContainsFunc([]string{"spec", "specs", "data", "clone"}, hasBody) {
		return n.Line, true
	}
	if strings.Contains(n.Value, "NetworkPolicy") && PolicyKindLine.MatchString(n.Value) {
		return n.Line, true
	}

	for _, child := range n.Content {
		if line, found := embeddedPolicy(child); found {
			return line, true
		}
	}
	return 0, false
}
