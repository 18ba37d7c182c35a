package types

import (
	"slices"
	"strings"
)

// IsSuffix reports whether a pattern has stars only as its whole first label. Of two such
// patterns, one covers the other, or no name matches both.
func (m NameMatch) IsSuffix() bool {
	first, rest, _ := strings.Cut(string(m), ".")
	return (first == "*" || first == "**") && !strings.Contains(rest, "*")
}

// CommonName returns a name that both patterns select, if there is one. Neither may be AnyName.
func (m NameMatch) CommonName(other NameMatch) (name string, found bool) {
	// Most pairs differ in their domains, and callers try all pairs.
	if a, b := m.ending(), other.ending(); !strings.HasSuffix(a, b) && !strings.HasSuffix(b, a) {
		return "", false
	}

	a, b := m.labels(), other.labels()
	count := max(len(a), len(b))
	padded := func(labels []string) []string {
		return append(slices.Repeat([]string{"*"}, count-len(labels)), labels...)
	}
	a, b = padded(a), padded(b)

	merged := make([]string, count)
	for i := range merged {
		merged[i] = mergeLabels(a[i], b[i])
	}

	// The merge ignores contradictions, so only the patterns themselves can tell whether it has worked.
	name = NameMatch(strings.Join(merged, ".")).Example()
	return name, m.Matches(name) && other.Matches(name)
}

// ending returns the text after the last star, with which all names that m selects end.
func (m NameMatch) ending() string {
	return string(m[strings.LastIndexByte(string(m), '*')+1:])
}

// labels returns those of the shortest names that m selects.
func (m NameMatch) labels() []string {
	return strings.Split(strings.Replace(string(m), "**", "*", 1), ".")
}

// mergeLabels returns a label with the fixed beginnings, middles and ends of both.
func mergeLabels(a, b string) string {
	partsA, partsB := strings.Split(a, "*"), strings.Split(b, "*")
	lastA, lastB := len(partsA)-1, len(partsB)-1
	if lastA == 0 {
		return a
	}
	if lastB == 0 {
		return b
	}

	longer := func(x, y string) []string {
		if len(x) > len(y) {
			return []string{x}
		}
		return []string{y}
	}
	parts := slices.Concat(longer(partsA[0], partsB[0]), partsA[1:lastA], partsB[1:lastB], longer(partsA[lastA], partsB[lastB]))
	return strings.Join(parts, "*")
}
