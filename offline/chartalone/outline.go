package chartalone

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// policyKind matches the line that makes an object a policy, or something that policies name or select.
	policyKind = regexp.MustCompile(`\bkind"?: *["']?(\w*NetworkPolicy|CiliumCIDRGroup|\w*NetworkSet|HostEndpoint|Tier\b)`)
	// policyName matches such a kind anywhere, and policyWord the names that charts give to the parts of policies.
	policyName = regexp.MustCompile(`NetworkPolicy|CIDRGroup|NetworkSet|HostEndpoint`)
	policyWord = regexp.MustCompile(`(?i)network[-_.]?polic|netpol`)

	kindField = regexp.MustCompile(`^(?:\{.*?)?"?\bkind"?: *["']?(\w*)`)
	keyField  = regexp.MustCompile(`^["']?([^\s"'{#][^\s"']*?)["']?:(\s|$)`)
)

// outline follows the keys of YAML by their indentation, because neither a template nor a forced rendering need be valid YAML.
type outline struct{ open []level }

type level struct {
	indent int
	path   string
}

// enter returns the keys above a line and its own, as in ".spec.ingress".
func (o *outline) enter(line string) string {
	content := strings.TrimLeft(line, " -")
	indent := len(line) - len(content)

	path := ""
	above := slices.IndexFunc(o.open, func(l level) bool { return l.indent >= indent })
	if above < 0 {
		above = len(o.open)
	}
	if above > 0 {
		path = o.open[above-1].path
	}

	// A line without a key closes no level, because an action may indent its text by itself.
	if m := keyField.FindStringSubmatch(content); m != nil {
		path += "." + m[1]
		o.open = append(o.open[:above], level{indent, path})
	}
	return path
}

// isBelow reports whether a path is that of a key, or lies below it.
func isBelow(path, key string) bool { return strings.HasPrefix(path+".", key+".") }

// isDecoration reports whether a path of a policy's document has no say in verdicts. Policies select sets and hosts by their labels.
func isDecoration(path, kind string) bool {
	isSelected := strings.HasSuffix(kind, "Set") || strings.HasSuffix(kind, "Group") || kind == "HostEndpoint"
	return isBelow(path, ".metadata.annotations") || (isBelow(path, ".metadata.labels") && !isSelected)
}

// kindIn returns the kind that a line gives to its document, or "".
func kindIn(line string) string {
	if m := kindField.FindStringSubmatch(line); m != nil {
		return m[1]
	}
	return ""
}

// IsPolicyKind reports whether a kind is that of a policy, or of a set, host or tier that policies name.
func IsPolicyKind(kind string) bool { return policyKind.MatchString("kind: " + kind) }
