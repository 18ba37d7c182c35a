package yamltext

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// helmHeader is the comment with which Helm starts a document.
var helmHeader = regexp.MustCompile(`^(?:# Source: .*\n)+`)

// Format returns the canonical form of a text of YAML documents. A text without a document
// is returned as it is. If all lines end with CR LF, so do those of the result. UTF-16
// becomes UTF-8.
func Format(given []byte) ([]byte, error) {
	if decoded := UTF8(given); !utf8.Valid(given) && !bytes.ContainsRune(decoded, utf8.RuneError) {
		given = decoded
	}
	text := bytes.ReplaceAll(given, []byte("\r\n"), []byte("\n"))
	if bytes.HasPrefix(text, []byte("%")) || bytes.Contains(text, []byte("\n%")) {
		return nil, errors.New("the text has a YAML directive (a line that starts with %), which would be lost; remove it")
	}
	docs, err := read(text)
	if err != nil {
		return nil, err
	}
	if len(docs) == 0 {
		return given, nil
	}
	var parts [][]byte
	for _, s := range k8s.Sections(text) { // one by one, so that no comment can move to another document
		comment := bytes.TrimLeft(s.Separator, "- \t\r\n")
		part, err := formatPart(slices.Concat(comment, s.Text))
		if err != nil {
			return nil, err
		}
		if len(part) > 0 {
			parts = append(parts, part)
		}
	}
	out := bytes.Join(parts, []byte("---\n"))
	if crlf := len(given) - len(text); crlf > 0 && crlf == bytes.Count(text, []byte("\n")) {
		out = bytes.ReplaceAll(out, []byte("\n"), []byte("\r\n"))
	}
	return out, nil
}

// formatPart formats the text between two separators. Comments without an object stay. An
// object that is not a policy stays as it is if formatting would harm it.
func formatPart(text []byte) ([]byte, error) {
	docs, err := read(text)
	switch {
	case err != nil: // the whole text could be read
		return nil, errors.New("an alias refers to an anchor of another document, which kubectl refuses; write the value itself")
	case len(docs) == 0 && !bytes.Contains(text, []byte("#")):
		return nil, nil
	case len(docs) == 0:
		return slices.Concat(bytes.Trim(text, " \n"), []byte("\n")), nil
	}
	text = bytes.TrimLeft(text, "\n")
	header := helmHeader.Find(text)
	out, err := settle(text[len(header):], docs)
	if !slices.ContainsFunc(docs, isPolicy) && (err != nil || slices.ContainsFunc(docs, func(d *yaml.Node) bool { return holds(d, isRaggedBlock) })) {
		return text, nil
	}
	return slices.Concat(header, out), err
}

var blankAtEnd = regexp.MustCompile(`(?m) $`)

// isRaggedBlock reports whether a value is a block of text with a space at the end of a line.
// The encoder would write the whole block as one quoted line.
func isRaggedBlock(n *yaml.Node) bool {
	return n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 && blankAtEnd.MatchString(n.Value)
}

// holds reports whether the function is true for a node or for one below it.
func holds(n *yaml.Node, is func(*yaml.Node) bool) bool {
	return is(n) || slices.ContainsFunc(n.Content, func(below *yaml.Node) bool { return holds(below, is) })
}
