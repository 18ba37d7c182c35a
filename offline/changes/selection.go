package changes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/objects"
)

// selection is what the policies of both sides ask of pods and namespaces. It tells which values of
// an input that is not rendered can alter a verdict.
type selection struct {
	byKey      map[string][]labels.Requirement // by the key that a pod or a namespace has
	podValues  map[string]bool                 // those that are asked of the labels of pods
	namespaces map[string]map[string]string    // their labels

	// The parts about namespaces of all selectors, and of the allowed peers that ask nothing else. Keys are Selector.Key.
	scopes, admitted map[string]labels.Selector
}

func newSelection(readings []Reading) *selection {
	s := &selection{
		byKey:      map[string][]labels.Requirement{},
		podValues:  map[string]bool{},
		namespaces: map[string]map[string]string{},
		scopes:     map[string]labels.Selector{},
		admitted:   map[string]labels.Selector{},
	}

	for _, r := range readings {
		maps.Copy(s.namespaces, r.Namespaces)
		for _, p := range r.Policies {
			s.addPolicy(p)
		}
	}
	return s
}

func (s *selection) addPolicy(p *types.Policy) {
	if !p.Nodes {
		s.add(p.Subject, false)
	}
	for _, rule := range p.Rules {
		for _, peer := range rule.Peers {
			if peer.Labels != nil && peer.Name == "" && peer.Entity == "" {
				s.add(*peer.Labels, rule.Verdict == types.Allow)
			}
		}
	}
}

func (s *selection) add(selector labels.Selector, allowed bool) {
	var scope []labels.Requirement
	wholeNamespaces := true

	for r := range selector.All() {
		key, ofNamespace := strings.CutPrefix(r.Key, labels.KeyNamespaceLabels+".")
		switch {
		case r.Key == labels.KeyCluster || (r.Key == labels.KeyPodNamespace && r.Operator == labels.Exists):
		case r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName:
			scope = append(scope, r)
		case ofNamespace:
			scope = append(scope, r)
			s.byKey[key] = append(s.byKey[key], r)
		default:
			s.byKey[key] = append(s.byKey[key], r)
			wholeNamespaces = wholeNamespaces && (r.Operator == labels.NotIn || r.Operator == labels.DoesNotExist)
			for _, value := range r.Values {
				s.podValues[value] = true
			}
		}
	}

	if part := labels.NewSelector(scope...); !part.IsEmpty() {
		s.scopes[part.Key()] = part
		if allowed && wholeNamespaces {
			s.admitted[part.Key()] = part
		}
	}
}

// selectsLabel reports whether some selector tells a pod or a namespace with the label from one without it.
func (s *selection) selectsLabel(key, value string) bool {
	unknown := strings.Contains(value, "${") || strings.Contains(value, "{{")
	return slices.ContainsFunc(s.byKey[key], func(r labels.Requirement) bool {
		byValue := r.Operator == labels.In || r.Operator == labels.NotIn
		return unknown || !byValue || slices.Contains(r.Values, value)
	})
}

// selectsNamespace reports whether a selector is meant for this namespace, and not for all.
func (s *selection) selectsNamespace(name string) bool { return s.matchesAny(s.scopes, name) }

// admitsNamespace reports whether a rule allows connections with any pod, if only it is in this namespace.
func (s *selection) admitsNamespace(name string) bool { return s.matchesAny(s.admitted, name) }

func (s *selection) matchesAny(selectors map[string]labels.Selector, namespace string) bool {
	own := labels.PodLabels(labels.Pod{Namespace: namespace, NamespaceLabels: s.namespaces[namespace]})
	for _, selector := range selectors {
		if namespace != "" && selector.Matches(own) {
			return true
		}
	}
	return false
}

// setting is a value that can alter a verdict.
type setting struct{ words, path, value string }

// changedSetting describes one that only one of two inputs has; "" if there is none.
func (s *selection) changedSetting(old, now leaves) string {
	return firstChange(s.settingsIn(old), s.settingsIn(now))
}

func firstChange(old, now []setting) (words string) {
	count := map[setting]int{}
	for i, side := range [][]setting{old, now} {
		for _, one := range side {
			count[one] += 2*i - 1
		}
	}

	for one, n := range count {
		if n != 0 {
			words = min(cmp.Or(words, one.words), one.words)
		}
	}
	return words
}

func (s *selection) settingsIn(l leaves) (found []setting) {
	for path, value := range l {
		if m := listedLabel.FindStringSubmatch(path); m != nil {
			path, value = m[2]+"."+value, l[m[1]+".value"]
		}

		path = strings.ReplaceAll(listIndex.ReplaceAllString(path, ""), `\`, "")
		if words := s.describe(path, value); words != "" {
			found = append(found, setting{words, path, value})
		}
		if strings.ContainsAny(value, ":=/") { // such as a patch, or a list of labels in one text
			for _, inner := range s.labelsInText(path[strings.LastIndex(path, ".")+1:] + ": " + value) {
				found = append(found, setting{inner.words, path, inner.value})
			}
		}
	}
	return found
}

// describe says how a scalar can alter a verdict; "" if it cannot.
func (s *selection) describe(path, value string) string {
	if !strings.Contains(strings.ToLower(path), "labels.") {
		return s.describeField(path, value)
	}

	m := labelField.FindStringSubmatch(path)
	if m == nil {
		return ""
	}
	field, key := strings.ToLower(m[2]), strings.TrimPrefix(m[3], "pairs.") // as in a kustomization
	ofOthers := field == "matchlabels" || (withoutPods.MatchString(m[1]) && !strings.Contains(field, "pod"))
	if ofOthers || !s.selectsLabel(key, value) {
		return ""
	}
	return selectedLabel(key)
}

func (s *selection) describeField(path, value string) string {
	field := path[strings.LastIndex(path, ".")+1:]
	switch {
	case engineField.MatchString(path):
		return field + ", which says whether policies are enforced"
	case value == "true" && hostNetworkField.MatchString(path) && len(s.scopes)+len(s.byKey) > 0:
		return "hostNetwork, with which no policy selects a pod"
	case isNetworkAnnotation(path) && value != "" && len(s.scopes)+len(s.byKey) > 0:
		return uncoveredNetwork
	case s.podValues[value] && nameField.MatchString(path):
		return selectedName(value)
	case s.selectsLabel(labels.KeyServiceAccount, value) && accountField.MatchString(path):
		return "the service account " + value + ", which policies select"
	case namespaceField.MatchString(path) && s.selectsNamespace(value):
		return "the namespace " + value + ", which policies select"
	}
	return ""
}

const uncoveredNetwork = "a network of Multus, which no policy covers"

func isNetworkAnnotation(path string) bool {
	return slices.ContainsFunc(objects.NetworkAnnotations, func(key string) bool { return strings.Contains(path, key) })
}

func selectedLabel(key string) string { return "the label " + key + ", which policies select" }

func selectedName(name string) string {
	return "the name " + name + ", which policies select as a label"
}

// overriddenName describes a selected name that an override or a label of pods replaces in only one version of a remote chart.
// It returns "" if there is none. own holds the names of the release and the chart.
func (s *selection) overriddenName(old, now leaves, own ...string) string {
	for _, leaf := range changedLeaves(old, now) {
		label := labelPath.FindStringSubmatch(leaf[0])
		if label != nil && slices.ContainsFunc(own, func(name string) bool { return name != "" && s.selectsLabel(label[1], name) }) {
			return selectedLabel(label[1])
		}
	}

	before, after := overridesIn(old), overridesIn(now)
	for _, path := range sortedUnion(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		if before[path] != "" && after[path] != "" {
			continue
		}

		replaced := own
		keys := strings.Split(path, ".")
		if above := keys[len(keys)-2]; !slices.Contains([]string{"", "values", "global"}, above) {
			replaced = []string{above} // a subchart
		}
		for _, name := range replaced {
			if name != "" && s.podValues[name] {
				return selectedName(name)
			}
		}
	}
	return ""
}

// overridesIn returns the names that values give to a chart or its subcharts, by their paths.
func overridesIn(l leaves) leaves {
	found := leaves{}
	for path, value := range l {
		isOverride := nameField.MatchString(path) && !strings.HasSuffix(path, ".releaseName")
		if isOverride && value != "" && value != "null" {
			found[listIndex.ReplaceAllString(path, "")] = value
		}
	}
	return found
}

// word matches the key or the value of a label, also as a part of a path.
var word = regexp.MustCompile(`[\w./~-]+`)

// labelsInText finds selected labels in any language: a key and its value, soon after the word "label".
func (s *selection) labelsInText(text string) (found []setting) {
	const reach = 40 // words; enough for the usual labels of an object
	if len(s.byKey) == 0 || !strings.Contains(strings.ToLower(text), "label") {
		return nil
	}

	words := word.FindAllString(strings.ReplaceAll(text, `\`, ""), -1)
	words = append(slices.DeleteFunc(words, func(w string) bool { return w == "value" }), "")
	until := -1

	for i, key := range words[:len(words)-1] {
		value := words[i+1]
		switch lower := strings.ToLower(key); {
		case i <= until && s.selectsLabel(key, value):
			found = append(found, setting{words: selectedLabel(key), value: value})
		case lower == "matchlabels":
			until = -1
		case strings.Contains(lower, "label"):
			until = i + reach
			if inner := keyInPath(key); s.byKey[inner] != nil {
				found = append(found, setting{words: selectedLabel(inner), value: value})
			}
		}
	}
	return found
}

// keyInPath returns "" unless a word is the path of a label.
func keyInPath(path string) string {
	m := labelInPath.FindStringSubmatch(path)
	if m == nil {
		return ""
	}
	return strings.ReplaceAll(m[1], "~1", "/")
}
