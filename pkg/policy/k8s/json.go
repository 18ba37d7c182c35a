package k8s

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// FromJSON makes the document of one object that an API server has sent. It has no line
// numbers. Unlike Split, it accepts all characters that JSON allows in strings.
func FromJSON(data []byte, file string) (Document, error) {
	object, err := decodeJSON(data, file)
	if err != nil {
		return Document{}, err
	}
	return jsonDocument(object, file)
}

func decodeJSON(data []byte, file string) (object fields, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if err := dec.Decode(&object); err != nil {
		return nil, &FieldError{File: file, Problem: "is not a JSON object: " + err.Error()}
	}
	if countValues(object) > maxValues { // a node is 80 times as large as the shortest value
		return nil, &FieldError{File: file, Problem: fmt.Sprintf("has more than %d values; split it", maxValues)}
	}
	return object, nil
}

func jsonDocument(object fields, file string) (Document, error) {
	docs, err := newDocuments(jsonNode(object), file, "", "")
	if err != nil {
		return Document{}, err
	}
	if len(docs) != 1 {
		return Document{}, &FieldError{File: file, Problem: "is a list; give one object"}
	}
	return docs[0], nil
}

func countValues(value any) int {
	n := 1
	switch v := value.(type) {
	case map[string]any:
		for _, item := range v {
			n += countValues(item)
		}
	case []any:
		for _, item := range v {
			n += countValues(item)
		}
	}
	return n
}

func jsonNode(value any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := value.(type) {
	case map[string]any:
		n.Kind = yaml.MappingNode
		for _, key := range slices.Sorted(maps.Keys(v)) {
			n.Content = append(n.Content, jsonNode(key), jsonNode(v[key]))
		}
	case []any:
		n.Kind = yaml.SequenceNode
		for _, item := range v {
			n.Content = append(n.Content, jsonNode(item))
		}
	case string:
		n.Tag, n.Style, n.Value = "!!str", yaml.DoubleQuotedStyle, v
	case nil:
		n.Value = "null"
	default: // a number or a boolean
		n.Value = fmt.Sprint(v)
	}
	return n
}
