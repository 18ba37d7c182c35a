package yamltext

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// Replace gives the key at a path another value. The key must exist in a block mapping.
// Only its lines change, and they keep the comments that the new value has.
func Replace(text []byte, document int, path []string, value *yaml.Node) ([]byte, error) {
	documents, parent, err := parseTo(text, document, path[:len(path)-1])
	if err != nil {
		return nil, err
	}
	at := indexOfKey(parent, path[len(path)-1])
	if at < 0 || isFlow(parent) || parent.Content[at+1].Anchor != "" {
		return nil, ErrNoPlace
	}

	key, former := *parent.Content[at], parent.Content[at+1]
	key.HeadComment, key.FootComment = "", "" // their lines stay
	lines, err := encode(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{&key, value}})
	if err != nil {
		return nil, err
	}

	s, keyIndent := newSource(text), key.Column-1
	rest := slices.Concat(text[:s.startOf(key.Line)], text[s.startOf(s.endOf(former, keyIndent)):])
	edited := newSource(rest).beforeLine(key.Line, lines, keyIndent).apply(rest)

	parent.Content[at+1] = value
	if !means(edited, documents) {
		return nil, ErrNoPlace
	}
	return edited, nil
}
