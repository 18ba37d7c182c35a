package migration

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// object is a document with its untyped fields.
type object struct {
	k8s.Document
	fields map[string]any
}

func (o object) namespace() string { return cmp.Or(o.Namespace, o.DefaultNamespace, "default") }
func (o object) String() string {
	return o.Kind + " " + strings.TrimPrefix(o.Namespace+"/"+o.Name, "/")
}

func (c *checker) readObjects() {
	for _, d := range c.Documents {
		if d.Kind == "Secret" || d.Kind == "CustomResourceDefinition" {
			continue
		}
		o := object{Document: d}
		text, err := d.Text()
		if err = cmp.Or(err, yaml.Unmarshal(text, &o.fields)); err != nil {
			c.add(Unknown, o.String(), "it cannot be read as JSON; correct %s", d.File)
			continue
		}
		c.objects = append(c.objects, o)
	}
}

func (c *checker) has(kind string) bool {
	return slices.ContainsFunc(c.objects, func(o object) bool { return o.Kind == kind })
}

// field returns the value at a path of keys, or nil.
func field(v any, path ...string) any {
	for _, key := range path {
		m, _ := v.(map[string]any)
		v = m[key]
	}
	return v
}

func listAt(v any, path ...string) []any {
	list, _ := field(v, path...).([]any)
	return list
}

// textAt joins the members of a list by spaces, as cilium-config does.
func textAt(v any, path ...string) string {
	switch v := field(v, path...).(type) {
	case nil:
		return ""
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		return strings.Trim(fmt.Sprint(v), "[]")
	default:
		return fmt.Sprint(v)
	}
}

// walk visits all members of all mappings in a fixed order, each with the key of its mapping.
func walk(parent string, v any, visit func(parent, key string, value any)) {
	for _, item := range listAt(v) {
		walk(parent, item, visit)
	}
	m, _ := v.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		visit(parent, key, m[key])
		walk(key, m[key], visit)
	}
}
