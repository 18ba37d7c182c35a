package workspace

import (
	"fmt"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// InferPods adds pods from selectors to the folders, and returns a warning if there are any.
func InferPods(folders ...*folder.Folder) []source.Problem {
	n := folder.InferPods(folders...)
	if n == 0 {
		return nil
	}

	const format = "%s made from selectors and marked with %s; real pods have more labels and named ports, so more rules may apply to them"
	last := folders[len(folders)-1]
	return []source.Problem{{File: last.Path, Warning: true, Text: fmt.Sprintf(format, spell.Count(n, "pod"), folder.Inferred)}}
}

// AddressWarning says if a made-up address may decide a verdict. Empty names stand for all pods.
func AddressWarning(f *folder.Folder, from, to string) []source.Problem {
	rule, block := f.Sketch.AddressDependent(from, to)
	if rule == nil {
		return nil
	}

	return []source.Problem{{
		File:    rule.Ref.Resource.File,
		Line:    rule.Ref.Line,
		Warning: true,
		Text:    fmt.Sprintf("made-up pod addresses decide whether %s matches; give --pod-cidr, or Pods with addresses", block),
	}}
}
