package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

// applicationKeys are the labels that people know an application by, the best first.
var applicationKeys = []string{"app.kubernetes.io/name", "app", "k8s-app", "name"}

// The names of the policies for a whole namespace.
const (
	sharedStem      = "shared-rules"
	sharedName      = proposal.Prefix + sharedStem
	defaultDenyName = proposal.Prefix + "default-deny"
)

// names hands out the names of policies in one namespace.
type names map[string]bool

// take returns the name for a base, with a number if it is taken.
func (n names) take(base string) string {
	name := proposal.Prefix + base
	for i := 2; n[name]; i++ {
		name = fmt.Sprintf("%s%s-%d", proposal.Prefix, base, i)
	}
	n[name] = true
	return name
}

// nameSubjects names the policies of one namespace. A name must not change from run to run: the old object would stay in force.
func (m *maker) nameSubjects(namespace string, subjects []*subject) {
	taken := names{sharedName: true, defaultDenyName: true, pernamespace.Name: m.coarse.isUsed}
	for _, o := range m.suggestedBefore[namespace] {
		taken[o.Name] = true
	}

	if !m.opts.Layout.Grow && !m.isCoarse(namespace) {
		m.adoptExisting(namespace, subjects)
	}
	if !m.opts.Layout.Files {
		m.keepPrintedNames(subjects, taken)
	}
	for _, s := range subjects {
		if s.name == "" {
			s.name = taken.takeFor(s.workload)
		}
	}
	m.taken = taken
}

// takeFor returns a free name for a policy of a workload.
func (n names) takeFor(w *workload) string {
	return n.take(cmp.Or(clean(w.name[:min(len(w.name), 63)]), "pods"))
}

// keepPrintedNames gives the names that standard output has had since the first release. They come from all labels that
// the recorded replicas share. One that does not name the application is given only if the selector has just those labels.
func (m *maker) keepPrintedNames(subjects []*subject, taken names) {
	ofOwner := map[string]map[string]string{}
	for _, s := range subjects {
		for _, p := range s.workload.pods {
			if p.recorded && p.Owner != "" {
				if ofOwner[p.Owner] == nil {
					ofOwner[p.Owner] = p.Labels
				}
				ofOwner[p.Owner] = shared(ofOwner[p.Owner], p.Labels)
			}
		}
	}

	type candidate struct {
		labels  map[string]string
		subject *subject
	}
	candidates := map[string]candidate{}
	for _, s := range subjects {
		for _, p := range s.workload.pods {
			if p.judged {
				all := m.allStableLabels(p, p.OwnerSelector, ofOwner[p.Owner])
				candidates[group{labels: all}.key()] = candidate{all, s}
			}
		}
	}

	numbered := names{}
	given := map[*subject]string{}
	for _, key := range slices.Sorted(maps.Keys(candidates)) {
		c := candidates[key]
		name := numbered.take(nameByLabels(c.labels))
		namesApplication := slices.ContainsFunc(applicationKeys, func(key string) bool { return c.labels[key] != "" })
		if maps.Equal(c.labels, c.subject.labels) || (namesApplication && given[c.subject] == "") {
			given[c.subject] = name
		}
	}

	for s, name := range given {
		if s.name == "" && !taken[name] {
			s.name = name
			taken[name] = true
		}
	}
}

// allStableLabels returns the labels that a pod shares with the first possible candidate, without the ignored ones.
func (m *maker) allStableLabels(p *pod, candidates ...map[string]string) map[string]string {
	podLabels := p.Labels
	options := m.selectorOptions(p.namespace)
	for _, candidate := range append(candidates, podLabels) {
		stable := shared(podLabels, candidate)
		maps.DeleteFunc(stable, func(key, _ string) bool { return options.Ignores(key) })
		if len(stable) == 0 {
			continue
		}

		for _, key := range m.opts.KeepLabels {
			if value, has := podLabels[key]; has {
				stable[key] = value
			}
		}
		return stable
	}
	return podLabels
}

func shared(a, b map[string]string) map[string]string {
	both := maps.Clone(a)
	maps.DeleteFunc(both, func(key, value string) bool {
		other, has := b[key]
		return !has || other != value
	})
	return both
}

// nameByLabels makes a name of the labels that people know an application by.
func nameByLabels(podLabels map[string]string) string {
	name := "pods"
	for _, key := range slices.Concat(applicationKeys, slices.Sorted(maps.Keys(podLabels))) {
		if value := clean(podLabels[key]); value != "" {
			name = value
			break
		}
	}

	if part := clean(podLabels["app.kubernetes.io/component"]); !strings.Contains(name, part) {
		name += "-" + part // the workloads of one chart have the same name
	}
	return name
}

// clean turns a label's value into a part of an object's name.
func clean(v string) string {
	v = strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(v))
	return strings.Trim(v, "-")
}
