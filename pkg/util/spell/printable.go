package spell

import (
	"strings"
	"unicode"
)

// Printable replaces control characters and line breaks, so that a user's text is no command
// for a terminal, and cannot begin a line of a CI log.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}
