package k8s

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/pkg/util/spell"
)

// Limits against hostile texts: the number of values in one object, their bytes, and
// their depth. A value behind an alias counts every time.
const (
	maxValues  = 200_000
	maxText    = 2 * MaxBytes
	maxNesting = 64
)

// checker walks through a document and the Go type that it must fill, and makes the JSON
// form of the document. It uses the types of the YAML text, so that an unquoted yes never
// becomes "true".
type checker struct {
	doc       Document
	paths     bool // paths are complete; otherwise they end after the first field
	errs      []error
	left      int  // values that may still be visited
	text      int  // bytes that they may still have
	nullError bool // null is refused as the value of a label below spec
}

// decode does the work of Decode, and also returns the line of each field.
func (d Document) decode(into any, nullError bool) (*lines, error) {
	t := reflect.TypeOf(into)
	if t == nil || t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
		return nil, fmt.Errorf("decode %s: the target is %v, not a pointer to a struct", d.Kind, t)
	}
	tree, err := d.check(t.Elem(), nullError, false)
	if err != nil { // only an error needs the paths
		_, err = d.check(t.Elem(), nullError, true)
		return nil, err
	}
	where := &lines{value: tree, line: d.Line}
	if assign(reflect.ValueOf(into).Elem(), tree) {
		return where, nil
	}
	if err := fill(into, tree); err != nil { // package json names the field
		path := "" // the checker found no problem, but the type cannot read the object
		if wrong := (*json.UnmarshalTypeError)(nil); errors.As(err, &wrong) {
			path = wrong.Field
		}
		return nil, d.mistake(where.of(path), path, "does not have the form of its kind", "compare its fields with the API documentation of "+clip(d.Kind))
	}
	return where, nil
}

// check returns the JSON form of the document for a type.
func (d Document) check(t reflect.Type, nullError, paths bool) (any, error) {
	c := &checker{doc: d, paths: paths, left: maxValues, text: maxText, nullError: nullError}
	tree := c.value(d.node, t, "", 0)
	if c.left < 0 || c.text < 0 {
		c.fail(d.node, "", fmt.Sprintf("has more than %d values, or values with more than %d bytes (counting aliases)", maxValues, maxText), "split it")
	}
	return tree, errors.Join(c.errs...)
}

func (c *checker) fail(n *yaml.Node, path, cause, fix string) {
	if len(c.errs) < 20 {
		c.errs = append(c.errs, c.doc.mistake(n.Line, path, cause, fix))
	}
}

var (
	intOrString = reflect.TypeFor[intstr.IntOrString]()
	quantity    = reflect.TypeFor[resource.Quantity]()
)

// value returns the JSON form of a node for a field of type t. If t is nil, any value is
// accepted.
func (c *checker) value(n *yaml.Node, t reflect.Type, path string, depth int) any {
	c.left--
	c.text -= len(n.Value)
	if c.left < 0 || c.text < 0 {
		return nil
	}
	if depth > maxNesting {
		c.fail(n, clip(path), fmt.Sprintf("has more than %d levels", maxNesting), "reduce its depth")
		c.left = 0
		return nil
	}
	if n.Kind == yaml.AliasNode {
		return c.value(n.Alias, t, path, depth+1)
	}
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t != nil && t.Kind() == reflect.Interface {
		t = nil
	}
	if isNull(n) {
		return nil
	}
	if t != nil && readsItself(t) {
		return c.own(n, t, path, depth)
	}
	switch n.Kind {
	case yaml.MappingNode:
		return c.mapping(n, t, path, depth)
	case yaml.SequenceNode:
		return c.sequence(n, t, path, depth)
	case yaml.ScalarNode:
		return c.scalar(n, t, path)
	}
	return nil
}

// own returns the JSON form of a node for a type that decodes its own JSON, if the type
// accepts it. Apart from an IntOrString, the result is a json.RawMessage.
func (c *checker) own(n *yaml.Node, t reflect.Type, path string, depth int) any {
	if t == intOrString && n.Kind == yaml.ScalarNode {
		switch n.ShortTag() {
		case "!!int":
			return c.scalar(n, reflect.TypeFor[int32](), path)
		case "!!str":
			return c.scalar(n, reflect.TypeFor[string](), path)
		}
		c.fail(n, path, "is "+describe(n), "give "+want(t))
		return nil
	}
	if t == quantity && n.Kind == yaml.ScalarNode && !ShortQuantity(n.Value) {
		c.fail(n, path, "has too many digits", "give "+want(t))
		return nil
	}
	before := len(c.errs)
	tree := c.value(n, nil, path, depth+1)
	if len(c.errs) > before || c.left < 0 || c.text < 0 {
		return nil
	}
	encoded, err := json.Marshal(tree)
	if err != nil || json.Unmarshal(encoded, reflect.New(t).Interface()) != nil {
		c.fail(n, path, "is "+describe(n), "give "+want(t))
		return nil
	}
	return json.RawMessage(encoded)
}

var longExponent = regexp.MustCompile(`[eE][+-]?[0-9]{4}`)

// ShortQuantity reports whether a quantity can be parsed quickly. Some texts, such as
// "1e-999999999", would take hours.
func ShortQuantity(text string) bool { return len(text) <= 64 && !longExponent.MatchString(text) }

func (c *checker) mapping(n *yaml.Node, t reflect.Type, path string, depth int) any {
	if len(n.Content) == 2 && n.Style&n.Content[0].Style&yaml.FlowStyle != 0 && n.Content[0].Kind == yaml.MappingNode {
		c.fail(n, path, "is a template ({{ ... }})", renderFirst)
		return nil
	}
	if t != nil && t.Kind() != reflect.Struct && t.Kind() != reflect.Map {
		if strings.HasSuffix(path, "selector.matchLabels") {
			c.fail(n, path, "does not exist in this kind", "write the labels directly under selector")
		} else {
			c.fail(n, path, "is a mapping", "give "+want(t))
		}
		return nil
	}
	out := make(jsonObject, 0, len(n.Content)/2)
	content, seen := c.fields(n, path, depth), map[string]int{}
	var known map[string]*member
	if t != nil && t.Kind() == reflect.Struct {
		known = shapeOf(t).fields
	}
	for i := 0; i+1 < len(content); i += 2 {
		key, val := content[i], content[i+1]
		if c.text -= len(key.Value); c.text < 0 {
			return nil
		}
		if key.Kind != yaml.ScalarNode {
			c.fail(key, path, fmt.Sprintf("has %s as a key", describe(key)), "use the name of a field")
			continue
		}
		field := path
		if c.paths || path == "" {
			field = join(path, key.Value)
		}
		ft, to := t, known[key.Value]
		switch {
		case t == nil:
		case t.Kind() == reflect.Map:
			ft = t.Elem()
			if c.nullError && isNull(resolved(val)) && strings.HasPrefix(path, "spec") {
				c.fail(val, field, `has no value (null), which could mean any value or the empty one`, `give a value, or remove the label`)
			}
		case to != nil:
			ft = to.typ
		default:
			c.unknown(key, resolved(val), t, path, field)
			continue
		}
		if first, ok := seen[key.Value]; ok {
			// Charts often write a label twice. With one value, that leaves no doubt.
			if known != nil || text(val) == "" || text(val) != text(content[first+1]) {
				c.fail(key, field, fmt.Sprintf("is given twice, first in line %d", content[first].Line), "remove one of them")
			}
			continue
		}
		seen[key.Value] = i
		if t == nil { // a value of any form: the line of the whole value is enough
			field = path
		}
		out = append(out, jsonField{key.Value, c.value(val, ft, field, depth+1), to, key.Line})
	}
	if t == nil { // package json would scan a nested jsonObject once per level
		return out.asMap()
	}
	return out
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	if strings.ContainsAny(key, ".:/[]") {
		return path + "[" + clip(key) + "]"
	}
	return path + "." + clip(key)
}

// element returns the path of an element of a list.
func element(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

// unknown refuses a field that the type does not have.
func (c *checker) unknown(key, value *yaml.Node, t reflect.Type, path, field string) {
	if path == "" && key.Value == "status" {
		return
	}
	if u, ok := reflect.Zero(t).Interface().(interface{ Unsupported() map[string]string }); ok {
		if next, ok := u.Unsupported()[key.Value]; ok {
			if !asksNothing(key.Value, value) {
				c.fail(key, field, "not supported yet", next)
			}
			return
		}
	}
	known := shapeOf(t).names
	if (shapeOf(t).partial || c.doc.fromServer()) && spell.Near(key.Value, known) == "" {
		return
	}
	if near := nearest(key.Value, known); near != "" {
		c.fail(key, field, "is an unknown field", fmt.Sprintf("did you mean %s?", near))
		return
	}
	if parent := parentOf(key.Value, t); parent != "" {
		c.fail(key, field, "is an unknown field here", "move it under "+parent)
		return
	}
	if slices.Contains(known, "matchLabels") {
		c.fail(key, field, "is an unknown field", "a selector has only matchLabels and matchExpressions, so move labels under matchLabels")
		return
	}
	if len(known) > 12 {
		c.fail(key, field, "is an unknown field", "remove it")
		return
	}
	c.fail(key, field, "is an unknown field", "known fields here are "+strings.Join(known, ", "))
}

// asksNothing reports whether the value of an unsupported field means the same as no field.
// operator/crds/gen.go admits the same values.
func asksNothing(name string, value *yaml.Node) bool {
	if isNull(value) {
		return true
	}
	switch name {
	case "authentication":
		return len(value.Content) == 2 && text(value.Content[0]) == "mode" && text(child(value, "mode")) == "disabled"
	case "l7proto":
		return value.Kind == yaml.ScalarNode && value.Value == ""
	case "fromRequires", "toRequires", "kafka", "l7":
		return value.Kind == yaml.SequenceNode && len(value.Content) == 0
	}
	return false
}

// parentOf returns the field of the struct t that has a field with the name. It returns ""
// if there is none, or more than one.
func parentOf(name string, t reflect.Type) (parent string) {
	for field, m := range shapeOf(t).fields {
		inner := m.typ
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if _, ok := shapeOf(inner).fields[name]; !ok {
			continue
		}
		if parent != "" {
			return ""
		}
		parent = field
	}
	return parent
}

func (c *checker) sequence(n *yaml.Node, t reflect.Type, path string, depth int) any {
	if t != nil && t.Kind() != reflect.Slice {
		c.fail(n, path, "is a list", "give "+want(t))
		return nil
	}
	var et reflect.Type
	if t != nil {
		et = t.Elem()
	}
	out := make(jsonList, 0, len(n.Content))
	for i, item := range n.Content {
		p := path
		if t != nil && c.paths {
			p = element(path, i)
		}
		if isNull(resolved(item)) {
			c.fail(item, p, "is null", "remove the element, or give it a value")
			continue
		}
		out = append(out, jsonField{value: c.value(item, et, p, depth+1), line: item.Line})
	}
	if t == nil { // as in mapping
		return out.values()
	}
	return out
}

// oldBooleans are words that YAML 1.1 reads as booleans.
var oldBooleans = []string{"yes", "no", "on", "off"}

func (c *checker) scalar(n *yaml.Node, t reflect.Type, path string) any {
	if t == nil {
		var v any
		if err := n.Decode(&v); err != nil {
			c.fail(n, path, fmt.Sprintf("is %q, which does not fit its tag %s", clip(n.Value), clip(n.ShortTag())), "remove the tag")
			return nil
		}
		if f, ok := v.(float64); ok && (f != f || f-f != 0) { // JSON has no such numbers
			return n.Value
		}
		return v
	}
	tag := n.ShortTag()
	switch t.Kind() {
	case reflect.String:
		plain := n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0
		if tag == "!!str" && !(plain && len(n.Value) <= 3 && slices.Contains(oldBooleans, strings.ToLower(n.Value))) {
			return n.Value
		}
		if tag == "!!int" || tag == "!!float" || tag == "!!bool" {
			c.fail(n, path, fmt.Sprintf("is %s, but must be text", describe(n)), fmt.Sprintf("write %q in quotes", clip(n.Value)))
			return nil
		}
		c.fail(n, path, "is not read as text by every YAML parser", fmt.Sprintf("write %q in quotes", clip(n.Value)))
		return nil
	case reflect.Bool:
		var v bool
		if tag == "!!bool" && n.Decode(&v) == nil {
			return v
		}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v, err := strconv.ParseInt(n.Value, 10, 64)
		decimal := err == nil && n.Value[0] >= '1' // the library reads signs and octal numbers
		if tag == "!!int" && (decimal || n.Decode(&v) == nil) && !t.OverflowInt(v) {
			return v
		}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		var v uint64
		if tag == "!!int" && n.Decode(&v) == nil && !reflect.Zero(t).OverflowUint(v) {
			return v
		}
	case reflect.Float32, reflect.Float64:
		var v float64
		if (tag == "!!int" || tag == "!!float") && n.Decode(&v) == nil && v-v == 0 {
			return v
		}
	}
	next := "give " + want(t)
	switch bare, integer := (&yaml.Node{Kind: yaml.ScalarNode, Value: n.Value}).ShortTag(), reflect.Zero(t).CanInt() || reflect.Zero(t).CanUint(); {
	case integer && tag == "!!int" && bare == tag:
		next = "give a number in the range of the field (for a port, 1 to 65535)"
	case tag == "!!str" && (integer && bare == "!!int" || t.Kind() == reflect.Bool && bare == "!!bool"):
		next += ", without quotes"
	}
	c.fail(n, path, "is "+describe(n), next)
	return nil
}

// forms describes for people the values of types that decode their own JSON.
var forms = map[reflect.Type]string{
	intOrString:                         "an integer or a name",
	reflect.TypeFor[metav1.Time]():      "a time like 2006-01-02T15:04:05Z",
	reflect.TypeFor[metav1.MicroTime](): "a time like 2006-01-02T15:04:05.000000Z",
	reflect.TypeFor[metav1.Duration]():  "a duration like 1m30s",
	quantity:                            "an amount like 500m or 128Mi",
	reflect.TypeFor[netip.Addr]():       "an address like 192.0.2.1 or 2001:db8::1",
}

// want describes a type for people.
func want(t reflect.Type) string {
	if form, ok := forms[t]; ok {
		return form
	}
	switch t.Kind() {
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return `a list, with "- " before each element`
	case reflect.Map:
		return `a mapping, written as "key: value"`
	case reflect.Struct:
		if s := shapeOf(t); len(s.names) > 0 && len(s.names) <= 4 && !s.partial {
			return "a mapping; its fields are " + strings.Join(s.names, ", ")
		}
		return "a mapping"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "an integer"
}
