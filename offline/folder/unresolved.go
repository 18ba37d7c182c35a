package folder

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// unresolvedRule names a Service or a group of addresses that was not read. Its translation lacks that peer.
type unresolvedRule struct {
	policy, problem string
	denies          bool
}

// UnresolvedChanges returns the rules that only one folder has, and that no verdict shows because they
// name an object that was not read. There are none if both folders are complete.
func UnresolvedChanges(old, now *Folder) []simulate.UncertainChange {
	return inEachCluster(old, now, unresolvedChanges)
}

func unresolvedChanges(old, now *Folder) (out []simulate.UncertainChange) {
	if !old.Partial && !now.Partial {
		return nil
	}

	before, after := old.unresolvedRules(), now.unresolvedRules()
	for _, r := range onlyIn(before, after) {
		out = append(out, simulate.UncertainChange{Policy: r.policy, MayOpen: r.denies, Rules: []string{"removes " + r.problem}})
	}
	for _, r := range onlyIn(after, before) {
		out = append(out, simulate.UncertainChange{Policy: r.policy, MayOpen: !r.denies, Rules: []string{"adds " + r.problem}})
	}
	return out
}

// onlyIn returns the rules that others lacks, in the order of their keys.
func onlyIn(rules, others map[string]unresolvedRule) (out []unresolvedRule) {
	for _, key := range slices.Sorted(maps.Keys(rules)) {
		if _, shared := others[key]; !shared {
			out = append(out, rules[key])
		}
	}
	return out
}

// unresolvedRules has keys that do not change when a rule moves.
func (f *Folder) unresolvedRules() map[string]unresolvedRule {
	out := map[string]unresolvedRule{}
	options := k8s.Options{ClusterName: f.Sketch.Cluster, References: f.references}
	for _, o := range f.objects {
		if _, isCalico := o.Value.(*calico.Policy); isCalico {
			continue // see UnjudgedChanges
		}

		translation, _ := k8s.Translate(o, options) // Read has reported a wrong one
		for _, m := range translation.Missing {
			path := strings.Split(m.Path, ".") // such as specs[0].egress[1].toServices[0]
			if len(path) < 3 {
				continue
			}

			var object any
			text, _ := json.Marshal(o.Value) // it was decoded from JSON
			_ = json.Unmarshal(text, &object)
			spec := member(object, path[0])

			list, _, _ := strings.Cut(path[1], "[")
			key := fmt.Sprintln(o.Namespace, member(spec, "endpointSelector"), member(spec, "nodeSelector"), list, member(spec, path[1]))
			out[key] = unresolvedRule{policy: o.Placed(), problem: m.Path + ": " + m.Parts.Cause, denies: strings.HasSuffix(list, "Deny")}
		}
	}
	return out
}

// member returns what "name" or "name[index]" means in a JSON object, or nil.
func member(object any, step string) any {
	fields, _ := object.(map[string]any)
	name, _, _ := strings.Cut(step, "[")
	list, _ := fields[name].([]any)
	for i, item := range list {
		if step == fmt.Sprintf("%s[%d]", name, i) {
			return item
		}
	}
	return fields[step]
}
