package opendenials

import (
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/why"
)

// PredictFunc returns the rule by which the server's node would deny a call that has left this one; empty: none.
type PredictFunc func(row *history.Row) (rule string)

// prediction is what is known about the calls of a row that has passed its egress.
type prediction struct {
	rule    string // see PredictFunc
	judged  time.Time
	attempt time.Time    // the last one that the rule was applied to
	denial  *history.Row // the last attempt that was denied; nil: none was
}

func (t *Tracker) predicts() bool { return t.Predict != nil && (t.MayPredict == nil || t.MayPredict()) }

// predictedDenials returns the rows that the servers' nodes would have recorded, had the calls reached them.
// It judges a row again only after a further attempt, and only if the policies have changed.
func (t *Tracker) predictedDenials(rows []*history.Row) (denials []*history.Row) {
	if !t.predicts() {
		return nil
	}

	begin := time.Now()
	former := t.predictions
	t.predictions = map[history.Key]prediction{}
	for _, row := range rows {
		if !t.mayBeBlocked(row, begin) {
			continue
		}

		p := former[row.Key]
		isOutdated := p.judged.Before(time.Unix(0, t.changedAt.Load()).Add(settleTime))
		if row.Last.After(p.attempt) && (!isOutdated || time.Since(begin) < routineBudget) {
			if isOutdated {
				p.rule, p.judged = t.Predict(row), time.Now()
			}
			p.attempt = row.Last
			if p.rule != "" {
				p.denial = new(row.DeniedAtOtherEnd(p.rule, ""))
			}
		}

		t.predictions[row.Key] = p
		if p.denial != nil {
			denials = append(denials, p.denial)
		}
	}
	return denials
}

func (t *Tracker) addPredicted(record *history.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, row := range record.Rows() {
		if denial := t.predictions[row.Key].denial; denial != nil {
			record.Add(*denial)
		}
	}
}

// mayBeBlocked leaves out the attempts before the agent's start, which may have met audit mode.
func (t *Tracker) mayBeBlocked(row *history.Row, now time.Time) bool {
	isRecent := row.Last.After(t.started) && now.Sub(row.Last) <= history.DenialLifetime
	return isRecent && !row.Ingress && !isDenied(row) && row.Request.Protocol == "" && !row.Widened() && row.To.Namespace() != ""
}

// Predict is a PredictFunc for a server that a NetworkPolicy isolates, in a namespace that Weir enforces.
func (j Judge) Predict(row *history.Row) string {
	namespace := row.To.Namespace()
	_, policies := j.Explainer.Policies.Policies()
	isNetworkPolicy := func(p *types.Policy) bool {
		return p.Resource.Namespace == namespace && otherengine.IsNetworkPolicy(p.Resource)
	}
	since, isEnforced := j.Chained.EnforcesSince(namespace)
	if !isEnforced || !slices.ContainsFunc(policies, isNetworkPolicy) {
		return ""
	}

	if row.Last.Before(since) { // it has met audit mode
		return ""
	}

	result, err := j.Explainer.Explain(why.Question{Flow: new(row.Event()), Proto: row.Protocol, VerdictOnly: true})
	if err != nil {
		return ""
	}

	answer := result.Answers[0]
	ingress := answer.Explanation.Ingress
	switch {
	case answer.To.Predicted == "" || !slices.ContainsFunc(ingress.Isolating, otherengine.IsNetworkPolicy):
		return ""
	case allowall.Is(ingress.Decider().Resource): // the other engine does not know the switch
		return types.RuleRef{Kind: types.KindDefaultDeny, Isolated: ingress.Isolating}.String()
	case ingress.Verdict == types.Allow:
		return ""
	}
	return ingress.Decider().String()
}
