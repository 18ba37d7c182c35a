package main

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
)

// ciList names the end-to-end tests of the suite ci.
//
//go:embed ci.txt
var ciList string

// onlyListed returns the packages with only those end-to-end tests that a list names.
// A line that names nothing is an error, so that a renamed test does not leave CI unnoticed.
func onlyListed(list string, packages []testPackage) ([]testPackage, error) {
	chosen := slices.Clone(packages)
	for i := range chosen {
		chosen[i].endToEnd = nil
	}

	for line := range strings.Lines(list) {
		entry, _, _ := strings.Cut(line, "#")
		words := strings.Fields(entry)
		if len(words) == 0 {
			continue
		}

		i := slices.IndexFunc(packages, func(p testPackage) bool { return p.name == words[0] })
		if i < 0 || len(words) != 2 {
			return nil, fmt.Errorf("test/run/ci.txt has %q; write a directory with tests, and then a test's name", strings.TrimSpace(entry))
		}
		tests := matching(words[1], packages[i].endToEnd)
		if len(tests) == 0 {
			return nil, fmt.Errorf("%s has no end-to-end test %s; correct test/run/ci.txt", words[0], words[1])
		}
		chosen[i].endToEnd = append(chosen[i].endToEnd, without(tests, chosen[i].endToEnd)...)
	}
	return chosen, nil
}

// matching returns the names that match a pattern, in which * stands for any text.
func matching(pattern string, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		isMatch, _ := path.Match(pattern, name) // a malformed pattern matches nothing
		return !isMatch
	})
}
