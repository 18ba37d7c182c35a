package ui

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/remedy"
	"github.com/weirnet/weir/pkg/labels"
)

// explain answers with the explanation of a flow, a row of the history or a cell, and adds the fields "remedy", "seen",
// "unapplied" and "hostNetwork".
func (p *Page) explain(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	text, err := p.explanation(ctx, r.FormValue("q"))
	reply(w, "application/json", text, err)
}

func (p *Page) explanation(ctx context.Context, name string) ([]byte, error) {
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
	case p.Folder == nil && strings.HasPrefix(name, changePrefix):
		c, s, err := p.changeNamed(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		row = &c.row
		fields["seen"] = s.sightings(row)
		fields["unapplied"] = c.reasons

	case p.Folder == nil && strings.HasPrefix(name, rowPrefix):
		span, _, _ := strings.Cut(strings.TrimPrefix(name, rowPrefix), ":")
		s, err := p.history.get(ctx, span)
		if err != nil {
			return nil, nil, err
		}
		row = s.rows[name]
		if row == nil {
			return nil, nil, errors.New("the connection is older than the chosen time by now; choose a longer one, and click it again")
		}
		fields["seen"] = s.sightings(row)

	default:
		return &flowv1.ExplainRequest{Uuid: name}, fields, nil
	}

	event, err := json.Marshal(row.Event())
	return &flowv1.ExplainRequest{Uuid: name, Event: string(event)}, fields, err
}

func (p *Page) judge(ctx context.Context, q *flowv1.ExplainRequest) (x *flowv1.ExplainResponse, err error) {
	if f, ok := p.Folder.(draftJudge); ok && q.Draft != "" {
		verdict, err := f.Try(q.Uuid, q.Draft)
		return &flowv1.ExplainResponse{DraftVerdict: verdict}, err
	}
	if p.Folder != nil {
		return p.Folder.Explain(q.Uuid)
	}

	x, err = p.Source.Explain(ctx, q)
	if err != nil && q.Event != "" && !q.AnyNode {
		q.AnyNode = true
		return p.Source.Explain(ctx, q)
	}
	return x, err
}

// remedyFor proposes a policy for a denial. Where the page has a cluster, the policy selects pods by at most the labels of
// their owner's spec.selector. That is why the UI may list workloads.
func (p *Page) remedyFor(ctx context.Context, x *flowv1.ExplainResponse) (remedy.Remedy, error) {
	r, err := remedy.For(x)
	if err != nil || r.YAML == "" || p.SelectorKeys == nil {
		return r, err
	}

	var e gen.Event
	if err := json.Unmarshal([]byte(x.Event), &e); err != nil {
		return r, err
	}
	if err := cmp.Or(p.keepSelector(ctx, &e.Source), p.keepSelector(ctx, &e.Destination)); err != nil {
		r.Notes = append(r.Notes, "check that these labels outlast a release, because the workload's own selector cannot be read: "+err.Error())
		return r, nil
	}

	event, err := json.Marshal(e)
	if err != nil {
		return r, err
	}
	x = proto.CloneOf(x)
	x.Event = string(event)
	return remedy.For(x)
}

// keepSelector removes those of a pod's own labels by which its owner does not select it.
func (p *Page) keepSelector(ctx context.Context, end *gen.EventPeer) error {
	namespace := (&history.End{Labels: end.Labels}).Namespace()
	keys, err := p.SelectorKeys(ctx, namespace, end.Workload)
	keys = slices.DeleteFunc(keys, history.IsReleaseKey)
	if len(keys) > 0 {
		end.Labels = slices.DeleteFunc(end.Labels, func(label string) bool {
			key, _, _ := strings.Cut(strings.TrimPrefix(label, "k8s:"), "=")
			return !slices.Contains(keys, key) && key != labels.KeyPodNamespace && !strings.HasPrefix(key, "io.cilium.k8s.")
		})
	}
	return err
}
