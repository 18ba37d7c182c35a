package ui

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

// The agents judge audited rows again with each new record. If there are many, the rows take turns.
const (
	questionsPerRecord = 200
	questionsAtOnce    = 4
	questionTime       = 3 * time.Second // for all questions of one record
	verdictLifetime    = 15 * time.Minute
)

type explainer func(context.Context, *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error)

// presentVerdict is what an agent has said about an audited row.
type presentVerdict struct {
	allowed bool
	asked   time.Time
	rowSeen time.Time // the row's last time; a later audit outdates the verdict
}

// auditReview finds the audited connections that are allowed by now.
type auditReview struct {
	explain  explainer
	verdicts map[uint64]presentVerdict // by hashOf
}

// The example of an audited row is the name of a row that shows it as allowed: a later one, or the row itself
// if an agent allows it now. Without such a row it is stillAudited.
const stillAudited = ""

// review sets s.allowedNow and s.unreviewed.
func (a *auditReview) review(ctx context.Context, s *snapshot) {
	examples := allowedLater(s.rows)
	var open []string
	for name, example := range examples {
		if example == stillAudited && !s.rows[name].Widened() { // an agent could judge only one example of a widened row
			open = append(open, name)
		}
	}

	a.askAgents(ctx, s, open)
	for _, name := range open {
		row := s.rows[name]
		v, known := a.verdicts[hashOf(row)]
		if !known {
			s.unreviewed++
		}
		if v.allowed && (row.Open || !row.Last.After(v.rowSeen)) { // an open row has the time of its record
			examples[name] = name
		}
	}

	s.allowedNow = examples
}

// askAgents begins with the rows that have waited longest.
func (a *auditReview) askAgents(ctx context.Context, s *snapshot, names []string) {
	maps.DeleteFunc(a.verdicts, func(_ uint64, v presentVerdict) bool { return time.Since(v.asked) > verdictLifetime })
	asked := map[string]time.Time{}
	for _, name := range names {
		asked[name] = a.verdicts[hashOf(s.rows[name])].asked
	}
	slices.SortFunc(names, func(x, y string) int { return asked[x].Compare(asked[y]) })
	names = names[:min(len(names), questionsPerRecord)]

	ctx, cancel := context.WithTimeout(ctx, questionTime)
	defer cancel()
	answers := make([]presentVerdict, len(names))
	var calls errgroup.Group
	calls.SetLimit(questionsAtOnce)
	for i, name := range names {
		calls.Go(func() error {
			row := s.rows[name]
			event, _ := json.Marshal(row.Event()) // it has only plain fields
			x, err := a.explain(ctx, &flowv1.ExplainRequest{Event: string(event)})
			if err == nil {
				answers[i] = presentVerdict{allowed: x.VerdictNow == string(gen.VerdictAllow), asked: time.Now(), rowSeen: row.Last}
			}
			return nil
		})
	}
	_ = calls.Wait() // a row without an answer stays audited

	for i, name := range names {
		if !answers[i].asked.IsZero() {
			a.verdicts[hashOf(s.rows[name])] = answers[i]
		}
	}
}

// question is what one end's policy judges, whatever the verdict was.
type question struct {
	history.Key // without ends and outcome
	from, to    string
}

// allowedLater returns for the name of each audited row that of a row which was allowed after it, or stillAudited.
// Only the same end's verdict counts. This is the only way in which a widened row can be cleared.
func allowedLater(rows map[string]*history.Row) map[string]string {
	later := map[string]string{}
	audited := map[question][]string{}
	texts := endTexts{}
	for name, r := range rows {
		if r.Outcome == history.Audited {
			q := texts.questionOf(r)
			audited[q] = append(audited[q], name)
			later[name] = stillAudited
		}
	}
	if len(audited) == 0 {
		return later
	}

	for name, r := range rows {
		// Two requests of one row may differ in the header that decides.
		if r.Outcome != history.Allowed || r.Request.Protocol == "HTTP" {
			continue
		}

		// The audit may be older than the first lookup of the name.
		byName := texts.questionOf(r)
		byAddress := byName
		byAddress.to = r.Example.ToAddr.String()
		for _, earlier := range slices.Concat(audited[byName], audited[byAddress]) {
			if r.Last.After(rows[earlier].Last) {
				later[earlier] = max(later[earlier], name)
			}
		}
	}
	return later
}

// endTexts holds texts that are equal for an end before and after a policy has given it the labels of toFQDNs.
type endTexts map[*history.End]string

func (t endTexts) questionOf(r *history.Row) question {
	q := question{Key: r.Key, from: t.of(r.From), to: t.of(r.To)}
	q.From, q.To = nil, nil
	q.Outcome = ""
	return q
}

func (t endTexts) of(e *history.End) string {
	if text, known := t[e]; known {
		return text
	}

	if e.Prefix.IsSingleIP() {
		t[e] = e.Prefix.Addr().String()
		return t[e]
	}

	own := *e
	own.Omitted = nil
	own.Labels = slices.DeleteFunc(slices.Clone(e.Labels), func(l string) bool { return strings.HasPrefix(l, labels.SourceFQDN+":") })
	text, _ := json.Marshal(own) // it has only plain fields
	t[e] = string(text)
	return t[e]
}
