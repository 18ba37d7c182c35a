package changes

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
)

// valueReference matches the values or a variable, with the fields and the quoted keys that follow.
const valueReference = `((?:index|get|hasKey) +)?(\$?\.Values|\$\w+)((?:\.\w+)*)((?: +"[^"]+")*)`

var (
	valueUse     = regexp.MustCompile(valueReference)
	valueAlias   = regexp.MustCompile(`\{\{-? *(\$\w+) *:= *` + valueReference + ` *-?\}\}`)
	digCall      = regexp.MustCompile(`\bdig((?: +"[^"]+")+) +(?:\w+|"[^"]*") +(\$\w+(?:\.\w+)*)`) // keys, a default, a variable
	quotedKey    = regexp.MustCompile(`"([^"]+)"`)
	templatePart = regexp.MustCompile(`\n---|\{\{-?\s*define\b`)
)

// valuesOfPolicies returns the paths of the values that templates of policies use, by the folder of their chart.
func (s *side) valuesOfPolicies() map[string][]string {
	used := map[string][]string{}
	for name := range s.files {
		if !s.isTemplate(name) {
			continue
		}
		text := s.text(name)
		byName := policyWord.MatchString(path.Base(name))
		if byName || yamltext.Contains(text, "olicy") { // much quicker than the expressions
			chart := s.chartOf(name)
			used[chart] = sortedUnion(used[chart], valuesUsedIn(string(text), byName))
		}
	}
	return used
}

// valuesUsedIn returns the paths of the values in the policies of a template, or in all its parts.
// A variable that only names a value is no use of all that lies below.
func valuesUsedIn(template string, allParts bool) (used []string) {
	aliases := map[string][]string{".Values": {""}, "$.Values": {""}}
	pathsOf := func(m []string) (paths []string) {
		below := m[2]
		if m[0] != "" {
			for _, key := range quotedKey.FindAllStringSubmatch(m[3], -1) {
				below += "." + key[1]
			}
		}

		// A variable that holds the top context, as in $root.Values.a.
		if rest, ok := strings.CutPrefix(below, ".Values."); ok && aliases[m[1]] == nil {
			return []string{"." + rest}
		}
		for _, above := range aliases[m[1]] {
			paths = append(paths, above+below)
		}
		return paths
	}

	const maxPaths = 20 // of one variable; aliases of aliases would multiply
	template = digCall.ReplaceAllString(template, "index $2$1")
	rest := valueAlias.ReplaceAllStringFunc(template, func(action string) string {
		m := valueAlias.FindStringSubmatch(action)
		paths := sortedUnion(aliases[m[1]], pathsOf(m[2:]))
		if len(paths) > maxPaths {
			return action
		}
		aliases[m[1]] = paths
		return ""
	})

	for _, part := range templatePart.Split(rest, -1) {
		if title, _, _ := strings.Cut(part, "\n"); allParts || policyWord.MatchString(title) || yamltext.PolicyKindLine.MatchString(part) {
			for _, m := range valueUse.FindAllStringSubmatch(part, -1) {
				used = append(used, pathsOf(m[1:])...)
			}
		}
	}
	return slices.DeleteFunc(used, func(path string) bool { return path == "" })
}

// usedValueAmong returns a changed value that a policy uses, or "". A file inside a chart is only for that
// chart and its dependencies.
func (c *comparison) usedValueAmong(name string, changed [][2]string) string {
	byChart := c.policyValues()
	charts := slices.Sorted(maps.Keys(byChart))
	if dir := cmp.Or(c.now.chartOf(name), c.old.chartOf(name)); dir != "" {
		charts = c.chartGraph().family(dir)
	}

	nested := valuesName.MatchString(name) // below a release, or below the name of a subchart
	for _, chart := range charts {
		for _, use := range byChart[chart] {
			if slices.ContainsFunc(changed, func(leaf [2]string) bool { return mayChange(leaf, use, nested) }) {
				return use[1:]
			}
		}
	}
	return ""
}

// mayChange reports whether a changed leaf is a used value, lies below it, or is an action that may write it.
func mayChange(leaf [2]string, use string, nested bool) bool {
	if at := strings.Index(leaf[0]+".", use+"."); at == 0 || (at > 0 && nested) {
		return true
	}
	return strings.Contains(leaf[1], "{{") && strings.HasPrefix(use, leaf[0]+".")
}
