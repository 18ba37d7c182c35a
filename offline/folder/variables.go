package folder

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/source"
)

const variableStart = "${"

func linesIfVariables(text []byte) []string {
	if !bytes.Contains(text, []byte(variableStart)) {
		return nil
	}
	return strings.Split(string(text), "\n")
}

// suggestVariables adds advice to the errors whose place in the input has a variable.
func suggestVariables(problems, refused []source.Problem, files []loaded) {
	lines := map[string][]string{}
	for _, f := range files {
		lines[f.path] = f.lines
	}

	for i, p := range problems {
		if p.Warning || !hasVariable(lines[p.File], p.Line) || slices.Contains(refused, p) {
			continue
		}
		parts := p.Parts.Or(p.Text)
		parts.LastResort = "give a variable its value with --var NAME=VALUE"
		problems[i].Parts = parts
		problems[i].Text = parts.String()
	}
}

// hasVariable searches a line, counted from 1, and the block below it, because a problem may have the line of a key.
func hasVariable(lines []string, number int) bool {
	if number < 1 || number > len(lines) {
		return false
	}

	depth := func(line string) int { return len(line) - len(strings.TrimLeft(line, " -")) }
	block := lines[number-1:]
	for i, line := range block {
		if i > 0 && line != "" && depth(line) <= depth(block[0]) {
			break
		}
		if strings.Contains(line, variableStart) {
			return true
		}
	}
	return false
}
