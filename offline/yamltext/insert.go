package yamltext

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ErrNoPlace means that the edit is not possible without a change to the rest of the text.
var ErrNoPlace = errors.New("the text cannot be edited safely")

// Parse returns the top node of each document.
func Parse(text []byte) (documents []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var n yaml.Node
		err := decoder.Decode(&n)
		if errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		documents = append(documents, n.Content...)
	}
}

// Child returns the value of a key in a mapping, or nil.
func Child(mapping *yaml.Node, key string) *yaml.Node {
	if i := indexOfKey(mapping, key); i >= 0 {
		return mapping.Content[i+1]
	}
	return nil
}

func indexOfKey(mapping *yaml.Node, key string) int {
	for i := 0; mapping != nil && mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// Equal reports whether two nodes mean the same.
func Equal(a, b *yaml.Node) bool {
	var first, second any
	return a.Decode(&first) == nil && b.Decode(&second) == nil && reflect.DeepEqual(first, second)
}

// Item adds an item to the list at a path of keys and indexes in a document, which counts from 0. Only the last key may be missing.
// The item comes last in a block list, with its comment. It comes first in a flow list.
func Item(text []byte, document int, path []string, item *yaml.Node) ([]byte, error) {
	documents, parent, err := parseTo(text, document, path[:len(path)-1])
	if err != nil {
		return nil, err
	}

	key := path[len(path)-1]
	edits, err := newSource(text).editsFor(parent, key, item)
	if err != nil {
		return nil, err
	}

	if Child(parent, key) == nil {
		parent.Content = append(parent.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key}, &yaml.Node{})
	}
	list := Child(parent, key)
	items := list.Content
	for _, e := range edits {
		*list = yaml.Node{Kind: yaml.SequenceNode, Content: append(slices.Clip(items), item)}
		if e.comesFirst {
			list.Content = append([]*yaml.Node{item}, items...)
		}

		if edited := e.apply(text); means(edited, documents) {
			return edited, nil
		}
	}
	return nil, ErrNoPlace
}

// parseTo returns the documents of a text, and the mapping at a path in one of them.
// It fails if a change of that mapping would show elsewhere too.
func parseTo(text []byte, document int, path []string) (documents []*yaml.Node, mapping *yaml.Node, err error) {
	if documents, err = Parse(text); err != nil {
		return nil, nil, err
	}
	if document >= len(documents) {
		return nil, nil, ErrNoPlace
	}

	mapping = documents[document]
	for _, step := range path {
		index, notNumber := strconv.Atoi(step)
		switch {
		case isOwnMapping(mapping):
			mapping = Child(mapping, step)
		case isOwnList(mapping) && notNumber == nil && index < len(mapping.Content):
			mapping = mapping.Content[index]
		default:
			return nil, nil, ErrNoPlace
		}
	}

	if !isOwnMapping(mapping) {
		return nil, nil, ErrNoPlace
	}
	return documents, mapping, nil
}

func isOwnList(n *yaml.Node) bool { return n != nil && n.Kind == yaml.SequenceNode && n.Anchor == "" }

// isOwnMapping reports whether a node is a mapping that shares its content with no other.
func isOwnMapping(n *yaml.Node) bool {
	return n != nil && n.Kind == yaml.MappingNode && n.Anchor == "" && Child(n, "<<") == nil
}

// Document adds a document, given as lines that end with LF.
func Document(text []byte, document string) ([]byte, error) {
	want, err := Parse(text)
	if err != nil {
		return nil, err
	}
	added, err := Parse([]byte(document))
	if err != nil {
		return nil, err
	}

	if len(want) > 0 {
		document = "---\n" + document
	}
	s := newSource(text)
	edited := s.beforeLine(len(s.starts)+1, strings.TrimSuffix(document, "\n"), 0).apply(text)
	if !means(edited, append(want, added...)) {
		return nil, ErrNoPlace
	}
	return edited, nil
}

func means(text []byte, want []*yaml.Node) bool {
	documents, err := Parse(text)
	return err == nil && slices.EqualFunc(documents, want, Equal)
}
