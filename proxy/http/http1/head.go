package http1

import (
	"bytes"
	"iter"
	"regexp"
	"strings"
)

// Head is a start line with its header lines and the empty line. Each ends with CRLF.
type Head string

// HeadLength returns the length of the head at the start of p, or 0 if it is incomplete.
// The first searched bytes are known to hold no complete head.
func HeadLength(p []byte, searched int) int {
	for at := max(searched-2, 0); ; {
		i := bytes.IndexByte(p[at:], '\n')
		if i < 0 {
			return 0
		}
		at += i + 1
		switch {
		case at < len(p) && p[at] == '\n':
			return at + 1
		case at+1 < len(p) && p[at] == '\r' && p[at+1] == '\n':
			return at + 2
		}
	}
}

var (
	lineEnd = regexp.MustCompile(`\r?\n`)
	fold    = regexp.MustCompile(`([ \t]*\r\n[ \t]+)+`)
)

// newHead copies a complete head. It mends bare line feeds and folded lines, as RFC 9112 allows:
// shell scripts and old programs send them, and servers disagree about both.
func newHead(p []byte) Head {
	text := string(p)
	for line := range strings.Lines(text) {
		if !strings.HasSuffix(line, "\r\n") || line[0] == ' ' || line[0] == '\t' {
			start, rest, _ := strings.Cut(lineEnd.ReplaceAllString(text, "\r\n"), "\n")
			return Head(start + "\n" + fold.ReplaceAllString(rest, " "))
		}
	}
	return Head(text)
}

// split returns the start line without its end, and the header lines with theirs.
func (h Head) split() (start, lines string) {
	i := strings.IndexByte(string(h), '\n')
	return string(h[:i-1]), string(h[i+1 : len(h)-2])
}

// Fields yields the name and the value of each header line. A line without a colon has no name.
func (h Head) Fields() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		_, lines := h.split()
		for line := range strings.Lines(lines) {
			if !yield(splitField(line)) {
				return
			}
		}
	}
}

func splitField(line string) (name, value string) {
	i := strings.IndexByte(line, ':')
	return line[:max(i, 0)], trimSpace(line[i+1 : len(line)-2])
}

func trimSpace(s string) string {
	for s != "" && (s[0] == ' ' || s[0] == '\t') {
		s = s[1:]
	}
	for s != "" && (s[len(s)-1] == ' ' || s[len(s)-1] == '\t') {
		s = s[:len(s)-1]
	}
	return s
}

// With returns a head in which the header has these values, one in each line, or is missing if
// there are none. A header that was there keeps the place and the spelling of its first line.
func (h Head) With(name string, values ...string) Head {
	var out strings.Builder
	out.Grow(len(h))
	write := func(spelling string) {
		for _, value := range values {
			out.WriteString(spelling + ": " + value + "\r\n")
		}
		values = nil
	}

	start, lines := h.split()
	out.WriteString(string(h[:len(start)+2]))
	for line := range strings.Lines(lines) {
		if spelling, _ := splitField(line); equalFold(spelling, name) {
			write(spelling)
		} else {
			out.WriteString(line)
		}
	}
	write(name)
	out.WriteString("\r\n")
	return Head(out.String())
}

// equalFold compares with an ASCII word. The lengths keep out letters such as the Kelvin sign.
func equalFold(s, word string) bool { return len(s) == len(word) && strings.EqualFold(s, word) }

// List holds the values of a header, joined by commas.
type List string

// maxList bounds the time for joining the lines of a header.
const maxList = 1024

func (l *List) add(value string) error {
	if *l != "" {
		*l += ","
	}
	*l += List(value)
	if len(*l) > maxList {
		return errLongList
	}
	return nil
}

// Is reports whether the token is the only element, in any case.
func (l List) Is(token string) bool { return equalFold(string(l), token) }

// Has reports whether the token is an element, in any case.
func (l List) Has(token string) bool {
	for element := range strings.SplitSeq(string(l), ",") {
		if equalFold(trimSpace(element), token) {
			return true
		}
	}
	return false
}
