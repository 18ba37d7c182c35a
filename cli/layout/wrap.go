package layout

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/weirnet/weir/pkg/util/spell"
)

// Wrap breaks each line that is too long at its spaces, and indents the rest by two more columns than the line.
// A word that is longer than the width, such as a path, stays whole.
func Wrap(text string, width int) string {
	return wrapLines(text, width, "  ")
}

// Fill is Wrap for paragraphs, whose lines all have the same indent.
func Fill(text string, width int) string {
	return wrapLines(text, width, "")
}

// WrapCommand breaks a command of the shell with backslashes, so that it still runs when it is copied.
func WrapCommand(command string, width int) string {
	const continued = ` \`
	if fits(command, width) {
		return command
	}
	return strings.Join(spell.BreakLine(shellWord.FindAllString(command, -1), indentOf(command)+"  ", width-len(continued)), continued+"\n")
}

// shellWord includes the spaces before it.
var shellWord = regexp.MustCompile(` *(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ ])+`)

func wrapLines(text string, width int, hang string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if !fits(line, width) {
			lines[i] = strings.Join(spell.Wrap(line, indentOf(line)+hang, width), "\n")
		}
	}
	return strings.Join(lines, "\n")
}

func fits(line string, width int) bool {
	return width <= 0 || utf8.RuneCountInString(line) <= width
}

func indentOf(line string) string {
	return strings.TrimSuffix(line, strings.TrimLeft(line, " "))
}
