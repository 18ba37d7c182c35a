package k8s

import (
	"bytes"
	"errors"
	"fmt"
	"io"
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
	dec := yaml.NewDecoder(bytes.NewReader(data))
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

// newDocuments makes the documents of a YAML node. If the node is an item of a list, at
// is its path in the list and list is the list's kind. A list inside a list is refused.
func newDocuments(n *yaml.Node, file, at, list string) ([]Document, error) {
	d := Document{File: file, Line: n.Line, node: n}
	if n.Kind != yaml.MappingNode {
		return nil, &FieldError{File: file, Line: n.Line, Path: at, Problem: "is " + describe(n) + ", not an object; start it with apiVersion and kind"}
	}
	meta := child(n, "metadata")
	d.APIVersion, d.Kind = text(child(n, "apiVersion")), text(child(n, "kind"))
	d.Namespace, d.Name = text(child(meta, "namespace")), text(child(meta, "name"))
	if d.APIVersion == "" || d.Kind == "" {
		return nil, d.unnamed(at, list)
	}
	items := child(n, "items")
	if !strings.HasSuffix(d.Kind, "List") || items == nil && d.Kind != "List" {
		return []Document{d}, nil
	}
	switch {
	case at != "":
		return nil, d.problem(n.Line, at, "is a list inside a list; move its items to the outer list")
	case items == nil:
		return nil, d.problem(n.Line, "items", "is missing; give a list of objects")
	case items.Kind != yaml.SequenceNode:
		return nil, d.problem(items.Line, "items", "is "+describe(items)+"; give a list of objects")
	}
	var docs []Document
	var errs []error
	for i, item := range items.Content {
		ds, err := newDocuments(item, file, fmt.Sprintf("items[%d]", i), d.Kind)
		docs = append(docs, ds...)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return docs, errors.Join(errs...)
}

// unnamed refuses an object of which apiVersion or kind is not text.
func (d Document) unnamed(at, list string) error {
	var errs []error
	for _, field := range []string{"apiVersion", "kind"} {
		v := child(d.node, field)
		merge := child(d.node, mergeKey)
		if text(v) != "" {
			continue
		}
		line, path, problem := d.Line, join(at, field), "is missing; give it as text"
		switch {
		case v != nil && v.Kind == yaml.ScalarNode && v.ShortTag() == "!!str":
			line, problem = v.Line, "is empty; give it as text"
		case v != nil:
			line, problem = v.Line, "is "+describe(v)+"; give it as text"
		case merge != nil:
			line, problem = merge.Line, "is missing, and "+noMerge
		case list != "":
			problem = "is missing; give every item of a " + clip(list) + " its own apiVersion and kind"
			if kind := strings.TrimSuffix(list, "List"); kind != "" && field == "kind" {
				problem += ", here " + clip(kind)
			}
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
	_, err := d.decodeTo(into, false, nil)
	if err != nil {
		_, err = d.decode(into, false) // only an error needs the lines
	}
	return err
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

// lookUp finds a field of a mapping; both results are nil if there is none.
func lookUp(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name && n.Content[i].Kind == yaml.ScalarNode {
			return n.Content[i], n.Content[i+1]
		}
	}
	return nil, nil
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
