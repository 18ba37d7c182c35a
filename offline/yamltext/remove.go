package yamltext

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"
)

// maxFlowEnds bounds how many ends of an item in flow style are tried. Each try parses the text.
const maxFlowEnds = 200

// span is the bytes from one offset up to another.
type span struct{ from, to int }

// Remove takes an item out of the list at a path, together with the comments directly above it.
// A block list without items becomes null.
func Remove(text []byte, document int, path []string, index int) ([]byte, error) {
	documents, parent, err := parseTo(text, document, path[:len(path)-1])
	if err != nil {
		return nil, err
	}
	list := Child(parent, path[len(path)-1])
	if !isOwnList(list) || index >= len(list.Content) {
		return nil, ErrNoPlace
	}

	s := newSource(text)
	candidates := []span{s.blockItem(list, index)}
	if isFlow(list) {
		candidates = s.flowItem(list, index)
	}

	list.Content = slices.Delete(list.Content, index, index+1)
	if len(list.Content) == 0 && !isFlow(list) {
		*list = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}

	for _, c := range candidates {
		if edited := slices.Concat(text[:c.from], text[c.to:]); means(edited, documents) {
			return edited, nil
		}
	}
	return nil, ErrNoPlace
}

// EmptyList writes [] for the null value at a path. It leaves any other value as it is.
func EmptyList(text []byte, document int, path []string) ([]byte, error) {
	documents, parent, err := parseTo(text, document, path[:len(path)-1])
	if err != nil {
		return nil, err
	}
	key := indexOfKey(parent, path[len(path)-1])
	if key < 0 || parent.Content[key+1].Tag != "!!null" {
		return text, nil
	}

	from := newSource(text).offsetOf(parent.Content[key])
	edited := edit{offset: from + bytes.IndexByte(text[from:], ':') + 1, text: " []"}.apply(text)

	*parent.Content[key+1] = yaml.Node{Kind: yaml.SequenceNode}
	if !means(edited, documents) {
		return nil, ErrNoPlace
	}
	return edited, nil
}

// blockItem returns the lines of an item.
func (s source) blockItem(list *yaml.Node, index int) span {
	item := list.Content[index]
	dashIndent := list.Column - 1
	comment := append(bytes.Repeat([]byte(" "), dashIndent), '#')

	first := item.Line
	for first > 1 && bytes.HasPrefix(s.text[s.startOf(first-1):], comment) {
		first--
	}
	return span{s.startOf(first), s.startOf(s.endOf(item, dashIndent))}
}

// flowItem returns the spans that may be an item with one of its commas. The parser tells only where an item begins.
func (s source) flowItem(list *yaml.Node, index int) (candidates []span) {
	from := s.offsetOf(list.Content[index])
	isLast := index == len(list.Content)-1
	if isLast && index > 0 {
		from = max(0, bytes.LastIndexByte(s.text[:from], ','))
	}

	for end := from + 1; end < len(s.text) && len(candidates) < maxFlowEnds; end++ {
		switch {
		case isLast && s.text[end] == ']':
			candidates = append(candidates, span{from, max(from, len(bytes.TrimRight(s.text[:end], " \t\r\n")))})
		case !isLast && s.text[end] == ',':
			candidates = append(candidates, span{from, len(s.text) - len(bytes.TrimLeft(s.text[end+1:], " \t\r\n"))})
		}
	}
	return candidates
}
