package cmd

import (
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/source"
)

// calicoWarning says that no agent takes the objects of Calico in a snapshot, if there are any. It names the first
// policy, or else the path.
func calicoWarning(snap *folder.Snapshot, path string) []source.Problem {
	isSetting := func(l folder.LeftOut) bool { return l.Harmless && l.Document.IsCalico() }
	if (snap.References == nil || snap.References.Calico == nil) && !slices.ContainsFunc(snap.LeftOut, isSetting) {
		return nil
	}

	const text = "an agent does not enforce Calico's kinds, and refuses a file that has one"
	for _, o := range snap.Objects {
		if _, isPolicy := o.Value.(*calico.Policy); isPolicy {
			return []source.Problem{{File: o.File, Line: o.Line, Warning: true, Text: text}}
		}
	}
	return []source.Problem{{File: path, Warning: true, Text: text}}
}
