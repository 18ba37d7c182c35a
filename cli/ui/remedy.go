package ui

import (
	"context"
	"encoding/json"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/history"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// remedyFor proposes a policy for a denial, whose selectors keep out the other pods of the history. Where the page has a
// cluster, the policy selects pods by the labels of their owner's spec.selector. That is why the UI may list workloads.
func (p *Page) remedyFor(ctx context.Context, x *flowv1.ExplainResponse) (Remedy, error) {
	around := suggest.Surroundings{Pods: p.history.last.Load().pods()}
	r, err := RemedyFor(x, around)
	if err != nil || r.YAML == "" || p.SelectorKeys == nil {
		return r, err
	}

	var e gen.Event
	if err := json.Unmarshal([]byte(x.Event), &e); err != nil {
		return r, err
	}
	for dir, end := range [2]gen.EventPeer{policytypes.Egress: e.Source, policytypes.Ingress: e.Destination} {
		namespace := (&history.End{Labels: end.Labels}).Namespace()
		around.SelectorKeys[dir], err = p.SelectorKeys(ctx, namespace, end.Workload)
		if err != nil {
			r.Notes = append(r.Notes, "check that these labels outlast a release, because the workload's own selector cannot be read: "+err.Error())
			return r, nil
		}
	}
	return RemedyFor(x, around)
}

// pods returns one pod for each set of labels and owner in the record.
func (s *snapshot) pods() (pods []gen.EventPeer) {
	if s == nil { // no history was read
		return nil
	}

	isListed := map[*history.End]bool{}
	add := func(e *history.End, name string) {
		if !isListed[e] && e.Namespace() != "" {
			pods = append(pods, gen.EventPeer{Pod: name, Labels: e.Labels, Workload: e.Workload})
		}
		isListed[e] = true
	}
	for _, r := range s.Rows() {
		add(r.From, r.Example.FromPod)
		add(r.To, r.Example.ToPod)
	}
	return pods
}
