package rulediff

import (
	"slices"
	"strings"

	"github.com/pmezard/go-difflib/difflib"
)

// ByText returns the lines that differ, with one line around them; nothing if the texts are equal.
func ByText(file, old, now string) []Change {
	if old == now {
		return nil
	}

	var lines []string
	add := func(mark string, some []string) {
		for _, line := range some {
			lines = append(lines, mark+" "+line)
		}
	}

	a, b := linesOf(old), linesOf(now)
	for i, hunk := range hunks(a, b) {
		if i > 0 {
			lines = append(lines, "...")
		}
		for _, op := range hunk {
			if op.Tag == 'e' {
				add(" ", a[op.I1:op.I2])
				continue
			}
			add("-", a[op.I1:op.I2])
			add("+", b[op.J1:op.J2])
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return []Change{{Place: file, Verb: Edits, Lines: lines}}
}

// hunks takes very long texts for replaced, because the search is quadratic or worse.
func hunks(a, b []string) [][]difflib.OpCode {
	const maxLines = 5000
	if len(a)+len(b) > maxLines {
		return [][]difflib.OpCode{{{Tag: 'r', I2: len(a), J2: len(b)}}}
	}
	return difflib.NewMatcher(a, b).GetGroupedOpCodes(1)
}

func linesOf(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
}
