package changes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// objectChange is the difference between two versions of an object, apart from what was judged.
type objectChange struct {
	unjudged        // the new version, or else the old one
	verb     string // "has changed", "is new" or "is removed"
	objects  []*yamltext.Object
	old, now leaves
	changed  [][2]string // without the harmless values
}

const (
	hasChanged = "has changed"
	isNew      = "is new"
	isRemoved  = "is removed"
)

func newObjectChange(old, now unjudged) objectChange {
	h := objectChange{unjudged: now, verb: hasChanged, objects: []*yamltext.Object{old.object(), now.object()}}
	if !now.exists() {
		h.unjudged, h.verb = old, isRemoved
	} else if !old.exists() {
		h.verb = isNew
	}

	h.old = unjudgedLeaves(old, h.objects[0])
	h.now = unjudgedLeaves(now, h.objects[1])
	h.changed = slices.DeleteFunc(changedLeaves(h.old, h.now), isHarmless)
	return h
}

// policyGroup matches the API groups of the policies that Weir enforces.
var policyGroup = regexp.MustCompile(`(^|\.)cilium\.io$|^(policy\.)?networking\.k8s\.io$`)

func isHarmless(leaf [2]string) bool {
	path := leaf[0]
	if isNetworkAnnotation(path) {
		return false
	}
	return harmlessField.MatchString(path) && !policyWord.MatchString(path) && !strings.Contains(strings.ToLower(path), "label")
}

// effectOf says how the change of an object may alter a verdict; "" if there is no sign of that.
func (c *leftOutCheck) effectOf(h objectChange) string {
	either := func(is func(*yamltext.Object) bool) bool { return slices.ContainsFunc(h.objects, is) }
	if either(h.hasRules) {
		return h.verb + ", and its rules are not read"
	}

	if h.Document.Kind == "ConfigMap" {
		return c.effectOfData(h)
	}
	if either(holdsPolicy) {
		return h.verb + ", and another program makes policies from it"
	}
	if key := cmp.Or(c.labelSetBy(h.old), c.labelSetBy(h.now)); key != "" {
		return h.verb + ", and it gives other objects " + selectedLabel(key)
	}
	if h.Harmless {
		return ""
	}
	return c.effectOnPods(h)
}

// effectOfData looks only for whole policies and for the engine's settings, because data is for any program.
func (c *leftOutCheck) effectOfData(h objectChange) string {
	if !maps.Equal(policiesInTexts(h.old), policiesInTexts(h.now)) {
		return h.verb + ", and it holds a policy"
	}

	for _, leaf := range h.changed {
		if strings.Contains(leaf[0], ".NetworkPolicy.") { // in a text of values
			return h.verb + ", and it holds a policy"
		}
		if engineField.MatchString(leaf[0]) {
			return "changes " + c.describeField(leaf[0], leaf[1])
		}
	}
	return ""
}

var policyOrSetKind = regexp.MustCompile(`(?m)^\s*kind: *"?\w*Network(Policy|Set)\b`)

func policiesInTexts(l leaves) leaves {
	found := leaves{}
	for path, text := range l {
		if strings.Contains(text, "Network") && policyOrSetKind.MatchString(text) {
			found[path] = policyBlocks(policyText([]byte(text)))
		}
	}
	return found
}

// effectOnPods is about an object for which an operator may make pods, namespaces or policies.
func (c *leftOutCheck) effectOnPods(h objectChange) string {
	if setting := policySetting(slices.DeleteFunc(slices.Clone(h.changed), isLabel), nil); setting != "" {
		return "changes " + setting + ", from which its operator may make policies"
	}
	if h.verb == isRemoved { // together with its pods
		return ""
	}
	if len(h.Templates) == 0 && len(shapesBetween("", valuesOf(h.objects[:1]), valuesOf(h.objects[1:]))) > 0 {
		return "changes a rule, from which its operator may make policies"
	}

	switch setting := c.changedSetting(h.old, h.now); {
	case setting != "" && h.verb == isNew:
		return "comes with " + setting
	case setting != "":
		return "changes " + setting
	case h.verb == isNew && len(h.Templates) == 0 && hasField(h.now, podField) && c.admitsNamespace(h.namespace()):
		return newInAdmitted(h.namespace())
	}
	return ""
}

func newInAdmitted(namespace string) string {
	return "is new in the namespace " + namespace + ", whose pods a policy admits"
}

func isLabel(leaf [2]string) bool { return labelField.MatchString(leaf[0]) }

func hasField(l leaves, field *regexp.Regexp) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(l)), field.MatchString)
}

// hasRules reports whether a version of the object may allow or deny traffic by itself.
func (u unjudged) hasRules(o *yamltext.Object) bool {
	return o.IsPolicy() || (!u.Harmless && hasRules(o))
}

// hasRules reports whether an object belongs to a network plugin, or has the shape of a policy.
func hasRules(o *yamltext.Object) bool {
	spec := yamltext.Field(o.Node, "spec")
	for i := 0; spec.Kind == yaml.MappingNode && i < len(spec.Content); i += 2 {
		key := spec.Content[i].Value
		isList := spec.Content[i+1].Kind == yaml.SequenceNode
		if subjectKey.MatchString(key) || (isList && rulesKey.MatchString(key)) {
			return true
		}
	}
	return policyGroup.MatchString(o.Group()) || k8s.IsGroupOfOtherPlugin(o.Group())
}

func holdsPolicy(o *yamltext.Object) bool {
	_, found := o.HoldsPolicy()
	return found
}

// labelSetBy returns a selected key that a rule of admission writes, or "".
func (c *leftOutCheck) labelSetBy(l leaves) string {
	if !hasField(l, mutation) {
		return ""
	}

	for _, path := range slices.Sorted(maps.Keys(l)) {
		if !mutation.MatchString(path) && path != ".spec.location" {
			continue
		}
		text := strings.NewReplacer("+(", "", ")", "").Replace(path + ": " + l[path]) // Kyverno's "add if absent"
		for _, w := range word.FindAllString(text, -1) {
			if key := cmp.Or(keyInPath(w), w); c.byKey[key] != nil && strings.Contains(text, "labels") {
				return key
			}
		}
	}
	return ""
}

// unjudgedLeaves leaves out the status, the pod templates that were read, and metadata that no pod or namespace gets.
func unjudgedLeaves(u unjudged, o *yamltext.Object) leaves {
	isRules := u.hasRules(o)
	fields, _ := yamltext.PlainValue(o.Node).(map[string]any)
	metadata, _ := fields["metadata"].(map[string]any)
	prefix := "."
	if isRules {
		prefix = ".NetworkPolicy." // below it, the order of lists counts
	}

	l := leaves{}
	for key, value := range fields {
		if !slices.Contains([]string{"apiVersion", "kind", "metadata", "status"}, key) {
			l.add(prefix+key, value)
		}
	}

	// Operators often copy an object's labels to its pods. A Project is a namespace, and Calico selects its sets by theirs.
	if hasField(l, podField) || o.Kind() == "Project" || (isRules && !o.IsPolicy()) {
		l.add(".metadata.labels", metadata["labels"])
	}

	maps.DeleteFunc(l, func(path, _ string) bool {
		return slices.ContainsFunc(u.Templates, func(template string) bool { return strings.HasPrefix(path, prefix+template+".") })
	})
	return l
}
