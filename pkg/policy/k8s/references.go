package k8s

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/workload"
)

// Kinds of objects to which policies can refer.
const (
	KindService = "Service"
	KindNode    = "Node"
)

// References holds the objects, other than pods, to which policies can refer. It is
// immutable once it has been passed on.
type References struct {
	Groups   map[string]*workload.CIDRGroup // by name
	Services map[string]*workload.Service   // by namespace/name
	Nodes    map[string]*workload.Node      // by name
	Calico   *calico.References             // only offline; may be nil

	ClusterNames []string // under which the cluster has joined others; selectors may use them for its own pods
}

// Use is an object, or a kind of objects, on which a policy depends.
type Use struct {
	Kind string // api.KindCIDRGroup, KindService, KindNode or Namespace
	Name string // "namespace/name" of a service; empty: all objects of the kind, because a selector looks at all
}

// dependsOn reports whether a change of the object c affects u.
func (u Use) dependsOn(c Use) bool { return u.Kind == c.Kind && (u.Name == "" || u.Name == c.Name) }

func sortedUses(uses map[Use]bool) []Use {
	return slices.SortedFunc(maps.Keys(uses), func(a, b Use) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
}

// Stale returns a function that reports whether any of the used objects differs between
// before and r. Both may be nil.
func (r *References) Stale(before *References) func(uses []Use) bool {
	old, now := before, r
	if old == nil {
		old = &References{}
	}
	if now == nil {
		now = &References{}
	}
	changed := append(changes(api.KindCIDRGroup, old.Groups, now.Groups), changes(KindService, old.Services, now.Services)...)
	changed = append(changed, changes(KindNode, old.Nodes, now.Nodes)...)
	if !slices.Equal(old.ClusterNames, now.ClusterNames) {
		changed = append(changed, clusterNamesUse)
	}
	return func(uses []Use) bool {
		return slices.ContainsFunc(uses, func(u Use) bool { return slices.ContainsFunc(changed, u.dependsOn) })
	}
}

// changes lists the objects that were added, removed or changed.
func changes[T any](kind string, old, now map[string]*T) []Use {
	var out []Use
	for name, n := range now {
		if o := old[name]; o == nil || !reflect.DeepEqual(o, n) {
			out = append(out, Use{kind, name})
		}
	}
	for name := range old {
		if now[name] == nil {
			out = append(out, Use{kind, name})
		}
	}
	return out
}

// labelArray makes the labels of an object that is not a pod.
func labelArray(m map[string]string) labels.LabelArray {
	out := make([]labels.Label, 0, len(m))
	for k, v := range m {
		out = append(out, labels.New(labels.SourceK8s, k, v))
	}
	return labels.NewLabelArray(out...)
}

// sorted returns the values in the order of their names.
func sorted[T any](m map[string]*T) []*T {
	out := make([]*T, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[name])
	}
	return out
}

// CIDRGroup decodes a document of the kind CiliumCIDRGroup. The error joins a
// *FieldError for everything that is wrong.
func (d Document) CIDRGroup() (*workload.CIDRGroup, error) {
	if d.APIVersion != api.APIVersion && d.APIVersion != api.APIVersionAlpha {
		return nil, d.problem(d.Line, "apiVersion", fmt.Sprintf("%q is not known for this kind; give %s or %s", clip(d.APIVersion), api.APIVersion, api.APIVersionAlpha))
	}
	var v api.CiliumCIDRGroup
	where, err := d.decode(&v, true)
	if err != nil {
		return nil, err
	}
	t := &translator{object: &Object{lines: where}}
	t.object.Kind, t.object.Namespace, t.object.Name, t.object.File = d.Kind, d.Namespace, d.Name, d.File
	if v.Namespace != "" {
		t.fail("metadata.namespace", "is %q, but objects of this kind have no namespace; remove it", clip(v.Namespace))
	}
	if !ValidName(v.Name) {
		t.fail("metadata.name", "%q is not a valid object name; use at most 253 characters of a-z, 0-9, - and .", clip(v.Name))
	}
	if v.Spec.ExternalCIDRs == nil {
		t.fail("spec.externalCIDRs", "is missing; list the blocks, or write [] for none")
	}
	g := &workload.CIDRGroup{Name: v.Name, Labels: v.Labels}
	for i, c := range v.Spec.ExternalCIDRs {
		if p, ok := t.prefix(c, fmt.Sprintf("spec.externalCIDRs[%d]", i), true); ok {
			g.Blocks = append(g.Blocks, p)
		}
	}
	if err := errors.Join(t.errs...); err != nil {
		return nil, err
	}
	return g, nil
}
