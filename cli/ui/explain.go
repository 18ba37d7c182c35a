package ui

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

// explain answers with the explanation of a flow, a row of the history or a cell, and adds the fields "remedy", "seen",
// "unapplied" and "hostNetwork". For a row it explains the state of its connection, and adds "state", "note", "mended",
// "others" and "moreOthers".
func (p *Page) explain(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	text, err := p.explanation(ctx, r.FormValue("q"))
	reply(w, "application/json", text, err)
}

func (p *Page) explanation(ctx context.Context, name string) ([]byte, error) {
	if p.Folder != nil {
		return p.explainCell(name)
	}

	q, fields, err := p.requestFor(ctx, name)
	if err != nil {
		return nil, err
	}
	x, err := p.judge(ctx, q)
	if err != nil {
		return nil, err
	}

	r, err := p.remedyFor(ctx, x)
	if err != nil {
		return nil, err
	}
	q.Draft = r.YAML
	if q.Draft != "" {
		tried, _ := p.judge(ctx, q) // without a verdict, the remedy says that it was not tried
		r = r.Judged(tried.GetDraftVerdict())
	}

	fields["remedy"] = r
	if comesFromANode(x) {
		fields["hostNetwork"] = p.history.last.Load().hostNetworkClients()
	}
	return withFields(x, fields)
}

// requestFor returns the question for the agents, and the fields that the page adds to their answer.
func (p *Page) requestFor(ctx context.Context, name string) (*flowv1.ExplainRequest, map[string]any, error) {
	fields := map[string]any{"seen": ""}
	var row *history.Row
	switch {
	case strings.HasPrefix(name, changePrefix):
		c, s, err := p.changeNamed(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		row = &c.row
		fields["seen"] = s.sightings(row)
		fields["unapplied"] = c.reasons

	case strings.HasPrefix(name, rowPrefix):
		span, _, _ := strings.Cut(strings.TrimPrefix(name, rowPrefix), ":")
		s, err := p.history.get(ctx, span)
		if err != nil {
			return nil, nil, err
		}
		row = s.rows[name]
		if row == nil {
			return nil, nil, s.missingRow()
		}
		if c := s.byRow[name]; c != nil {
			row = c.shown
			fields["state"], fields["note"] = c.state, c.note
			fields["mended"] = c.state == stateAllowed && s.rows[c.name].Outcome != history.Allowed
			fields["others"], fields["moreOthers"] = s.beside(c)
		}
		fields["seen"] = s.sightings(row)

	default:
		return &flowv1.ExplainRequest{Uuid: name}, fields, nil
	}

	event, err := json.Marshal(row.Event())
	return &flowv1.ExplainRequest{Uuid: name, Event: string(event)}, fields, err
}

func (s *snapshot) missingRow() error {
	if !s.isWhole {
		return errors.New("the node that has recorded this connection may be one that does not answer; the panel fills when it is back")
	}
	return errors.New("the connection is older than the chosen time by now; choose a longer one, and click it again")
}

func (p *Page) judge(ctx context.Context, q *flowv1.ExplainRequest) (x *flowv1.ExplainResponse, err error) {
	x, err = p.Source.Explain(ctx, q)
	if err != nil && q.Event != "" && !q.AnyNode {
		q.AnyNode = true
		return p.Source.Explain(ctx, q)
	}
	return x, err
}
