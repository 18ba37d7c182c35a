package simulate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// SummarySection is a title with its lines, the most important first.
type SummarySection struct {
	Title string   `json:"title"`
	Lines []string `json:"lines"`
}

// Summary sums up a cluster. releases holds the NAMESPACE/NAME of those whose pods are not known.
func Summary(c *Cluster, releases []string) []SummarySection {
	all := c.Exposures()
	known, madeUp := withoutMadeUp(all)

	first := unprotected(known, slices.DeleteFunc(c.HostPods(), func(name string) bool { return mesh.PeerOf(name) != "" }))
	if len(releases) > 0 {
		first.Title += "; remote charts are not checked"
	}
	first.Lines = append(first.Lines, summaryLines(map[string][]string{"not counted: remote releases": releases})...)
	first.Lines = append(first.Lines, summaryLines(map[string][]string{"not counted: made-up pods": madeUp})...)

	return []SummarySection{
		first,
		internet("Policies let the internet reach", all, types.Ingress),
		internet("Policies let out to the internet", all, types.Egress),
		namespaces(known),
	}
}

func isMadeUpPod(pod string) bool { return strings.HasSuffix(pod, "~") }

// withoutMadeUp takes out the pods that were made from selectors. That a policy isolates one says nothing about any real pod.
func withoutMadeUp(all []Exposure) (known []Exposure, madeUp []string) {
	for _, e := range all {
		madeUp = append(madeUp, slices.DeleteFunc(slices.Clone(e.Pods), func(pod string) bool { return !isMadeUpPod(pod) })...)
		e.Pods = slices.DeleteFunc(slices.Clone(e.Pods), isMadeUpPod)
		if len(e.Pods) > 0 {
			known = append(known, e)
		}
	}
	return known, madeUp
}

func unprotected(all []Exposure, hostPods []string) SummarySection {
	byCause := map[string][]string{"in the node's network": hostPods}
	n, total := len(hostPods), len(hostPods)
	for _, e := range all {
		total += len(e.Pods)
		if !e.Isolated[types.Ingress] {
			cause := "not isolated at all"
			if e.Isolated[types.Egress] {
				cause = "only egress is isolated"
			}
			byCause[cause] = append(byCause[cause], e.Pods...)
			n += len(e.Pods)
		}
	}
	return SummarySection{fmt.Sprintf("Unprotected: %d of %s", n, spell.Count(total, "workload")), summaryLines(byCause)}
}

func internet(title string, all []Exposure, dir types.Direction) SummarySection {
	anywhere, somewhere := map[string][]string{}, map[string][]string{}
	n := 0
	for _, e := range all {
		if !e.Isolated[dir] { // a made-up pod may only lack the label by which a policy isolates the real one
			e.Pods = slices.DeleteFunc(slices.Clone(e.Pods), isMadeUpPod)
		}

		wide, narrow := e.Anywhere[dir].String(), e.Somewhere[dir].String()
		if wide != "" {
			anywhere[wide] = append(anywhere[wide], e.Pods...)
		}
		if narrow != "" {
			key := "some addresses, " + narrow
			somewhere[key] = append(somewhere[key], e.Pods...)
		}
		if wide+narrow != "" {
			n += len(e.Pods)
		}
	}
	return SummarySection{title + ": " + spell.Count(n, "workload"), append(summaryLines(anywhere), summaryLines(somewhere)...)}
}

// summaryLines returns one for each group of pods, the largest first.
func summaryLines(groups map[string][]string) []string {
	out := []string{}
	largestFirst := func(a, b string) int { return cmp.Or(len(groups[b])-len(groups[a]), cmp.Compare(a, b)) }
	for _, key := range slices.SortedFunc(maps.Keys(groups), largestFirst) {
		if pods := slices.Sorted(slices.Values(groups[key])); len(pods) > 0 {
			out = append(out, fmt.Sprintf("%s (%d): %s", key, len(pods), strings.Join(pods, ", ")))
		}
	}
	return out
}

// namespaces puts those with the most unprotected workloads first.
func namespaces(all []Exposure) SummarySection {
	total := map[string]int{}
	isolated := [2]map[string]int{{}, {}} // by direction
	for _, e := range all {
		name, _, _ := strings.Cut(e.Pods[0], "/")
		total[name] += len(e.Pods)
		for dir, is := range e.Isolated {
			if is {
				isolated[dir][name] += len(e.Pods)
			}
		}
	}

	open := func(name string) int { return total[name] - isolated[types.Ingress][name] }
	s := SummarySection{fmt.Sprint("Namespaces: ", len(total)), []string{}}
	for _, name := range slices.SortedFunc(maps.Keys(total), func(a, b string) int { return cmp.Or(open(b)-open(a), cmp.Compare(a, b)) }) {
		s.Lines = append(s.Lines, fmt.Sprintf("%s: %s, %d isolated for ingress, %d for egress",
			name, spell.Count(total[name], "workload"), isolated[types.Ingress][name], isolated[types.Egress][name]))
	}
	return s
}

// shownLines of each section let all four fit on 24 lines.
const shownLines = 4

// WriteSummary prints the sections for a terminal of some width, or in full if the width is 0.
func WriteSummary(w io.Writer, sections []SummarySection, width int) error {
	var b strings.Builder
	for _, s := range sections {
		fmt.Fprintln(&b, s.Title)
		for i, line := range s.Lines {
			if width > 0 && i == shownLines-1 && len(s.Lines) > shownLines {
				fmt.Fprintf(&b, "  and %d more\n", len(s.Lines)-i)
				break
			}
			line = "  " + spell.Printable(line)
			if width > 0 && len(line) > width {
				line = line[:strings.LastIndexByte(line[:max(1, width-3)], ' ')+1] + "..."
			}
			fmt.Fprintln(&b, line)
		}
	}

	_, err := io.WriteString(w, b.String())
	return err
}
