package folder

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Replace returns a copy of the folder in which the policies of a YAML text replace the
// policy kind/namespace/name, and those with their own names. As in a file, a policy without a namespace
// is in "default". It fails if the folder lacks that policy or the text is wrong.
func (f *Folder) Replace(id string, text []byte) (*Folder, error) {
	if !slices.ContainsFunc(f.Sketch.Policies, func(p *policytypes.Policy) bool { return p.Resource.ID() == id }) {
		return nil, fmt.Errorf("%s does not hold the policy %s; give the folder that does", f.Path, id)
	}
	docs, err := k8s.Split(text, "draft")
	if err != nil {
		return nil, err
	}
	replaced := map[string]bool{id: true}
	objects := make([]k8s.Object, len(docs))
	for i, d := range docs {
		if objects[i], err = d.Policy(); err != nil {
			return nil, err
		}
		replaced[objects[i].ID()] = true
	}
	drafted, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: f.Sketch.Cluster, References: f.references, IngressPods: f.ingressPods})
	if err != nil {
		return nil, err
	}
	next := *f
	kept := slices.DeleteFunc(slices.Clone(f.Sketch.Policies), func(p *policytypes.Policy) bool { return replaced[p.Resource.ID()] })
	next.Sketch.Policies = append(kept, drafted...)
	return &next, nil
}
