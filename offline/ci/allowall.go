package ci

import (
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
)

// WithoutSwitch leaves out the emergency switch if both sides have it, because it would hide nearly each change.
// Otherwise it returns the folders themselves: a switch that comes, goes or is edited is a change.
func WithoutSwitch(old, now *folder.Folder) (*folder.Folder, *folder.Folder) {
	before, after := clausesOfSwitch(old), clausesOfSwitch(now)
	if len(before) == 0 || len(clauses.Without(before, after))+len(clauses.Without(after, before)) > 0 {
		return old, now
	}

	without := func(f folder.Folder) *folder.Folder {
		f.Sketch.Policies = allowall.Without(f.Sketch.Policies)
		return &f
	}
	return without(*old), without(*now)
}

func clausesOfSwitch(f *folder.Folder) []clauses.Clause {
	return clauses.Of(slices.DeleteFunc(slices.Clone(f.Sketch.Policies), func(p *types.Policy) bool { return !allowall.Is(p.Resource) })...)
}
