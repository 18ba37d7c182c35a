package repo

import (
	"path/filepath"
	"slices"
)

// HasAllObjectsOf reports whether all that was not read is known to be deployed into other namespaces.
func (r *Result) HasAllObjectsOf(namespace string) bool {
	type place struct {
		file string
		line int
	}

	elsewhere := map[place]bool{}
	for _, input := range r.Opaque {
		if input.Why != RemoteSource {
			continue
		}
		if input.Namespace == "" || input.Namespace == namespace {
			return false
		}
		elsewhere[place{filepath.Base(input.File), input.Line}] = true // a gap has only the shown name of its file
	}

	return !slices.ContainsFunc(r.Gaps, func(g Gap) bool {
		return g.Cause == Failed || g.Cause == Skipped || (g.Cause == Remote && !elsewhere[place{filepath.Base(g.File), g.Line}])
	})
}
