package cmd

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/spell"
)

// inferPods adds pods from selectors, and returns a warning if there are any.
func inferPods(folders ...*folder.Folder) []source.Problem {
	n := folder.InferPods(folders...)
	if n == 0 {
		return nil
	}
	return []source.Problem{{File: folders[len(folders)-1].Path, Warning: true, Text: fmt.Sprintf(
		"%s made from selectors and marked with %s; real pods have more labels and named ports, so more rules may apply to them", spell.Count(n, "pod"), folder.Inferred)}}
}

// orInferred lets the user leave out the mark of a pod that was made from a selector.
func orInferred(c *simulate.Cluster, name string) string {
	if _, err := testfile.Named(c, name); err == nil {
		return name
	}
	marked, _ := testfile.Named(c, name+folder.Inferred)
	return cmp.Or(marked, name)
}

// fullName adds the namespace to the name of a pod.
func fullName(c *simulate.Cluster, name string) string {
	full, _ := testfile.Named(c, name)
	return cmp.Or(full, name)
}

func (o *offline) applyPodCIDRs(f *folder.Folder) error {
	if len(o.podCIDRs) > 0 {
		f.Sketch.PodRanges = nil
	}
	for _, text := range o.podCIDRs {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return usageError{fmt.Sprintf("--pod-cidr %q is not a prefix; give one such as 10.244.0.0/16", text)}
		}
		f.Sketch.PodRanges = append(f.Sketch.PodRanges, simulate.PodRange{Prefix: prefix.Masked()})
	}
	return nil
}

// addressWarning says if a made-up address may decide a verdict. Empty names stand for all pods.
func addressWarning(f *folder.Folder, from, to string) []source.Problem {
	rule, block := f.Sketch.AddressDependent(from, to)
	if rule == nil {
		return nil
	}
	return []source.Problem{{File: rule.Ref.Resource.File, Line: rule.Ref.Line, Warning: true, Text: fmt.Sprintf(
		"made-up pod addresses decide whether %s matches; give --pod-cidr, or Pods with addresses", block)}}
}
