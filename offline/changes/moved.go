package changes

import (
	"bytes"
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// JoinMoved makes one environment of a removed one and a new one that deploy the same objects.
func JoinMoved(all []Environment) []Environment {
	isMissing := func(r *repo.Result) bool { return len(r.Documents)+len(r.Gaps) == 0 }

	all = slices.Clone(all)
	replaced := map[string]bool{}
	for i, added := range all {
		if !isMissing(added.Old) || isMissing(added.Now) {
			continue
		}

		former := slices.IndexFunc(all, func(e Environment) bool {
			return isMissing(e.Now) && !replaced[e.Name] && slices.EqualFunc(e.Old.Documents, added.Now.Documents, sameDocument)
		})
		if former >= 0 {
			all[i].Old = all[former].Old
			replaced[all[former].Name] = true
		}
	}
	return slices.DeleteFunc(all, func(e Environment) bool { return replaced[e.Name] })
}

func sameDocument(a, b k8s.Document) bool {
	was, oldErr := a.Text()
	is, newErr := b.Text()
	return oldErr == nil && newErr == nil && a.DefaultNamespace == b.DefaultNamespace && bytes.Equal(was, is)
}
