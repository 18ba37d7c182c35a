package workspace

import (
	"errors"
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/source"
)

// misspeltTests returns a problem for each misspelt test, unless reading has reported an error in its file.
func (s *Side) misspeltTests(reported []source.Problem) (out []source.Problem) {
	if s.rendering == nil {
		return nil
	}

	for _, g := range s.rendering.misspelt {
		if !slices.ContainsFunc(reported, func(p source.Problem) bool { return p.File == g.File && !p.Warning }) {
			out = append(out, source.Problem{File: g.File, Line: g.Line, Warning: g.Cause == repo.Noted, Text: g.Text})
		}
	}
	return out
}

// addMisspeltTests counts a test with a wrong kind as broken, and one in a file that is not read as left out.
func (s *Side) addMisspeltTests(f *folder.Folder) {
	for _, p := range s.misspeltTests(slices.Concat(f.Unread, f.Gaps)) {
		if p.Warning {
			f.Unread = append(f.Unread, p)
		} else {
			f.Broken = append(f.Broken, folder.Broken{Path: p.File, Err: errors.New(p.String())})
		}
	}
}
