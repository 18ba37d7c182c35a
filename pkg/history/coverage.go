package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/util/spell"
)

// Record is the history of some nodes for a span of time.
type Record struct {
	Since time.Time // that was asked for; zero: all that the nodes have
	Until time.Time
	Nodes []Coverage
	Notes []string // of an answer: what cannot be known, although no loss was seen
	Set

	// Namespace says that a saved record has only the connections with an end in it; empty: it has all.
	Namespace string

	// Position is where an agent stopped reading the kernel's events. Only the file that it writes at its exit has one.
	Position string
}

// Coverage says what one node has seen.
type Coverage struct {
	Node    string     `json:"node"`
	Problem string     `json:"problem,omitempty"` // why its rows are missing or out of date
	Gone    bool       `json:"gone,omitzero"`     // it has left the cluster, so nothing is missing after its last interval
	Joined  time.Time  `json:"joined,omitzero"`   // nothing is missing before this; zero: not known
	Watched []Interval `json:"watched,omitempty"` // sorted
	Unseen  []string   `json:"unseen,omitempty"`  // quiet or unmanaged pods, as namespace/name
	// Preceded has a pod of each namespace that ran on the node before its first interval.
	Preceded []string `json:"preceded,omitempty"`
	// Left is when a node that is Gone lost its agent; zero: not known.
	Left time.Time `json:"left,omitzero"`
	// FromCopy says that its agent does not answer, so that the rows are those of its copy in the API server.
	FromCopy bool `json:"fromCopy,omitzero"`
	// HidesClients says that kube-proxy masquerades the connections of its audited pods to Services.
	HidesClients bool `json:"hidesClients,omitzero"`
	// Modes has audit, enforce or mixed for the namespaces of the node's present pods.
	Modes map[string]string `json:"modes,omitempty"`
	// HostNetwork has the workloads that run in the node's own network, as namespace/name. Their calls are recorded as the node's.
	HostNetwork []string `json:"hostNetwork,omitempty"`
	// Secret seals the keys in the node's Events.
	Secret Secret `json:"secret,omitempty"`
}

// Interval is a time in which a node recorded.
type Interval struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Lost uint64    `json:"lost,omitzero"` // events
}

// Summary is the coverage of a record for people.
type Summary struct {
	From  time.Time `json:"from,omitzero"` // since when the node that knows least has watched
	Until time.Time `json:"until"`
	Nodes int       `json:"nodes"`
	Gaps  []string  `json:"gaps"` // what the record cannot show
	Notes []string  `json:"notes,omitempty"`

	lost  []string   // the departed nodes among the Gaps
	brief []briefGap // those Gaps that sum up pauses shorter than BriefGap
}

type briefGap struct {
	text  string
	total time.Duration
}

// BriefGap is longer than the pause of an agent that restarts.
const BriefGap = time.Minute

// Begin returns the first time that any node has watched, but none before Since.
func (r *Record) Begin() time.Time {
	begin := r.Until
	for _, n := range r.Nodes {
		if len(n.Watched) > 0 && n.Watched[0].From.Before(begin) {
			begin = n.Watched[0].From
		}
	}

	for i := 0; len(r.Nodes) == 0 && i < len(r.rows); i++ { // a dump has only its rows to go by
		if first := latest(r.rows[i].First, r.rows[i].Last.AddDate(0, 0, 1-MaxDays)); first.Before(begin) {
			begin = first
		}
	}

	return latest(begin, r.Since)
}

// Days counts the UTC days that the record touches.
func (r *Record) Days() int { return int(Day(r.Until) - Day(r.Begin()) + 1) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func formatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04 MST") }

// Summary judges the coverage by the node that knows least. The question concerns one namespace; empty: all.
func (r *Record) Summary(namespace string) Summary {
	s := Summary{From: r.Begin(), Until: r.Until, Nodes: len(r.Nodes), Gaps: []string{}, Notes: r.Notes}
	gap := func(format string, args ...any) {
		s.Gaps = append(s.Gaps, spell.Printable(fmt.Sprintf(format, args...)))
	}

	isElsewhere := func(pod string) bool { return namespace != "" && !strings.HasPrefix(pod, namespace+"/") }

	if r.Namespace != "" && r.Namespace != namespace {
		gap("the record was saved with -n %s, so it lacks the connections of other namespaces", r.Namespace)
	}
	if len(r.Nodes) > 0 && r.Since.After(r.Until) {
		s.From = r.Until
		gap("you asked for the time since %s, which is after the end of the record", formatTime(r.Since))
	}

	shortest := ""
	for _, n := range r.Nodes {
		if n.Problem != "" {
			gap("node %s: %s", n.Node, n.Problem)
		} else if len(n.Watched) == 0 {
			gap("node %s has recorded nothing", n.Node)
		}

		if n.Problem != "" && !n.Left.IsZero() {
			s.lost = append(s.lost, spell.Printable(n.Node))
		}
		if len(n.Watched) > 0 {
			began := n.Watched[0].From
			if began.Equal(s.From) || (began.After(s.From) && !n.watchedFromTheStart()) {
				s.From, shortest = began, n.Node
			}

			early := slices.DeleteFunc(slices.Clone(n.Preceded), isElsewhere)
			if len(early) > 0 && n.watchedFromTheStart() && began.After(r.Since) {
				gap("node %s ran pods before its agent began at %s, such as %s", n.Node, formatTime(began), early[0])
			}
		}

		if n.HidesClients {
			gap("kube-proxy on node %s masquerades pods, so clients in a node's network cannot be told from them", n.Node)
		}

		pause, longest, lost := n.missed(r.Since)
		if pause > 0 {
			pause = max(pause.Round(time.Second), time.Second)
			gap("node %s did not record for %s", n.Node, pause)
			if longest < BriefGap {
				s.brief = append(s.brief, briefGap{s.Gaps[len(s.Gaps)-1], pause})
			}
		}
		if lost > 0 {
			gap("node %s lost %s", n.Node, spell.Count(int(lost), "event"))
		}

		unseen := slices.DeleteFunc(slices.Clone(n.Unseen), isElsewhere)
		if len(unseen) > 0 {
			gap("node %s has %s whose connections it does not see, such as %s", n.Node, spell.Count(len(unseen), "pod"), unseen[0])
		}
	}

	if len(r.Nodes) == 0 {
		gap("the record does not say when its nodes watched")
	} else if !r.Since.IsZero() && s.From.After(r.Since) && shortest != "" {
		gap("you asked for the time since %s, but node %s has watched only since %s", formatTime(r.Since), shortest, formatTime(s.From))
	}
	return s
}

// watchedFromTheStart reports whether the agent came with its node.
func (n Coverage) watchedFromTheStart() bool {
	return !n.Joined.IsZero() && n.Watched[0].From.Sub(n.Joined) < 5*time.Minute
}

func (n Coverage) missed(since time.Time) (pause, longest time.Duration, lost uint64) {
	covered := since // intervals overlap after the clock was set back
	for i, w := range n.Watched {
		if !w.To.Before(since) {
			lost += w.Lost
		}
		if i > 0 {
			pause += max(0, w.From.Sub(covered))
			longest = max(longest, w.From.Sub(covered))
		}
		covered = latest(covered, w.To)
	}
	return pause, longest, lost
}

// Lines returns a sentence about the time, and one for each of the first gaps.
func (s Summary) Lines() []string {
	const shown = 10
	lines := []string{fmt.Sprintf("the record of %s covers %s to %s (%s); what did not run in that time is missing",
		spell.Count(s.Nodes, "node"), formatTime(s.From), formatTime(s.Until), FormatSpan(s.Until.Sub(s.From)))}
	if s.Nodes == 0 {
		lines = nil
	}

	for _, gap := range s.Gaps[:min(len(s.Gaps), shown)] {
		lines = append(lines, "gap: "+gap)
	}
	if len(s.Gaps) > shown {
		lines = append(lines, fmt.Sprintf("and %d more gaps", len(s.Gaps)-shown))
	}
	if len(s.Gaps) > shown && s.lost != nil {
		lines = append(lines, "departed nodes whose record is lost or cut short: "+strings.Join(s.lost, ", "))
	}
	for _, note := range s.Notes {
		lines = append(lines, spell.Printable(note))
	}
	return lines
}

// ShortLines is Lines with one clause for all brief gaps. Each rollout of the agents leaves some for weeks.
func (s Summary) ShortLines() []string {
	var most time.Duration
	s.Gaps = slices.Clone(s.Gaps)
	for _, brief := range s.brief {
		most = max(most, brief.total)
		s.Gaps = slices.DeleteFunc(s.Gaps, func(gap string) bool { return gap == brief.text })
	}

	lines := s.Lines()
	if most > 0 {
		lines[0] += fmt.Sprintf(", as are short gaps (up to %s per node)", most)
	}
	return lines
}

// Caveats is ShortLines without the sentence about the time. Most records have none.
func (s Summary) Caveats() []string {
	return s.ShortLines()[min(s.Nodes, 1):]
}

// FormatSpan rounds a duration down to a unit for people.
func FormatSpan(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return spell.Count(int(d.Hours()/24), "day")
	case d >= 2*time.Hour:
		return spell.Count(int(d.Hours()), "hour")
	case d >= 2*time.Minute:
		return spell.Count(int(d.Minutes()), "minute")
	}
	return spell.Count(int(d.Seconds()), "second")
}
