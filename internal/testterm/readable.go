package testterm

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// rawMarkdown matches the headings of a comment, the rule below the head of a table, bold text, and code spans.
var rawMarkdown = regexp.MustCompile("^ *(##+ |\\| ---)|\\*\\*\\w|`\\S.*`")

// HardToRead returns the lines of a screen that have more than 100 columns, or raw Markdown.
// It accepts a single long word, and the YAML or JSON that a command makes, up to the next line that cannot be a part of it.
func HardToRead(screen string) (lines []string) {
	inProduct := false
	for line := range strings.SplitSeq(screen, "\n") {
		inProduct = productBegins.MatchString(line) || (inProduct && productGoesOn.MatchString(line))

		isTooLong := utf8.RuneCountInString(line) > 100 && len(strings.Fields(line)) > 1
		if !inProduct && (isTooLong || rawMarkdown.MatchString(line)) {
			lines = append(lines, line)
		}
	}
	return lines
}

var (
	productBegins = regexp.MustCompile(`^(apiVersion: |[\[{]$)`)
	productGoesOn = regexp.MustCompile(`^(#? |---$|(kind|metadata|specs?):)`)
)
