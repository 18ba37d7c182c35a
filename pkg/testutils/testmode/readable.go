package testmode

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// rawMarkdown matches the headings of a comment, the rule below the head of a table, bold text, and code spans.
var rawMarkdown = regexp.MustCompile("^ *(##+ |\\| ---)|\\*\\*\\w|`\\S.*`")

// product matches the YAML of objects with its comments, or JSON, up to the first line that cannot be a part of it.
var product = regexp.MustCompile(`(?m)^(# .*\n|---\n)*(apiVersion: .*|[\[{])\n((\n# |#? |---$|(kind|metadata|specs?):).*\n?)*`)

// HardToRead returns the lines of a screen that have more than 100 columns, or raw Markdown.
// It accepts a single long word, and the YAML or JSON that a command makes.
func HardToRead(screen string) (lines []string) {
	for line := range strings.SplitSeq(product.ReplaceAllString(screen, ""), "\n") {
		isTooLong := utf8.RuneCountInString(line) > 100 && len(strings.Fields(line)) > 1
		if isTooLong || rawMarkdown.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return lines
}
