package migration

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// readSettings finds the one configuration of Cilium. Helm values win over a rendered ConfigMap,
// which repositories keep only for the first boot.
func (c *checker) readSettings() {
	found := slices.DeleteFunc(slices.Clone(c.Releases), func(r Release) bool {
		return r.Chart != "cilium" || textAt(r.Values, "preflight", "enabled") == "true" // that one only prepares upgrades
	})
	if c.CiliumValues != nil {
		found = []Release{*c.CiliumValues}
	}
	if len(found) == 0 {
		for _, o := range c.objects {
			if data, ok := o.fields["data"].(map[string]any); ok && o.Kind == "ConfigMap" && o.Name == "cilium-config" {
				found = append(found, Release{File: o.String() + " in " + o.File, Values: data})
			}
		}
	}
	if len(found) == 0 {
		c.add(Unknown, "Cilium's settings",
			"there is no release of the chart cilium, and no ConfigMap cilium-config; give --cilium-values FILE, or --live")
		return
	}

	c.Source = found[0].File
	c.flatten("", found[0].Values)
	c.flatten("", field(found[0].Values, "extraConfig"))

	for _, r := range found {
		if r.Err != nil {
			c.add(Unknown, r.File, "%v; give all values with --cilium-values FILE", r.Err)
		}
		if !reflect.DeepEqual(r.Values, found[0].Values) {
			c.add(Unknown, r.File, "it configures Cilium differently from %s; choose one with --root or --cilium-values", c.Source)
		}
	}
}

func (c *checker) flatten(path string, v any) {
	m, isMapping := v.(map[string]any)
	if !isMapping && v != nil {
		c.settings[path] = strings.TrimSpace(textAt(v))
	}
	for key, value := range m {
		if path+key != "extraConfig" {
			c.flatten(strings.TrimPrefix(path+"."+key, "."), value)
		}
	}
}

// classifySettings names only keys, because values may be secret.
func (c *checker) classifySettings() {
	for _, key := range slices.Sorted(maps.Keys(c.settings)) {
		c.addClassified(classify(settingRules, key, c.settings[key]), key, key)
	}
}

// addClassified records the class of a name, unless it is unknown and the user accepts that.
func (c *checker) addClassified(r rule, name, subject string) {
	if r != unlisted || !c.accepts(name) {
		c.add(r.class, subject, "%s", r.text)
	} else if !slices.Contains(c.accepted, name) {
		c.accepted = append(c.accepted, name)
	}
}

func (c *checker) accepts(name string) bool {
	return slices.ContainsFunc(c.Accept, func(pattern string) bool { return matchesName(pattern, name) })
}

// matchesName takes a name, or a prefix with a *.
func matchesName(pattern, name string) bool {
	prefix, open := strings.CutSuffix(pattern, "*")
	return name == pattern || (open && strings.HasPrefix(name, prefix))
}

// setting returns a value by its key in cilium-config, which wins, or in Helm.
func (c *checker) setting(configKey, helmKey string) string {
	value := cmp.Or(c.settings[configKey], c.settings[helmKey])
	if hasVariable(value) {
		c.add(Unknown, helmKey, "%s", unresolved.text)
		return ""
	}
	return value
}

func (c *checker) isOn(configKey, helmKey string) bool { return !isOff(c.setting(configKey, helmKey)) }

func isOff(value string) bool {
	return slices.Contains([]string{"", "false", "disabled", "none"}, value)
}

func hasVariable(value string) bool {
	return strings.Contains(value, "${") || strings.Contains(value, "{{")
}

// rule gives a class to the keys that match one of its patterns. A pattern is a key or a prefix with
// a *. It may be followed by =VALUE|VALUE, where "off" stands for all that isOff accepts.
type rule struct {
	class          Class
	patterns, text string
}

var (
	unresolved = rule{class: Unknown, text: "the value has a variable that the repository does not define; give --var NAME=VALUE"}
	unlisted   = rule{
		class: Unknown,
		text: "the check does not know this name or its value, and Weir ignores it; " +
			"see in Cilium's manual whether you depend on it, and if not, give --accept NAME",
	}
)

// classify returns the first rule that matches.
func classify(rules []rule, key, value string) rule {
	for _, r := range rules {
		for pattern := range strings.FieldsSeq(r.patterns) {
			name, values, conditional := strings.Cut(pattern, "=")
			switch {
			case !matchesName(name, key):
			case conditional && hasVariable(value):
				return unresolved
			case !conditional, values == "off" && isOff(value), slices.Contains(strings.Split(values, "|"), value):
				return r
			}
		}
	}
	return unlisted
}
