package folder

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

func (f *Folder) calico() calico.Input {
	if f.references == nil || f.references.Calico == nil {
		return calico.Input{}
	}
	return f.references.Calico.Input
}

// AsEnforced returns the folder without Calico's policies if its cluster runs something that ignores them, and
// the sign of that. Otherwise it returns the folder itself.
func (f *Folder) AsEnforced() (enforced *Folder, otherEngine string) {
	otherEngine = f.calico().OtherEngine
	for _, peer := range f.Peers {
		otherEngine = cmp.Or(otherEngine, peer.calico().OtherEngine)
	}
	if otherEngine == "" {
		return f, ""
	}
	return f.WithoutCalico(), otherEngine
}

// WithoutCalico returns a copy with only the policies that an agent enforces.
func (f *Folder) WithoutCalico() *Folder {
	without := *f
	without.Sketch.Peers = slices.Clone(f.Sketch.Peers)
	for i := range 1 + len(f.Peers) {
		_, s := without.member(i)
		s.Policies = slices.DeleteFunc(slices.Clone(s.Policies), func(p *types.Policy) bool { return p.Order != nil })
	}
	return &without
}

// UnjudgedChanges returns the objects and rules of Calico that no verdict shows, if they have changed or
// if another change may matter to them.
func UnjudgedChanges(old, now *Folder) []simulate.UnmatchedChange {
	return inEachCluster(old, now, unjudgedChanges)
}

func unjudgedChanges(old, now *Folder) (out []simulate.UnmatchedChange) {
	before, after := old.calico().Unjudged, now.calico().Unjudged
	if len(before)+len(after) == 0 {
		return nil
	}

	listed := map[string]int{} // positions in out
	add := func(u calico.Unjudged, what string, mayOpen bool) {
		key := u.ID() + u.Why
		if _, ok := listed[key]; !ok {
			listed[key] = len(out)
			reason := what + ", and is not judged (" + u.Why + ")"
			out = append(out, simulate.UnmatchedChange{Policy: u.Placed(), Reason: reason, File: u.File, Line: u.Line})
		}
		out[listed[key]].MayOpen = out[listed[key]].MayOpen || mayOpen
	}

	around := changesBetween(old, now)
	for _, u := range after {
		if !slices.ContainsFunc(before, u.SameAs) {
			add(u, "is new or has changed", u.Action != calico.Deny)
		} else if cause := around.affecting(u); cause != "" {
			add(u, "may depend on the change of "+cause, true)
		}
	}
	for _, u := range before {
		if !slices.ContainsFunc(after, u.SameAs) {
			add(u, "is gone or has changed", u.Action != calico.Allow)
		}
	}
	return out
}

// changes holds the sorted names of what differs between two folders.
type changes struct {
	shared   []string // network sets and tiers
	policies []string // by Resource.ID
	labels   []string // keys, of pods, namespaces, nodes and service accounts
}

func changesBetween(old, now *Folder) changes {
	before := old.specs()
	c := changes{shared: differing(old.calico().Shared, now.calico().Shared), policies: differing(before, now.specs())}
	c.policies = slices.DeleteFunc(c.policies, func(id string) bool { return before[id] == "" && now.onlyDenies(id) })
	for _, label := range differing(old.labelValues(), now.labelValues()) {
		key, _, _ := strings.Cut(label, " ")
		c.labels = append(c.labels, key)
	}
	return c
}

// onlyDenies reports whether a policy has no rule that allows or passes. Such a new one opens nothing.
func (f *Folder) onlyDenies(id string) bool {
	opens := func(r types.Rule) bool { return r.Verdict != types.Deny }
	return !slices.ContainsFunc(f.Sketch.Policies, func(p *types.Policy) bool {
		return p.Resource.ID() == id && slices.ContainsFunc(p.Rules, opens)
	})
}

// affecting names a change that may matter to an unjudged object; "" if there is none.
func (c changes) affecting(u calico.Unjudged) string {
	if u.Reach == calico.Alone {
		return ""
	}
	if len(c.shared) > 0 {
		return strings.ReplaceAll(c.shared[0], "//", "/")
	}
	if i := slices.IndexFunc(c.labels, u.Names); i >= 0 {
		return "the label " + c.labels[i]
	}

	for _, id := range c.policies {
		namespace := strings.Split(id, "/")[1]
		if u.Reach == calico.ToPods && (namespace == "" || u.Namespace == "" || namespace == u.Namespace) {
			return strings.ReplaceAll(id, "//", "/")
		}
	}
	return ""
}

// differing returns the sorted keys that only one map has, or whose values differ.
func differing(a, b map[string]string) []string {
	all := map[string]string{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	maps.DeleteFunc(all, func(key, _ string) bool { return a[key] == b[key] })
	return slices.Sorted(maps.Keys(all))
}

// specs returns the specs of the policies as JSON, by Resource.ID.
func (f *Folder) specs() map[string]string {
	out := map[string]string{}
	for _, o := range f.objects {
		var fields struct{ Spec, Specs json.RawMessage }
		text, _ := json.Marshal(o.Value) // it was decoded from JSON
		_ = json.Unmarshal(text, &fields)
		out[o.ID()] = string(fields.Spec) + string(fields.Specs)
	}
	return out
}

// labelValues has keys such as "app shop/web". A service account counts as a label.
func (f *Folder) labelValues() map[string]string {
	out := map[string]string{}
	add := func(owner string, labels map[string]string) {
		for key, value := range labels {
			out[key+" "+owner] = "=" + value
		}
	}

	for name, labels := range f.Sketch.Namespaces {
		add(name, labels)
	}
	for _, p := range f.Sketch.Pods {
		add(p.Key(), p.Labels)
		add(p.Key(), map[string]string{"serviceAccount": p.ServiceAccount})
	}
	if f.references != nil {
		for name, node := range f.references.Nodes { // their host endpoints inherit them
			add("node "+name, node.Labels)
		}
	}
	for _, l := range f.LeftOut {
		if d := l.Document; d.Kind == "ServiceAccount" {
			add("account "+d.Namespace+"/"+d.Name, labelsOf(d))
		}
	}
	return out
}

func labelsOf(d k8s.Document) map[string]string {
	var object struct {
		k8s.Partial
		Metadata struct {
			k8s.Partial
			Labels map[string]string `json:"labels"`
		} `json:"metadata"`
	}
	_ = d.Decode(&object) // the API server would refuse it too
	return object.Metadata.Labels
}
