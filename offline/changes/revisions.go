package changes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/util/diagnosis"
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
		out = append(out, repo.Failure(now.File, now.Line, diagnosis.Parts{
			Cause: now.By + " now deploys the revision " + now.Name,
			Fix:   fmt.Sprintf("compare it by weir policy diff %s %s", cmp.Or(before.Name, repo.DefaultRevision), now.Name),
		}))
	}
	return out
}
