package k8s

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Unreadable explains an error of the YAML decoder. It returns the line of the mistake,
// from 1, and a description with the next step.
func Unreadable(text []byte, err error) (line int, problem string) {
	line, what := splitYAMLError(err)
	rows := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	line = min(max(line, 1), len(rows)) // the decoder names no line for a mistake in the first line, and for a mistake at the end the line after it
	anchor := unknownAnchor.FindStringSubmatch(what)
	next := checkAround
	switch {
	case anchor != nil:
		use := regexp.MustCompile(`(^|[\s\[{,:])\*` + regexp.QuoteMeta(anchor[1]) + `($|[\s\]},])`)
		line = max(1, 1+slices.IndexFunc(rows, use.MatchString))
		what = fmt.Sprintf("the alias *%s has no anchor before it in the document", anchor[1])
		next = fmt.Sprintf("write the value itself, or put &%s before the intended value", anchor[1])
	case slices.Contains(readerErrors, what):
		line = max(1, 1+slices.IndexFunc(rows, func(row string) bool { return strings.ContainsFunc(row, unprintable) }))
		what, next = "a byte is not valid text", "remove it, or save the file as UTF-8"
	case strings.HasPrefix(rows[line-1], "<<<<<<< "):
		what, next = "the file has the markers of a merge conflict", "resolve the conflict"
	case strings.Contains(rows[line-1], "{{"):
		what, next = "the line holds a template ({{ ... }})", renderFirst
	default:
		if plain, ok := plainErrors[what]; ok {
			what, next = plain[0], plain[1]
		}
		last := min(line+1, len(rows)) // the decoder may name the line before the mistake
		if strings.Contains(what, "tab character") {
			last = len(rows)
		}
		for n := line; n <= last; n++ {
			if indent := rows[n-1]; strings.Contains(indent[:len(indent)-len(strings.TrimLeft(indent, " \t-"))], "\t") {
				line, what, next = n, "the line is indented with a tab", "use spaces instead"
				break
			}
		}
	}
	return line, "not readable as YAML: " + what + "; " + next
}

const (
	renderFirst = "render it first, for example with helm template"
	checkAround = "check indentation, brackets and quotes around this line"
)

// plainErrors holds the usual cause and the next step for errors of the decoder.
var plainErrors = map[string][2]string{
	"found unexpected end of stream":                        {"a quote is not closed", "add the closing quote"},
	"mapping values are not allowed in this context":        {"the line is indented too far, or its value contains a colon", "align it with the field above, or put the value in quotes"},
	"did not find expected node content":                    {"a value is missing", checkAround},
	"could not find expected ':'":                           {"a field has no colon", `write it as "name: value"`},
	"did not find expected ',' or ']'":                      {"a list in brackets is not closed", "add the missing comma or ]"},
	"did not find expected ',' or '}'":                      {"a mapping in braces is not closed", "add the missing comma or }"},
	"did not find expected alphabetic or numeric character": {"a value starts with * or &", "put it in quotes"},
}

var unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)

// unprintable reports whether YAML forbids a character.
func unprintable(r rune) bool {
	return r == utf8.RuneError || r < ' ' && r != '\t' && r != '\r' || r >= 0x7F && r < 0xA0 && r != 0x85
}

// parserErrors are the errors of the YAML parser, readerErrors those of its character
// reader, which name no line.
var (
	parserErrors = []string{
		"did not find expected <stream-start>", "did not find expected <document start>", "did not find expected node content",
		"did not find expected '-' indicator", "did not find expected key", "did not find expected ',' or ']'", "did not find expected ',' or '}'",
		"found undefined tag handle", "found duplicate %YAML directive", "found incompatible YAML document", "found duplicate %TAG directive",
	}
	readerErrors = []string{
		"control characters are not allowed", "invalid leading UTF-8 octet", "invalid trailing UTF-8 octet", "invalid length of a UTF-8 sequence",
		"incomplete UTF-8 octet sequence", "invalid Unicode character",
	}
)

// splitYAMLError returns the line that an error of the decoder names, or 0, and the rest of its text.
func splitYAMLError(err error) (line int, what string) {
	what = strings.TrimPrefix(err.Error(), "yaml: ")
	if rest, ok := strings.CutPrefix(what, "line "); ok {
		if number, text, ok := strings.Cut(rest, ": "); ok {
			if n, err := strconv.Atoi(number); err == nil {
				line, what = n, text
			}
		}
	}
	if slices.Contains(parserErrors, what) {
		line++ // the parser counts from 0, the scanner from 1
	}
	return line, what
}
