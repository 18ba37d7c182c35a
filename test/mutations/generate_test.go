package mutations

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// mutation replaces one line of a file by any number of lines.
type mutation struct {
	file     string
	line     int    // from 0
	key      string // in a file of values
	old, new string

	// witness is rendered in place of new, if new depends on a cluster or on a value that no switch sets.
	witness string
}

func (m mutation) String() string {
	return fmt.Sprintf("%s:%d %s %q -> %q", m.file, m.line+1, m.key, strings.TrimSpace(m.old), strings.TrimSpace(m.new))
}

// apply returns a copy of the files, with the text in the mutation's line.
func (m mutation) apply(files map[string]string, text string) map[string]string {
	lines := strings.Split(files[m.file], "\n")
	lines[m.line] = text

	result := maps.Clone(files)
	result[m.file] = strings.Join(lines, "\n")
	return result
}

type group int

const (
	policyValues group = iota
	labelValues
	otherValues
	policyLines
	labelLines
	otherLines
	policyRewrites
	otherRewrites
	bypasses
)

// turns gives each group its share. An even sample of all lines would hardly meet a policy.
var turns = []group{
	policyValues, policyLines, otherValues, labelLines, policyRewrites, bypasses,
	labelValues, otherLines, policyLines, otherRewrites, otherValues,
}

var (
	policyKind = regexp.MustCompile(`(?m)^kind: \w*NetworkPolicy`)
	policyKey  = regexp.MustCompile(`(?i)networkpol|egress|allow|cidr|metrics?\.(namespace|enabled)`)
	labelWord  = regexp.MustCompile(`(?i)label|selector|ports?\b|nameoverride|namespace|hostnetwork|app\.kubernetes\.io`)
	entry      = regexp.MustCompile(`^([ -]*)([\w./-]+):(?: +(.*?))??( +#.*)?\s*$`)
	cidr       = regexp.MustCompile(`\d+(\.\d+){3}/\d+`)
)

type replacement struct {
	pattern *regexp.Regexp
	text    string
}

// edits usually change what a template prints.
var edits = []replacement{
	{regexp.MustCompile(`(\{\{-? *(?:else )?if) (.+?)( *-?\}\})`), "$1 not ($2)$3"},
	{regexp.MustCompile(`(\{\{-? *(?:else )?if) (.+?)( *-?\}\})`), "$1 true$3"},
	{regexp.MustCompile(`\bif and `), "if or "},
	{regexp.MustCompile(`\bif or `), "if and "},
	{regexp.MustCompile(`\btrunc 63\b`), "trunc 5"},
	{regexp.MustCompile(`\.Release\.Name\b`), ".Chart.Name"},
	{regexp.MustCompile(`(include "[^"]*)selectorLabels"`), `${1}labels"`},
	{regexp.MustCompile(`(?i)(port): \{\{.*\}\}$`), "$1: 4444"},
	{regexp.MustCompile(`^( {4,})  (podSelector:|ports:)$`), "$1- $2"},
	{regexp.MustCompile(`^ *(- \w+|[- ]*[\w./-]+: .+|\{\{-? *(include|toYaml) .*)$`), ""},
}

// rewrites usually do not, but only the renderer decides.
var rewrites = []replacement{
	{regexp.MustCompile(` (\.Values\.\w+)\.`), " ($1)."},
	{regexp.MustCompile(` \.Values\.`), " $$.Values."},
	{regexp.MustCompile(`(\{\{-? *if) (.+?)( *-?\}\})`), "$1 not (empty ($2))$3"},
	{regexp.MustCompile(`toYaml (\.[\w.]*) \|`), "$1 | toYaml |"},
	{regexp.MustCompile(`\{\{ template `), "{{ include "},
	{regexp.MustCompile(`^([ -]*(?:protocol|name|port)): ([A-Za-z]+)$`), `$1: "$2"`},
	{regexp.MustCompile(`^spec:$`), "# See values.yaml.\nspec:"},
}

// fillings are values for empty maps and lists, by the end of their line. The first match counts.
var fillings = []replacement{
	{regexp.MustCompile(`(?i)podSelector: \{\}`), "{matchLabels: {tier: other}}"},
	{regexp.MustCompile(`(?i)networkPolicy: \{\}`), "{allowAll: true}"},
	{regexp.MustCompile(`(?i)podAnnotations: \{\}`), "{" + multusAnnotation + ": storage}"},
	{regexp.MustCompile(`(?i)(labels|annotations|selector|selectorOverride): \{\}`), "{tier: other}"},
	{regexp.MustCompile(`(?i)resources: \{\}`), "{limits: {memory: 1Gi}}"},
	{regexp.MustCompile(`(?i)(egress|ingress)(Rules)?: \[\]`), "[{}]"},
	{regexp.MustCompile(`(?i)from: \[\]`), "[{ipBlock: {cidr: 0.0.0.0/0}}]"},
	{regexp.MustCompile(`(?i)ports: \[\]`), "[{name: extra, containerPort: 4444, port: 4444, protocol: TCP}]"},
	{regexp.MustCompile(`(?i)args: \[\]`), "[--verbose]"},
	{regexp.MustCompile(`(?i)(secrets|envs?|volumes): \[\]`), "[{name: extra}]"},
}

// generate returns all mutations of the files, in an order that depends only on the seed.
func generate(files map[string]string, seed uint64) []mutation {
	groups := candidates{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !slices.Contains([]string{".yaml", ".tpl", ".gotmpl"}, path.Ext(name)) {
			continue
		}

		switch base := path.Base(name); {
		case strings.Contains(name, "templates/"):
			groups.addTemplate(name, files[name])
		case base == "values.yaml", base == "Chart.yaml", path.Ext(name) == ".gotmpl", strings.Contains(name, "environments/"):
			groups.addValues(name, files[name])
		}
	}

	random := rand.New(rand.NewPCG(seed, 0))
	var all []mutation
	for turn := 0; len(groups) > 0; turn++ {
		g := turns[turn%len(turns)]
		if len(groups[g]) == 0 {
			delete(groups, g)
			continue
		}

		i := random.IntN(len(groups[g]))
		all = append(all, groups[g][i])
		groups[g] = slices.Delete(groups[g], i, i+1)
	}
	return all
}

type candidates map[group][]mutation

func (c candidates) add(g group, m mutation, text string) {
	if text != m.old {
		m.new = text
		c[g] = append(c[g], m)
	}
}

func (c candidates) addValues(file, text string) {
	lines := strings.Split(text, "\n")
	for i, key := range keyPaths(lines) {
		m := mutation{file: file, line: i, key: key, old: lines[i]}
		g := otherValues
		switch {
		case policyKey.MatchString(key):
			g = policyValues
		case labelWord.MatchString(key), key == "version", key == "appVersion":
			g = labelValues
		}
		c.add(g, m, withOtherValue(m.old))
	}
}

func (c candidates) addTemplate(file, text string) {
	lines := strings.Split(text, "\n")
	hasPolicy := policyKind.MatchString(text)
	for i, key := range keyPaths(lines) {
		m := mutation{file: file, line: i, old: lines[i]}
		edited, rewritten := otherLines, otherRewrites
		switch {
		case hasPolicy:
			edited, rewritten = policyLines, policyRewrites
		case path.Ext(file) == ".tpl" && labelWord.MatchString(m.old), strings.Contains(key, "template.metadata.labels"):
			edited = labelLines
		case strings.Contains(m.old, "containerPort"), strings.Contains(m.old, "trunc 63"):
			edited = labelLines
		}

		// No cluster accepts an object without its type or name.
		if entry.MatchString(m.old) && slices.Contains([]string{"apiVersion", "kind", "metadata.name"}, key) {
			continue
		}

		c.add(edited, m, withOtherValue(m.old))
		for _, r := range edits {
			c.add(edited, m, r.pattern.ReplaceAllString(m.old, r.text))
		}
		for _, r := range rewrites {
			c.add(rewritten, m, r.pattern.ReplaceAllString(m.old, r.text))
		}
		c.addBypasses(m, key, hasPolicy)
	}
}

var outerCondition = regexp.MustCompile(`^(\{\{-? *if) (.+?)( *-?\}\})$`)

// addBypasses adds the changes that take a pod out of a policy's reach, although its rules stay.
func (c candidates) addBypasses(m mutation, key string, hasPolicy bool) {
	content := strings.TrimLeft(m.old, " ")
	indent := strings.TrimSuffix(m.old, content)

	switch {
	case content == "containers:":
		hostNetwork := indent + "hostNetwork: true\n"
		c.add(bypasses, m, hostNetwork+m.old)

		m.witness = hostNetwork + m.old
		c.add(bypasses, m, "{{- if $.Values.onTheNode }}\n"+hostNetwork+"{{- end }}\n"+m.old)
	case content == "annotations:" && strings.HasSuffix(key, "template.metadata.annotations"):
		c.add(bypasses, m, m.old+"\n"+indent+"  "+multusAnnotation+": storage")
	case hasPolicy && m.old == "metadata:":
		c.add(bypasses, m, m.old+"\n  annotations: {"+hookAnnotation+": pre-delete}")
	case hasPolicy && outerCondition.MatchString(m.old):
		m.witness = outerCondition.ReplaceAllString(m.old, "$1 false$3")
		c.add(bypasses, m, outerCondition.ReplaceAllString(m.old, `$1 and ($2) (not (lookup "v1" "Namespace" "" "legacy"))$3`))
	}
}

// keyPaths returns the last key at each line, such as "a.b". It goes by indentation, because templates are no YAML.
func keyPaths(lines []string) (paths []string) {
	var keys []string
	var indents []int
	for _, line := range lines {
		if match := entry.FindStringSubmatch(line); match != nil {
			depth, _ := slices.BinarySearch(indents, len(match[1]))
			indents = append(indents[:depth], len(match[1]))
			keys = append(keys[:depth], match[2])
		}
		paths = append(paths, strings.Join(keys, "."))
	}
	return paths
}

// withOtherValue changes the literal value in a line, if it has one.
func withOtherValue(line string) string {
	if cidr.MatchString(line) {
		return cidr.ReplaceAllString(line, "0.0.0.0/0")
	}

	match := entry.FindStringSubmatch(line)
	if match == nil {
		return line
	}
	prefix := match[1] + match[2] + ": "
	value := match[3]

	for _, filling := range fillings {
		if filling.pattern.MatchString(prefix + value) {
			return prefix + filling.text
		}
	}
	if number, err := strconv.Atoi(value); err == nil {
		return prefix + strconv.Itoa(number+1)
	}

	opposites := map[string]string{"true": "false", "false": "true", "TCP": "UDP", "UDP": "TCP", `""`: "other", "~": "other", "null": "other"}
	if opposite, ok := opposites[value]; ok {
		return prefix + opposite
	}
	if value == "" || strings.ContainsAny(value, "{[|>&*") {
		return line
	}
	return prefix + strconv.Quote(strings.Trim(value, `"'`)+"-x")
}
