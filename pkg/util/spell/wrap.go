package spell

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

var plainWord = regexp.MustCompile(` *[^ ]+`)

// Wrap breaks a line at its spaces, as BreakLine does.
func Wrap(line, indent string, width int) []string {
	return BreakLine(plainWord.FindAllString(line, -1), indent, width)
}

// BreakLine puts as many words on each line as fit. All lines but the first begin with indent.
// A word includes the spaces before it.
func BreakLine(words []string, indent string, width int) (lines []string) {
	line := ""
	for _, word := range words {
		if line != "" && utf8.RuneCountInString(line+word) > width {
			lines = append(lines, line)
			line, word = indent, strings.TrimLeft(word, " ")
		}
		line += word
	}
	return append(lines, line)
}
