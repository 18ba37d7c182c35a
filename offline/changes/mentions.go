package changes

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var (
	otherKind      = regexp.MustCompile(`(?m)^kind: (Deployment|\w+Set|\w*Job|Pod|Service\w*|ConfigMap|Secret|\w*Role\w*)\b`)
	lastConditions = regexp.MustCompile(`((^|\n)\{\{-? *(if|range|with)\b.*)+$`)
	commentLine    = regexp.MustCompile(`(?m)^\s*((#|//)[^{\n]*)?\n`)
)

// leaves is the scalars of YAML by their paths, such as ".ports[0].name".
type leaves map[string]string

// add takes the scalars of a plain value. A text of values is taken apart too.
func (l leaves) add(path string, value any) {
	switch v := value.(type) {
	case nil:
	case map[string]any:
		if len(v) == 0 {
			l[path] = "{}"
		}
		target, _ := v["target"].(map[string]any)
		if (yamltext.IsPolicyKind(v["kind"]) && v["group"] == nil) || yamltext.IsPolicyKind(target["kind"]) {
			path += ".NetworkPolicy" // with a group, it only names the kind
		}
		for key, child := range v {
			l.add(path+"."+key, child)
		}
	case []any:
		if len(v) == 0 {
			l[path] = "[]"
		}
		for i, child := range v {
			l.add(fmt.Sprintf("%s[%d]", path, i), child)
		}
	default:
		l[path] = fmt.Sprint(v)
		if valuesField.MatchString(path) {
			if docs, err := yamltext.ParseObjects([]byte(l[path])); err == nil && len(docs) == 1 && len(docs[0].Node.Content) > 0 {
				delete(l, path)
				l.add(path, yamltext.PlainValue(docs[0].Node))
			}
		}
	}
}

func leavesOf(value any) leaves {
	l := leaves{}
	l.add("", value)
	return l
}

// documentLeaves leaves out schemas, and the metadata of objects, which decide no verdict.
func documentLeaves(docs []*yamltext.Object) leaves {
	l := leaves{}
	for i, o := range docs {
		if o.Kind() == "CustomResourceDefinition" || yamltext.KeyIndex(o.Node, "$schema") >= 0 {
			continue
		}
		value := yamltext.PlainValue(o.Node)
		if fields, ok := value.(map[string]any); ok && o.IsPolicy() {
			fields["metadata"] = o.Namespace()
		}
		l.add(fmt.Sprintf("[%d]", i), value)
	}
	return l
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// changedLeaves returns the path and value of each scalar that only one side has. Positions in
// lists count only inside a policy, so that a new neighbour is no change of one.
func changedLeaves(old, now leaves) (changed [][2]string) {
	count := map[[2]string]int{}
	for i, side := range []leaves{old, now} {
		for path, value := range side {
			at := len(path)
			if word := policyWord.FindStringIndex(path); word != nil {
				at = word[0]
			}
			count[[2]string{listIndex.ReplaceAllString(path[:at], "") + path[at:], value}] += 2*i - 1
		}
	}

	maps.DeleteFunc(count, func(_ [2]string, n int) bool { return n == 0 })
	return slices.SortedFunc(maps.Keys(count), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
}

// policySetting names a changed scalar that belongs to a policy, or is a label of
// pods that policies select; "" if there is none.
func policySetting(changed [][2]string, selected map[string]bool) string {
	for _, leaf := range changed {
		path, value := leaf[0], leaf[1]
		label := labelPath.FindStringSubmatch(path)
		if (path == ".resources" || path == ".components") && policyWord.MatchString(value) {
			return "whether " + value + " is deployed"
		}
		if policyWord.MatchString(path) || isPolicyText(value) || (label != nil && selected[label[1]]) {
			return settingAt(path)
		}
	}
	return ""
}

// isPolicyText reports whether a text, such as an inline patch, has a policy in any style of YAML.
func isPolicyText(text string) bool {
	if !policyWord.MatchString(text) {
		return false
	}
	docs, _ := yamltext.ParseObjects([]byte(text)) // a template has only its lines
	return yamltext.PolicyKindLine.MatchString(text) || slices.ContainsFunc(docs, (*yamltext.Object).IsPolicy)
}

// settingAt names a field by its path, or else the policy that it lies in.
func settingAt(path string) string {
	around, _, inPolicy := strings.Cut(path, ".NetworkPolicy.")
	around = strings.TrimPrefix(around, ".")
	switch {
	case !inPolicy:
		return around
	case around == "":
		return "a policy"
	}
	return "a policy in " + around
}

// policyText returns the documents of a template or a program that define policies, without
// comments, and with the conditions before their separators.
func policyText(text []byte) string {
	var out strings.Builder
	previous := ""
	for part := range k8s.HelmSections(commentLine.ReplaceAllString(string(yamltext.ASCII(text))+"\n", "")) {
		isSchema := strings.Contains(part, "kind: CustomResourceDefinition")
		isSet := strings.Contains(part, "NetworkSet") // otherKind would take it for a workload
		if !isSchema && yamltext.DefinesPolicy.MatchString(part) && (isSet || yamltext.PolicyKindLine.MatchString(part) || !otherKind.MatchString(part)) {
			out.WriteString(lastConditions.FindString(previous) + part)
		}
		previous = part
	}
	return out.String()
}

// policyBlocks narrows YAML that is a template to its policies and their settings, with the actions around them.
func policyBlocks(text string) string {
	lines := strings.Split(text, "\n")
	keep := make([]bool, len(lines))
	for i, line := range lines {
		if !keep[i] && yamltext.DefinesPolicy.MatchString(line) {
			keepBlock(lines, i, keep)
		}
	}

	var out strings.Builder
	for i, line := range lines {
		if keep[i] {
			out.WriteString(line + "\n")
		}
	}
	return out.String()
}

// keepBlock marks the mapping around a line. Of the neighbours of a setting it marks only the actions.
func keepBlock(lines []string, at int, keep []bool) {
	indent := strings.Repeat(" ", len(lines[at])-len(strings.TrimLeft(lines[at], " -")))
	isAction := func(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "{") }
	inMapping := func(line string) bool { return strings.HasPrefix(line, indent) || isAction(line) }
	isSetting := policyKey.MatchString(lines[at]) && !yamltext.DefinesPolicy.MatchString(policyKey.ReplaceAllString(lines[at], ""))

	first := at
	for first > 0 && inMapping(lines[first-1]) {
		first--
	}
	// The first field of a list's item has the dash in its indentation.
	if first > 0 && len(indent) >= 2 && strings.HasPrefix(lines[first-1], indent[2:]+"- ") && !strings.HasPrefix(lines[at], indent[2:]+"- ") {
		first--
	}

	inSetting := false
	for i := first; i <= at || (i < len(lines) && inMapping(lines[i])); i++ {
		isBelow := strings.HasPrefix(lines[i], indent+" ") || strings.HasPrefix(lines[i], indent+"- ") || isAction(lines[i])
		inSetting = i == at || (inSetting && isBelow)
		keep[i] = keep[i] || !isSetting || inSetting || isAction(lines[i])
	}
}
