package cmd

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/flow/wire"
)

// bufferedFlows returns the flows of a query that does not follow: those of the cluster if the command wants it, and else those
// of the node. complete is false if a node has not answered.
func (a *app) bufferedFlows(ctx context.Context, live *liveCluster, q flowQuery) (events []gen.Event, complete bool, err error) {
	wanted, err := live.wanted()
	if err != nil {
		return nil, false, err
	}
	if !wanted {
		events, err = a.collectFlows(ctx, q)
		return events, true, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	source, err := live.flows(ctx)
	if err != nil {
		return nil, false, err
	}

	complete = true
	err = source.EachFlow(ctx, q.request(true), nil, func(m *observerpb.GetFlowsResponse) error {
		if status := m.GetNodeStatus(); status != nil {
			complete = false
			_, _ = fmt.Fprintln(a.errOut, "weir:", wire.NodeNotice(status))
			return nil
		}
		events = append(events, gen.Event{})
		return json.Unmarshal([]byte(m.GetEvent()), &events[len(events)-1])
	})
	if err != nil {
		return nil, false, livecluster.WithFlowsAdvice(source, err)
	}
	return events, complete, nil
}
