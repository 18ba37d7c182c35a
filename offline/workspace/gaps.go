package workspace

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Warnings returns the problems that are only warnings.
func Warnings(problems []source.Problem) []source.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p source.Problem) bool { return !p.Warning })
}

// RequireRead is the check of every gate: it fails if input that may hold a policy was not read.
func RequireRead(gaps []source.Problem) error {
	var errs []error
	for _, p := range source.Errors(gaps) {
		errs = append(errs, errors.New(p.String()))
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("a part of the input was not read, and it may hold a policy:\n%w", errors.Join(errs...))
}

// RequireComplete fails for the gaps, and for other parts of the side's folder f that may hold a policy and were not read.
func (s *Side) RequireComplete(f *folder.Folder, gaps []source.Problem) error {
	if wrong := source.Errors(f.Unread); len(wrong) > 0 {
		return fmt.Errorf("correct %s first, because it may hold a policy", wrong[0].File)
	}

	for i, peer := range f.Peers {
		if err := s.peers[i].RequireComplete(peer, nil); err != nil { // f has its gaps
			return err
		}
	}

	gaps = slices.Clone(gaps)
	for _, skipped := range f.Skipped {
		accepted := s.reader.skipsRemote() || slices.Contains(s.reader.skippedKinds(), skipped.Kind)
		if accepted || !repo.Deploys(skipped.APIVersion, skipped.Kind) {
			continue
		}
		gaps = append(gaps, source.Problem{
			File: skipped.First.File,
			Line: skipped.First.Line,
			Text: "the " + skipped.Kind + " is not followed from a single file; give the folder, or --skip-remote",
		})
	}
	return RequireRead(gaps)
}

// RefuseNoObjects fails if the new side has lost everything, as after a command that printed only comments.
// name is what the command calls that side.
func RefuseNoObjects(name string, old, now *folder.Folder) error {
	s := now.Sketch
	read := len(s.Policies) + len(s.Pods) + len(s.HostPods) + len(s.Namespaces) + len(s.Services) + len(s.Ingresses) + len(s.Hosts)
	leftOut := len(now.Skipped) + len(now.Gaps)
	if read+leftOut == 0 && len(old.Sketch.Pods) > 0 {
		return fmt.Errorf("%s holds no objects; check the command that wrote its files", name)
	}
	return nil
}

// describeGaps gives each failure a line, and sums up what is remote or unused.
func (r *reader) describeGaps(gaps []repo.Gap) []source.Problem {
	var out []source.Problem
	var remote []repo.Gap
	var skipped []string
	unused := map[string][]string{} // files, by the reason
	for _, g := range gaps {
		switch g.Cause {
		case repo.Failed:
			out = append(out, notRead(g.File, g.Line, g.Parts))
		case repo.Noted:
			out = append(out, source.Problem{File: g.File, Line: g.Line, Warning: true, Text: g.Text})
		case repo.Remote:
			remote = append(remote, g)
		case repo.Skipped:
			skipped = append(skipped, g.File)
		case repo.Unused:
			unused[g.Text] = append(unused[g.Text], g.File)
		}
	}

	if len(remote) > 0 {
		out = append(out, r.describeRemote(remote))
	}
	if len(skipped) > 0 {
		out = append(out, warnNotRead(skipped[0], 0, diagnosis.Parts{
			Cause: "templates that fail and may make pods (" + r.abridged(skipped) + ")",
			Fix:   "--partial-charts=false shows the first error",
		}))
	}
	for _, reason := range slices.Sorted(maps.Keys(unused)) {
		files := unused[reason]
		cause := "policies that are " + reason + ", in " + r.abridged(files)
		out = append(out, warnNotRead(files[0], 0, diagnosis.Parts{Cause: cause}))
	}
	return out
}

func (r *reader) describeRemote(gaps []repo.Gap) source.Problem {
	var names []string
	for _, g := range gaps {
		names = append(names, g.Text)
	}

	parts := diagnosis.Parts{Cause: "remote input, which may hold policies and pods (" + r.abridged(names) + ")"}
	if r.skipsRemote() {
		return warnNotRead(gaps[0].File, gaps[0].Line, parts)
	}
	parts.Fix = "to accept that, give --skip-remote"
	return notRead(gaps[0].File, gaps[0].Line, parts)
}

func notRead(file string, line int, parts diagnosis.Parts) source.Problem {
	return source.Problem{File: file, Line: line, Text: "not read: " + parts.String(), Parts: parts}
}

func warnNotRead(file string, line int, parts diagnosis.Parts) source.Problem {
	p := notRead(file, line, parts)
	p.Warning = true
	return p
}

// abridged joins the first names.
func (r *reader) abridged(names []string) string {
	const shown = 3
	if len(names) <= shown || r.options.ListAllGaps {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more that weir policy validate lists", strings.Join(names[:shown], ", "), len(names)-shown)
}
