package k8s

import (
	"bytes"
	"iter"
	"regexp"
	"strings"
)

// separatorLine has at most a comment after its dashes. YAML forbids such a line inside a value.
var separatorLine = regexp.MustCompile(`^---(?:[ \t]+#.*|[ \t]*\r?)\n?$`)

// Section is the text of one document, with the comments around it. It may be empty.
type Section struct {
	Separator []byte // the line before Text; nil in the first section
	Text      []byte
}

// Sections cuts a text at its separators without parsing it. Together the sections have every byte.
func Sections(text []byte) []Section {
	sections := []Section{{}}
	for line := range bytes.Lines(text) {
		if separatorLine.Match(line) {
			sections = append(sections, Section{Separator: line})
			continue
		}
		last := &sections[len(sections)-1]
		last.Text = append(last.Text, line...)
	}
	return sections
}

// HelmSections cuts a template or its output as Helm does, which needs no line break after the dashes.
// Each section begins with the rest of their line.
func HelmSections(text string) iter.Seq[string] {
	return strings.SplitSeq("\n"+text, "\n---")
}

// TextAt returns a text from a line, which counts from 1, to the end of that line's document.
// It reports whether the text has the line.
func TextAt(text []byte, line int) (string, bool) {
	lines := bytes.SplitN(text, []byte("\n"), line)
	if line < 1 || len(lines) < line {
		return "", false
	}
	document, _, _ := bytes.Cut(lines[line-1], []byte("\n---"))
	return string(document), true
}
