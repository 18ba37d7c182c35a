package ui

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
)

const (
	// minReportAge is how long the tags of settled workloads stay before they are renewed.
	minReportAge = time.Minute
	// maxSettledRows bounds the memory and time that a viewer can make the server spend on advice.
	maxSettledRows = 100_000
)

// settledCache keeps the last report of each chosen time, because a report takes as long as a suggestion.
type settledCache struct {
	mu      sync.Mutex // held while a report is made
	reports map[string]cachedReport
}

type cachedReport struct {
	suggest.SettledReport
	ofCards []suggest.JudgedWorkload // under the names of their cards
	problem string                   // why there is no Report
	expires time.Time
}

// settledWorkloads answers with the Settled of page/settled.js.
func (p *Page) settledWorkloads(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	report, err := p.settled.get(ctx, p.history, r.FormValue("since"))
	if err != nil {
		report.problem = "it is not known which workloads are settled, because the history cannot be read: " + err.Error()
	}

	// The cards of other namespaces show their results too, but the lines are about the chosen one.
	shown := report.SettledReport
	if namespace := r.FormValue("namespace"); namespace != "" {
		shown.Workloads = slices.DeleteFunc(slices.Clone(shown.Workloads), func(w suggest.JudgedWorkload) bool { return w.Namespace != namespace })
	}
	lines := shown.Lines()
	if report.problem != "" {
		lines = []string{report.problem}
	}

	text, err := json.Marshal(map[string]any{"workloads": report.ofCards, "lines": lines})
	reply(w, "application/json", text, err)
}

func (c *settledCache) get(ctx context.Context, records *historyCache, span string) (cachedReport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	begun := time.Now()
	maps.DeleteFunc(c.reports, func(_ string, r cachedReport) bool { return !begun.Before(r.expires) })
	if r, known := c.reports[span]; known {
		return r, nil
	}

	s, err := records.get(ctx, span)
	if err != nil {
		return cachedReport{}, err
	}

	var r cachedReport
	if len(s.rows) > maxSettledRows {
		r.problem = "the record is too large to tell here which workloads are settled; weir check enforcement tells it"
	} else if r.SettledReport, err = suggest.JudgeSettled(s.Record, traffic.Join(s.Rows()), nil, suggest.Options{DNS: true}); err != nil {
		r.problem = err.Error()
	}

	for _, w := range r.Workloads {
		if name := s.cards[card{w.Namespace, path.Base(w.Name)}]; name != "" {
			w.Name = w.Namespace + "/" + name
		}
		r.ofCards = append(r.ofCards, w)
	}

	r.expires = time.Now().Add(max(minReportAge, 10*time.Since(begun)))
	c.reports[span] = r
	return r, nil
}
