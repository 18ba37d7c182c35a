package yamltext

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// edit is one way to insert an item. Whether it is right shows when the result is read.
type edit struct {
	offset     int
	text       string
	comesFirst bool // in its list
}

func (e edit) apply(text []byte) []byte {
	return slices.Concat(text[:e.offset], []byte(e.text), text[e.offset:])
}

// source is a text with its lines, which count from 1 as in yaml.Node.
type source struct {
	text    []byte
	starts  []int // the offset of each line
	newline string
}

func newSource(text []byte) source {
	s := source{text: text, newline: "\n"}
	body := bytes.TrimPrefix(text, []byte(byteOrderMark))
	offset := len(text) - len(body)
	for line := range bytes.Lines(body) {
		s.starts = append(s.starts, offset)
		offset += len(line)
	}

	if 2*bytes.Count(text, []byte("\r\n")) > bytes.Count(text, []byte("\n")) {
		s.newline = "\r\n"
	}
	return s
}

// startOf returns the end of the text for a line that it does not have.
func (s source) startOf(line int) int {
	if line > len(s.starts) {
		return len(s.text)
	}
	return s.starts[line-1]
}

// offsetOf returns where a node begins. Its column counts characters.
func (s source) offsetOf(n *yaml.Node) int {
	offset := s.startOf(n.Line)
	for range n.Column - 1 {
		_, size := utf8.DecodeRune(s.text[offset:])
		offset += size
	}
	return offset
}

// editsFor returns the ways to add an item to the list under a key, the best first.
func (s source) editsFor(parent *yaml.Node, key string, item *yaml.Node) ([]edit, error) {
	list := Child(parent, key)
	if list != nil && list.Anchor != "" {
		return nil, ErrNoPlace
	}
	if isFlow(parent) || (list != nil && isFlow(list)) {
		return s.flowEdits(parent, key, item)
	}

	lines, err := encode(&yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{item}})
	if err != nil {
		return nil, err
	}

	keyIndent := parent.Column - 1
	switch {
	case list == nil:
		lines = key + ":\n" + indent(lines, 2)
		return []edit{s.beforeLine(s.endOf(parent, keyIndent-1), lines, keyIndent), s.beforeLine(parent.Line, lines, keyIndent)}, nil
	case list.Kind == yaml.SequenceNode:
		dashIndent := list.Column - 1
		first := s.beforeLine(list.Line, lines, dashIndent)
		first.comesFirst = true
		return []edit{s.beforeLine(s.endOf(list, dashIndent), lines, dashIndent), first}, nil
	case list.Tag == "!!null":
		return []edit{s.beforeLine(parent.Content[indexOfKey(parent, key)].Line+1, lines, keyIndent+2)}, nil
	}
	return nil, ErrNoPlace
}

func isFlow(n *yaml.Node) bool { return n.Style&yaml.FlowStyle != 0 }

// flowEdits inserts behind an opening bracket, the only place in flow style whose position is known.
func (s source) flowEdits(parent *yaml.Node, key string, item *yaml.Node) ([]edit, error) {
	isJSON := len(parent.Content) > 0 && parent.Content[0].Style == yaml.DoubleQuotedStyle
	text, err := inOneLine(item, isJSON)
	if err != nil {
		return nil, err
	}

	into := Child(parent, key)
	if into == nil {
		if isJSON {
			key = `"` + key + `"`
		}
		into = parent
		text = key + ": [" + text + "]"
	} else if into.Kind != yaml.SequenceNode {
		return nil, ErrNoPlace
	}

	offset := min(s.offsetOf(into)+1, len(s.text))
	if len(into.Content) > 0 {
		text += ","
		if offset < len(s.text) && s.text[offset] > ' ' {
			text += " "
		}
	}
	return []edit{{offset: offset, text: text, comesFirst: true}}, nil
}

// endOf returns the line after a block, whose further lines are indented by more than a number of spaces.
// Comments at its end are left to what follows, unless they are indented as much.
func (s source) endOf(block *yaml.Node, outerIndent int) int {
	last := block
	for len(last.Content) > 0 {
		last = last.Content[len(last.Content)-1]
	}

	end := last.Line + 1
	for number := end; number <= len(s.starts); number++ {
		line := s.text[s.startOf(number):s.startOf(number+1)]
		content := bytes.TrimSpace(line)
		switch {
		case len(content) == 0:
		case len(line)-len(bytes.TrimLeft(line, " ")) > outerIndent:
			end = number + 1
		case content[0] != '#':
			return end
		}
	}
	return end
}

// beforeLine inserts whole lines. A text without a final line end stays without one.
func (s source) beforeLine(number int, lines string, spaces int) edit {
	e := edit{offset: s.startOf(number), text: strings.ReplaceAll(indent(lines, spaces), "\n", s.newline)}
	if e.offset == len(s.text) && len(s.starts) > 0 && !bytes.HasSuffix(s.text, []byte("\n")) {
		e.text = s.newline + e.text
	} else {
		e.text += s.newline
	}
	return e
}

func indent(lines string, spaces int) string {
	margin := strings.Repeat(" ", spaces)
	return margin + strings.ReplaceAll(lines, "\n", "\n"+margin)
}

// encode returns lines without the last line end.
func encode(n *yaml.Node) (string, error) {
	var b strings.Builder
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if err := encoder.Encode(n); err != nil {
		return "", err
	}
	err := encoder.Close()
	return strings.TrimSuffix(b.String(), "\n"), err
}

func inOneLine(item *yaml.Node, asJSON bool) (string, error) {
	if !asJSON {
		flow := *item
		flow.Style = yaml.FlowStyle
		flow.HeadComment = ""
		return encode(&flow)
	}

	var value any
	if err := item.Decode(&value); err != nil {
		return "", err
	}
	text, err := json.Marshal(value)
	return string(text), err
}
