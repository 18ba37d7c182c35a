package ci

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
)

// ChangedRules returns each changed rule once: those of the chosen environment, then of the others, then of the rest.
func (r Rest) ChangedRules(d simulate.Difference, others []EnvironmentDiff) (all []rulediff.Change) {
	seen := map[string]bool{}
	add := func(rules []rulediff.Change, only string) {
		for _, c := range rules {
			unplaced := c // the renderings of one policy differ in its place
			unplaced.Place = cmp.Or(c.Policy, c.Place)
			if key := fmt.Sprint(unplaced); !seen[key] {
				seen[key] = true
				c.Only = only
				all = append(all, c)
			}
		}
	}

	add(d.Rules, "")
	for _, e := range others {
		add(e.Diff.Rules, "in "+e.Name)
	}
	for _, v := range r.Variants {
		add(v.Diff.Rules, "with other values")
	}
	add(r.Rules, "not judged")
	for _, a := range r.Alone {
		if !a.IsShownAsText(r.Rules) {
			add(a.Diff.Rules, "judged alone")
		}
	}
	return all
}

// IsShownAsText reports whether the rules have the changed lines of the template. These say more than its placeholders.
func (a AloneDiff) IsShownAsText(rules []rulediff.Change) bool {
	return slices.ContainsFunc(rules, func(c rulediff.Change) bool { return c.Place == a.File })
}

// selectorsOfMadeUpPods returns simulate.Difference.MadeUp.
func selectorsOfMadeUpPods(s simulate.Sketch) map[string]string {
	words := map[string]string{}
	for _, p := range s.Pods {
		if !strings.HasSuffix(p.Name, folder.Inferred) {
			continue
		}

		pods := "any pod"
		if len(p.Labels) > 0 {
			pods = "pods with " + labelsInWords(p.Labels)
		}
		if p.ServiceAccount != "" {
			pods += " of the account " + p.ServiceAccount
		}

		switch {
		case !strings.HasSuffix(p.Namespace, folder.Inferred):
			words[p.Key()] = pods + " in " + p.Namespace
		case len(s.Namespaces[p.Namespace]) > 0:
			words[p.Key()] = pods + " in namespaces with " + labelsInWords(s.Namespaces[p.Namespace])
		default:
			words[p.Key()] = pods + " in any namespace"
		}
	}
	return words
}

func labelsInWords(labels map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, strings.TrimSuffix(key+"="+labels[key], "="))
	}
	return strings.Join(pairs, ",")
}
