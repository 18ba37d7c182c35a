package k8s

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// MaxBytes is the longest text that Split reads.
const MaxBytes = 4 << 20

// Document is one object of a text that is not decoded yet.
type Document struct {
	APIVersion, Kind string // never empty
	Namespace, Name  string // as written; both may be empty
	File             string // as given to Split
	Line             int    // first line of the object, from 1
	// DefaultNamespace is the namespace of a namespaced object that names none. The caller
	// may set it; empty means "default".
	DefaultNamespace string

	node *yaml.Node
}

// Group returns the API group of the object; "" for the core group.
func (d Document) Group() string {
	return d.APIVersion[:max(0, strings.Index(d.APIVersion, "/"))]
}

// Partial, embedded in a struct, makes Decode skip the fields that the struct does not
// have. A field that looks like a misspelling of one of the struct is still refused.
type Partial struct{}

// Split cuts a text with any number of YAML or JSON documents into objects.
// Empty documents are skipped. Lists (kind List, NetworkPolicyList ...) are split into
// their items. If there is an error, it still returns the documents that could be read.
func Split(data []byte, file string) (docs []Document, err error) {
	if len(data) > MaxBytes {
		return nil, &FieldError{File: file, Problem: fmt.Sprintf(
			"the text has %d bytes, but at most %d are allowed; split it into several files", len(data), MaxBytes)}
	}
	err = EachDocument(data, file, func(d Document) { docs = append(docs, d) })
	return docs, err
}

// EachDocument does the same as Split, but calls take with each document as soon as it is
// read. So the parsed form of the whole text, many times its size, is never in memory.
// The caller limits the length of the text.
func EachDocument(data []byte, file string, take func(Document)) error {
	var errs []error
	aliases := newExpansion(len(data))
	dec := yaml.NewDecoder(bytes.NewReader(JSONAsYAML(data)))
	for {
		var root yaml.Node
		err := dec.Decode(&root)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			line, problem := Unreadable(data, err)
			errs = append(errs, &FieldError{File: file, Line: line, Problem: problem})
			break
		}
		if len(root.Content) == 0 || isNull(root.Content[0]) {
			continue
		}
		if !aliases.allows(root.Content[0]) {
			errs = append(errs, &FieldError{File: file, Line: root.Content[0].Line, Problem: "the aliases of the text stand for too many values; use smaller anchors, or split it into several files"})
			break
		}
		ds, err := newDocuments(root.Content[0], file, "", "")
		for _, d := range ds {
			take(d)
		}
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// FromNode does the same as Split for a document that is parsed already, and has no aliases.
func FromNode(n *yaml.Node, file string) ([]Document, error) { return newDocuments(n, file, "", "") }

// newDocuments makes the documents of a YAML node. If the node is an item of a list, at
// is its path in the list and list is the list's kind. A list inside a list is refused.
func newDocuments(n *yaml.Node, file, at, list string) ([]Document, error) {
	if at == "" && isCalicoList(n) {
		return calicoDocuments(n, file)
	}
	d := Document{File: file, Line: n.Line, node: n}
	if n.Kind != yaml.MappingNode {
		return nil, &FieldError{File: file, Line: n.Line, Path: at, Problem: "is " + describe(n) + ", not a Kubernetes object with apiVersion and kind; remove it from the input, or correct it"}
	}
	meta := child(n, "metadata")
	d.APIVersion, d.Kind = text(child(n, "apiVersion")), text(child(n, "kind"))
	d.Namespace, d.Name = text(child(meta, "namespace")), text(child(meta, "name"))
	if d.APIVersion == "" || d.Kind == "" {
		return nil, d.unnamed(at, list)
	}
	if err := d.ambiguous(at); err != nil {
		return nil, err
	}
	items := child(n, "items")
	if items == nil && d.Kind != "List" || d.IsTest() {
		return []Document{d}, nil
	}
	switch {
	case !strings.HasSuffix(d.Kind, "List"):
		return nil, d.problem(items.Line, join(at, "items"), "makes kubectl read the object as a list; remove the field, or give the kind List")
	case at != "":
		return nil, d.problem(n.Line, at, "is a list inside a list; move its items to the outer list")
	case items == nil:
		return nil, d.problem(n.Line, "items", "is missing; give a list of objects")
	case items.Kind != yaml.SequenceNode && !isNull(items):
		return nil, d.problem(items.Line, "items", "is "+describe(items)+"; give a list of objects")
	}
	var docs []Document
	var errs []error
	for i, item := range items.Content {
		ds, err := newDocuments(d.typed(item), file, fmt.Sprintf("items[%d]", i), d.Kind)
		docs = append(docs, ds...)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return docs, errors.Join(errs...)
}

// typed gives an item of a list such as a PodList the kind and apiVersion that the API
// server leaves out.
func (d Document) typed(item *yaml.Node) *yaml.Node {
	if d.Kind == "List" || item.Kind != yaml.MappingNode {
		return item
	}
	for _, f := range [][2]string{{"apiVersion", d.APIVersion}, {"kind", strings.TrimSuffix(d.Kind, "List")}} {
		if child(item, f[0]) == nil {
			item = withField(item, f[0], textNode(f[1], item.Line))
		}
	}
	return item
}

// ambiguous refuses an object with two values for kind or items, such as two objects without a
// separator. Otherwise an object that is skipped could hide a policy that kubectl applies. A
// test is checked only when it is decoded, because its mistakes must not make an agent refuse
// the file.
func (d Document) ambiguous(at string) error {
	if d.IsTest() {
		return nil
	}
	c, first := &checker{doc: d, left: maxValues}, map[string]int{}
	for field := range slices.Chunk(c.fields(d.node, at, 0), 2) {
		key, name := field[0], resolved(field[0]).Value
		if line, twice := first[name]; twice && (name == "kind" || name == "items") {
			return d.problem(key.Line, join(at, name), fmt.Sprintf("is given twice, first in line %d; put a line with --- between two objects", line))
		}
		first[name] = key.Line
	}
	return errors.Join(c.errs...)
}

// fromServer reports whether an API server has printed the object, and it is a Pod, a Service
// or the like. Its unknown fields are then those of a newer Kubernetes, not mistakes.
func (d Document) fromServer() bool {
	return (d.APIVersion == "v1" || d.Kind == "EndpointSlice" || d.Kind == "Ingress") && text(child(child(d.node, "metadata"), "resourceVersion")) != ""
}

// unnamed refuses an object of which apiVersion or kind is not text.
func (d Document) unnamed(at, list string) error {
	if list == "" && child(d.node, "apiVersion") == nil && child(d.node, "kind") == nil {
		return d.problem(d.Line, "", "has neither apiVersion nor kind; add them, or, if this is not a Kubernetes object, move the file out of the folder")
	}
	var errs []error
	for _, field := range []string{"apiVersion", "kind"} {
		v := child(d.node, field)
		if text(v) != "" {
			continue
		}
		line, path, problem := d.Line, join(at, field), "is missing; add it, because every object needs apiVersion and kind"
		switch {
		case v != nil && v.Kind == yaml.ScalarNode && v.ShortTag() == "!!str":
			line, problem = v.Line, "is empty; give it as text"
		case v != nil:
			line, problem = v.Line, "is "+describe(v)+"; give it as text"
		case list != "":
			problem = "is missing; give every item of a " + clip(list) + " its own apiVersion and kind"
		case slices.ContainsFunc(d.node.Content, func(n *yaml.Node) bool { return strings.EqualFold(n.Value, field) }):
			problem = "is missing; field names are case-sensitive, so write " + field
		}
		errs = append(errs, d.problem(line, path, problem))
	}
	return errors.Join(errs...)
}

func (d Document) problem(line int, path, problem string) *FieldError {
	return &FieldError{File: d.File, Line: line, Kind: d.Kind, Namespace: d.Namespace, Name: d.Name, Path: path, Problem: problem}
}

// Decode fills a pointer to a struct with JSON tags from the document. Unknown
// and doubled fields and values of the wrong type are errors, all of them
// reported at once. A status is skipped where the type has none.
func (d Document) Decode(into any) error {
	_, err := d.decode(into, false)
	return err
}

// DecodeFile does the same as Document.DecodeLined for a text that is not a Kubernetes object.
func DecodeFile(data []byte, file string, into any) (lineOf func(path string) int, err error) {
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		line, problem := Unreadable(data, err)
		return nil, &FieldError{File: file, Line: line, Problem: problem}
	}
	if len(root.Content) == 0 {
		return (*lines)(nil).of, nil
	}
	return Document{File: file, Line: root.Line, node: root.Content[0]}.DecodeLined(into)
}

// DecodeLined does the same as Decode. It also returns a function that finds the line of
// a field by its path, or the line of the nearest field around it.
func (d Document) DecodeLined(into any) (lineOf func(path string) int, err error) {
	where, err := d.decode(into, false)
	return where.of, err
}

// child returns the value of a key of a mapping, or nil.
func child(n *yaml.Node, name string) *yaml.Node {
	_, value := lookUp(n, name)
	return value
}

// withField returns a copy of a mapping in which a field has the value.
func withField(n *yaml.Node, name string, value *yaml.Node) *yaml.Node {
	out := *n
	out.Content = slices.Clone(n.Content)
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			out.Content[i+1] = value
			return &out
		}
	}
	out.Content = append(out.Content, textNode(name, n.Line), value)
	return &out
}

func textNode(text string, line int) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Line: line}
	if slices.Contains(oldBooleans, text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// text returns the value of a scalar that is text, else "".
func text(n *yaml.Node) string {
	if n == nil || n.Kind != yaml.ScalarNode || n.ShortTag() != "!!str" {
		return ""
	}
	return n.Value
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// describe says what a value is, for error texts.
func describe(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	case yaml.ScalarNode:
		switch n.ShortTag() {
		case "!!null":
			return "null"
		case "!!str":
			return fmt.Sprintf("the text %q", clip(n.Value))
		case "!!bool":
			return "the boolean " + clip(n.Value)
		case "!!int", "!!float":
			return "the number " + clip(n.Value)
		}
		return fmt.Sprintf("%q (%s)", clip(n.Value), n.ShortTag())
	}
	return "an alias"
}

// clip shortens a value for an error text.
func clip(s string) string {
	if len(s) > 80 {
		return strings.ToValidUTF8(s[:77], "") + "..."
	}
	return s
}
