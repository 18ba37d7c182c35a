package replay

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Result is the effect of a change of policies on a recording.
type Result struct {
	Events   uint64           `json:"events"`  // about traffic
	Judged   uint64           `json:"judged"`  // connections and requests
	Lost     uint64           `json:"lost"`    // events that the recording lacks, by its own notices
	Changes  []Change         `json:"changes"` // newly denied ones first, then the most frequent
	Unjudged []Unjudged       `json:"unjudged"`
	Warnings []string         `json:"warnings"`
	Coverage *history.Summary `json:"coverage,omitempty"` // of a history
}

// Change is a kind of connection or request whose verdict changes.
type Change struct {
	From    string    `json:"from"`
	To      string    `json:"to"`
	Port    string    `json:"port"`
	Request string    `json:"request,omitempty"`
	Old     Answer    `json:"old"`
	New     Answer    `json:"new"`
	Count   uint64    `json:"count"`
	Last    time.Time `json:"last"`
	Seen    string    `json:"seen,omitempty"` // on how many days of a history, for people; Count is then that of its rows
}

// Answer is the verdict of one folder. Egress and Ingress each have a verdict and the rule with
// its file and line; they are empty for an end that is no pod.
type Answer struct {
	Verdict string `json:"verdict"` // allow, deny, or proxy: it depends on the request
	Egress  string `json:"egress,omitempty"`
	Ingress string `json:"ingress,omitempty"`

	// The verdicts with which Egress and Ingress begin.
	EgressVerdict  string `json:"-"`
	IngressVerdict string `json:"-"`
}

// Unjudged counts the records that could not be judged for one reason.
type Unjudged struct {
	Reason string `json:"reason"`
	Count  uint64 `json:"count"`
	Line   int    `json:"line"` // of an example; 0 in a history
}

// Diff judges the recording with the policies of two folders.
func (r *Recording) Diff(old, now simulate.Sketch) (Result, error) {
	out := Result{Events: r.events, Lost: r.lost, Changes: []Change{}, Warnings: r.missingKeys(now)}
	out.Warnings = append(out.Warnings, relabelWarnings(old, now)...)
	before, after := newJudge(old), newJudge(now)
	unjudged, at := maps.Clone(r.unjudged), map[Change]int{}
	days := map[Change]history.Row{}
	if r.record != nil {
		out.Coverage = new(CoverageOfChange(r.record, old.Policies, now.Policies))
	}
	for _, b := range r.batches() {
		if err := cmp.Or(before.place(b.ends), after.place(b.ends)); err != nil {
			return out, err
		}
		for _, s := range b.sightings {
			was, err1 := before.judgeSighting(s)
			is, err2 := after.judgeSighting(s)
			if err := cmp.Or(err1, err2); err != nil {
				note(unjudged, err, s.count, s.line)
				continue
			}
			if out.Judged += s.count; verdictOf(was) == verdictOf(is) {
				continue
			}
			key := Change{From: s.from.name(), To: s.to.name(), Request: s.request.String(), Old: answerOf(was), New: answerOf(is),
				Port: policytypes.Port{Proto: s.proto, Port: s.port, ICMPType: s.proto.IsICMP()}.String()}
			if s.row != nil && s.row.Widened() {
				key.From, key.To = s.row.Names()
				key.Port, key.Request = s.row.Ports(), s.row.RequestText()
			}
			if _, listed := at[key]; !listed {
				at[key], out.Changes = len(out.Changes), append(out.Changes, key)
			}
			c := &out.Changes[at[key]]
			if c.Count += s.count; s.last.After(c.Last) {
				c.Last = s.last
			}
			if sum := days[key]; s.row != nil {
				sum.Merge(&s.row.Row)
				days[key], c.Seen = sum, traffic.Seen(&sum, r.record)
			}
		}
	}
	slices.SortStableFunc(out.Changes, func(a, b Change) int {
		return cmp.Or(harm(a.New.Verdict)-harm(b.New.Verdict), cmp.Compare(b.Count, a.Count))
	})
	out.Unjudged = slices.AppendSeq([]Unjudged{}, maps.Values(unjudged))
	slices.SortFunc(out.Unjudged, func(a, b Unjudged) int { return cmp.Or(a.Line-b.Line, cmp.Compare(a.Reason, b.Reason)) })
	return out, nil
}

// String prints "GET host/path", "DNS name" or "TLS name"; empty for no request.
func (q request) String() string {
	if q.serverName != "" {
		return "TLS " + q.serverName
	}
	if q.query != "" {
		return "DNS " + q.query
	}
	return strings.TrimSpace(q.method + " " + q.host + q.path)
}

// batch holds connections in which each address has one owner.
type batch struct {
	ends      map[netip.Addr]*end
	sightings []*sighting
}

// batches splits the recording, because an address may have had several pods.
func (r *Recording) batches() (all []*batch) {
	fits := func(b *batch, e *end) bool { owner := b.ends[e.addr]; return owner == nil || owner.same(e) }
	for _, s := range r.order {
		i := len(all) - 1
		for i >= 0 && (!fits(all[i], s.from) || !fits(all[i], s.to)) {
			i--
		}
		if i < 0 {
			i, all = len(all), append(all, &batch{ends: map[netip.Addr]*end{}})
		}
		b := all[i]
		b.ends[s.from.addr], b.ends[s.to.addr], b.sightings = s.from, s.to, append(b.sightings, s)
	}
	return all
}

// missingKeys warns of label keys that the policies need, and that the recording agent may
// have filtered out.
func (r *Recording) missingKeys(s simulate.Sketch) []string {
	keys := policytypes.HiddenKeys(cmp.Or(s.Filter, labels.DefaultFilter()), s.Policies)
	for _, e := range r.ends {
		keys = slices.DeleteFunc(keys, func(key string) bool { _, has := e.Labels.Get(labels.SourceAny, key); return has })
	}
	warnings := []string{}
	for _, key := range keys {
		warnings = append(warnings, fmt.Sprintf("a policy selects by the label %s, which flows have only while such a policy is in force; all pods were judged without it", key))
	}
	return warnings
}
