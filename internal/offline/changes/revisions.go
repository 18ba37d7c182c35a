package changes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/internal/offline/repo"
	"github.com/weirnet/weir/pkg/spell"
)

// Revisions returns a gap for each revision to which objects of Flux or Argo CD have moved
// since old. Such a change deploys other files than those that were read.
func Revisions(old, head *repo.Result) (out []repo.Gap) {
	if len(old.Revisions) == 0 {
		return nil
	}

	usual := map[string]bool{repo.DefaultRevision: true}
	for _, before := range old.Revisions {
		usual[before.Name] = true
	}

	reported := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(head.Revisions)) {
		now := head.Revisions[key]
		before, existed := old.Revisions[key]
		if now.Name == before.Name || (!existed && usual[now.Name]) || reported[now.Name] {
			continue
		}

		reported[now.Name] = true
		text := fmt.Sprintf("%s now deploys the revision %s; compare it by weir policy diff %s %[2]s",
			now.By, now.Name, cmp.Or(before.Name, repo.DefaultRevision))
		out = append(out, repo.Gap{Cause: repo.Failed, File: now.File, Line: now.Line, Text: spell.Printable(text)})
	}
	return out
}
