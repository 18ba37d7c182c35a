package repo

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// fixableError keeps its fix out of its message, so that callers can wrap the cause. cluster.fail adds the fix again.
type fixableError struct {
	cause, fix string
}

func (e *fixableError) Error() string { return e.cause }

// fixesOf finds several fixes if several sources of a deployer fail.
func fixesOf(err error) (fixes []string) {
	switch e := err.(type) {
	case *fixableError:
		return []string{e.fix}
	case interface{ Unwrap() error }:
		return fixesOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			fixes = sortedUnion(fixes, fixesOf(inner))
		}
	}
	return fixes
}

// Excludable returns the problem of a file that the user may go on without. name is its path from the folder that is read.
func Excludable(name, cause, fix string) diagnosis.Parts {
	return diagnosis.Parts{Kind: diagnosis.Excludable, Cause: cause, Fix: fix, LastResort: "to go on without it, give --exclude " + name}
}

// fail records that a file or folder cannot be read.
func (c *cluster) fail(path string, line int, err error) {
	c.failed[path] = true

	// The messages of Helm and kustomize have absolute paths, and several lines.
	cause := strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), c.dir, c.shown(c.dir))), " ")
	fix := strings.Join(fixesOf(err), "; ")

	isRoot := path == c.dir || slices.ContainsFunc(c.Roots, func(root string) bool { return filepath.Join(c.dir, root) == path })
	if isRoot {
		c.addFailure(path, line, diagnosis.Parts{Cause: cause, Fix: fix, LastResort: "correct it"})
	} else {
		c.addFailure(path, line, Excludable(relative(c.dir, path), cause, fix))
	}

	if failure, ok := errors.AsType[*templateError](err); ok && !c.excluded(path) {
		c.gaps[len(c.gaps)-1].Chart = relative(c.dir, failure.chart)
	}
}

func (c *cluster) addFailure(path string, line int, parts diagnosis.Parts) {
	if !c.excluded(path) {
		c.gaps = append(c.gaps, Failure(c.shown(path), line, parts))
	}
}

// Failure returns a gap with the cause Failed.
func Failure(file string, line int, parts diagnosis.Parts) Gap {
	parts = parts.Printable()
	return Gap{Cause: Failed, File: file, Line: line, Text: parts.String(), Parts: parts}
}
