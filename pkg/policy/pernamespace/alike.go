package pernamespace

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	kubelabels "k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/util/spell"
)

var serialNumber = regexp.MustCompile(`\d+$`)

// withoutName removes the name of a namespace, or the number at its end, from the words of a text.
func withoutName(namespace, text string) string {
	words := "-" + text + "-"
	words = strings.ReplaceAll(words, "-"+namespace+"-", "-")
	if number := serialNumber.FindString(namespace); number != "" {
		words = strings.ReplaceAll(words, "-"+number+"-", "-")
	}
	return strings.Trim(words, "-")
}

// CommonOwner returns an owner, as Kind/name, as all namespaces of a group have it. Helm puts the name of the release into it.
func CommonOwner(namespace, owner string) string {
	kind, name, isOwned := strings.Cut(owner, "/")
	if !isOwned {
		return owner
	}
	return kind + "/" + cmp.Or(withoutName(namespace, name), "main")
}

// CommonLabels returns the labels that a pod shares with its like in other namespaces. It leaves out those that contain
// the namespace's name or number, such as app.kubernetes.io/instance: pr-101, because the next one has other values.
func CommonLabels(namespace string, all map[string]string) map[string]string {
	common := maps.Clone(all)
	maps.DeleteFunc(common, func(_, value string) bool { return withoutName(namespace, value) != value })
	return common
}

// GroupCandidate is a candidate for a group.
type GroupCandidate struct {
	Name   string
	Labels map[string]string

	lasting, runs []string // see workloads
}

// Add enters a pod, with its owner as Kind/name or "", and the labels that name its workload.
func (n *GroupCandidate) Add(owner string, podLabels map[string]string) {
	common := kubelabels.Set(CommonLabels(n.Name, podLabels)).String()
	switch {
	case owner != "" && !strings.HasPrefix(owner, "Job/"):
		n.lasting = append(n.lasting, CommonOwner(n.Name, owner))
	case common != "" || owner != "":
		n.runs = append(n.runs, cmp.Or(common, CommonOwner(n.Name, owner)))
	}
}

func (n *GroupCandidate) stem() string { return serialNumber.ReplaceAllString(n.Name, "") }

// workloads returns the sorted names by which the workloads are compared with those of other namespaces. Jobs and single pods
// go by their labels, because their names never repeat. They count only where nothing else runs, as in the namespace of a pipeline.
func (n *GroupCandidate) workloads() []string {
	names := n.lasting
	if names == nil {
		names = n.runs
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// GroupProposal is a set of namespaces that could be a group.
type GroupProposal struct {
	Namespaces []string
	Text       string // a sentence, with the labels that they share
	// Series is the only label of exactly the namespaces whose names differ in a number. It is zero for any other
	// proposal, which may be that of production and staging.
	Series Group
}

// IsSeries reports whether the proposal has a Series.
func (p GroupProposal) IsSeries() bool { return p.Series != Group{} }

// ProposeGroups returns its proposals in the order of their texts.
func ProposeGroups(all []GroupCandidate) (proposals []GroupProposal) {
	all = slices.DeleteFunc(slices.Clone(all), func(n GroupCandidate) bool { return n.workloads() == nil })
	slices.SortFunc(all, func(a, b GroupCandidate) int { return cmp.Compare(a.Name, b.Name) })

	members := map[Group][]GroupCandidate{}
	series := map[string][]GroupCandidate{}
	for _, n := range all {
		series[n.stem()] = append(series[n.stem()], n)
		for key, value := range CommonLabels(n.Name, n.Labels) {
			if key != chained.EnforceLabel && key != OpenLabel { // any namespace may get these next
				members[Group{key, value}] = append(members[Group{key, value}], n)
			}
		}
	}

	choices := map[string][]Group{} // by the finding about their namespaces
	hasLabel := map[string]bool{}
	for g, namespaces := range members {
		// A label of one namespace among its like, such as its branch, is no proposal.
		isFirstOfSeries := len(namespaces) == 1 && numbered.MatchString(namespaces[0].Name) && len(series[namespaces[0].stem()]) == 1
		if isFirstOfSeries || areAlike(namespaces) {
			choices[finding(namespaces)] = append(choices[finding(namespaces)], g)
			for _, n := range namespaces {
				hasLabel[n.Name] = true
			}
		}
	}
	for finding, groups := range choices {
		var labels []string
		for _, g := range groups {
			labels = append(labels, g.String())
		}
		slices.Sort(labels)

		namespaces := members[groups[0]]
		p := GroupProposal{Namespaces: namesOf(namespaces)}
		p.Text = finding + "; if all need the same rights, give --group-namespaces " + strings.Join(labels, " or ")
		if len(groups) == 1 && len(namespaces) > 1 && slices.Equal(p.Namespaces, namesOf(series[namespaces[0].stem()])) {
			p.Series = groups[0]
		}
		proposals = append(proposals, p)
	}

	for _, namespaces := range series {
		if !hasLabel[namespaces[0].Name] && areAlike(namespaces) {
			text := finding(namespaces) + "; give them a label of their own, and name it with --group-namespaces"
			proposals = append(proposals, GroupProposal{Namespaces: namesOf(namespaces), Text: text})
		}
	}

	slices.SortFunc(proposals, func(a, b GroupProposal) int { return cmp.Compare(a.Text, b.Text) })
	return proposals
}

func namesOf(namespaces []GroupCandidate) (names []string) {
	for _, n := range namespaces {
		names = append(names, n.Name)
	}
	return names
}

var numbered = regexp.MustCompile(`-\d+$`)

// areAlike allows each namespace as many workloads of its own as it shares with all others.
func areAlike(namespaces []GroupCandidate) bool {
	shared := namespaces[0].workloads()
	most := 0
	for _, n := range namespaces {
		own := n.workloads()
		most = max(most, len(own))
		shared = slices.DeleteFunc(shared, func(w string) bool { return !slices.Contains(own, w) })
	}
	return len(namespaces) > 1 && 2*len(shared) >= most
}

func finding(namespaces []GroupCandidate) string {
	names := namesOf(namespaces)
	if len(names) == 1 {
		return fmt.Sprintf("the namespace %s looks like one of a series, and the next would have no rules", names[0])
	}
	return fmt.Sprintf("the namespaces %s run the same workloads, and the next would have no rules", spell.FirstFew(names, 5))
}
