package amend

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// file is a text that can be edited, with the changes that are not saved yet.
type file struct {
	path     string
	read     []byte // as on the disk
	encoding encoding.Encoding
	parts    []*part

	isUnlisted       bool // the kustomization above it does not deploy it
	isNew, isDeleted bool
	added, removed   int // rules
}

// part is a separator of documents, or the text between two. An edit parses only its part, because a file may be large.
type part struct {
	file       *file
	read, text []byte // in UTF-8
	line       int    // where read begins; 0 for a new part
	deployed   []k8s.Object
}

// newFile returns nil for what cannot be edited as plain text.
func newFile(path string, raw []byte) *file {
	f := &file{path: path, read: raw, encoding: yamltext.EncodingOf(raw)}
	text := yamltext.UTF8(raw)
	if !utf8.Valid(text) || isTemplate(text) {
		return nil
	}

	line := 1
	for _, piece := range split(text) {
		f.parts = append(f.parts, &part{file: f, read: piece, text: piece, line: line})
		line += bytes.Count(piece, []byte("\n"))
	}
	if f.isChanged() { // the decoder has replaced something
		return nil
	}
	return f
}

func isTemplate(text []byte) bool {
	for line := range bytes.Lines(text) {
		if !isComment(line) && bytes.Contains(line, []byte("{{")) {
			return true
		}
	}
	return false
}

func isComment(line []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) }
func isBlank(text []byte) bool   { return len(bytes.TrimSpace(text)) == 0 }

// split cuts a text so that each separator is a piece of its own.
func split(text []byte) (pieces [][]byte) {
	for _, s := range k8s.Sections(text) {
		if s.Separator != nil {
			pieces = append(pieces, s.Separator)
		}
		pieces = append(pieces, s.Text)
	}
	return pieces
}

func (f *file) text() (text []byte) {
	for _, p := range f.parts {
		text = append(text, p.text...)
	}
	return text
}

func (f *file) encoded() []byte {
	raw, _ := f.encoding.NewEncoder().Bytes(f.text()) // these encodings have all characters
	return raw
}

func (f *file) isChanged() bool { return f.isDeleted || !bytes.Equal(f.encoded(), f.read) }

// isJSON is true for what kubectl reads as JSON, which is any text that begins with a brace.
func (f *file) isJSON() bool { return bytes.HasPrefix(bytes.TrimSpace(f.text()), []byte("{")) }

// appendDocument reports whether the file can take one more document.
func (f *file) appendDocument(document string) bool {
	before := f.text()
	after, err := yamltext.Document(before, document)
	if err != nil || f.isJSON() {
		return false
	}

	for _, piece := range split(after[len(before):]) {
		f.parts = append(f.parts, &part{file: f, text: piece})
	}
	return true
}

// partAt returns the part that had a line when the file was read.
func (f *file) partAt(line int) *part {
	after := slices.IndexFunc(f.parts, func(p *part) bool { return p.line > line })
	if after < 0 {
		after = len(f.parts)
	}
	return f.parts[max(0, after-1)]
}

// surroundings returns the lines before and after the part's document, which have only comments.
func (p *part) surroundings() (before, after [][]byte) {
	lines := slices.Collect(bytes.Lines(p.text))
	first, end := 0, len(lines)
	for first < end && (isBlank(lines[first]) || isComment(lines[first])) {
		first++
	}
	for end > first && (isBlank(lines[end-1]) || lines[end-1][0] == '#') {
		end--
	}
	return lines[:first], lines[end:]
}

// replaceDocument takes lines that end with LF.
func (p *part) replaceDocument(document string) {
	if bytes.Contains(p.text, []byte("\r\n")) {
		document = strings.ReplaceAll(document, "\n", "\r\n")
	}
	before, after := p.surroundings()
	p.text = slices.Concat(bytes.Join(before, nil), []byte(document), bytes.Join(after, nil))
}

// removeDocument also removes the comments directly above it, and a separator that has become needless.
func (p *part) removeDocument() {
	before, after := p.surroundings()
	for len(before) > 0 && isComment(before[len(before)-1]) {
		before = before[:len(before)-1]
	}
	p.text = bytes.Join(slices.Concat(before, after), nil)
	if !isBlank(p.text) {
		return
	}

	parts := p.file.parts
	at := slices.Index(parts, p)
	for _, neighbour := range []int{at - 1, at + 1} {
		if neighbour >= 0 && neighbour < len(parts) && string(bytes.TrimSpace(parts[neighbour].text)) == "---" {
			parts[neighbour].text = nil
			return
		}
	}
}
