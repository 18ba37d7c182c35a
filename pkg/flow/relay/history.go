package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
)

const historyTimeout = time.Minute // for the record of one node

// nodeRecord is what a node has answered.
type nodeRecord struct {
	coverage history.Coverage
	rows     []*history.Row
	dropped  uint64 // rows for which the relay had no memory
}

// GetHistory merges the records of all nodes, and what KeepHistory has kept.
func (r *Relay) GetHistory(ctx context.Context, q *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	done, err := r.memory.awaitTurn(ctx)
	if err != nil {
		return err
	}
	defer done()

	return transport.ServeHistory(q, out, func(since time.Time) (*history.Record, error) { return r.history(ctx, q, since) })
}

func (r *Relay) history(ctx context.Context, q *flowv1.GetHistoryRequest, since time.Time) (*history.Record, error) {
	if deadline, ok := ctx.Deadline(); ok { // leave time for the response
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}

	all := &history.Record{Since: since}
	if r.union != nil {
		all.Set = r.union.rows(since, q.Namespace)
	}
	sameRequest := func(string) *flowv1.GetHistoryRequest { return q }
	err := r.eachHistory(ctx, sameRequest, func(n nodeRecord) {
		for _, row := range n.rows {
			if r.memory.isFull(all) {
				n.dropped++
			} else {
				all.Add(*row)
			}
		}
		if n.dropped > 0 {
			n.coverage.Problem = "the answer has no room for all its rows; ask for a shorter time or one namespace, or give the relay more memory"
		}
		all.Nodes = append(all.Nodes, n.coverage)
	})

	all.Until = time.Now()
	if r.union != nil {
		all.Nodes = r.union.coverage(all.Nodes, since)
	}
	slices.SortFunc(all.Nodes, func(a, b history.Coverage) int { return cmp.Compare(a.Node, b.Node) })
	return all, err
}

// eachHistory calls take for one node at a time, also for those that fail. A short call comes first, so that a
// node that is down takes only the usual timeout.
func (r *Relay) eachHistory(ctx context.Context, request func(node string) *flowv1.GetHistoryRequest, take func(nodeRecord)) error {
	good, failed, err := ask(ctx, r, (*node).ServerStatus, &observerpb.ServerStatusRequest{})
	for _, a := range failed {
		take(nodeRecord{coverage: a.missing(a.err)})
	}

	var calls sync.WaitGroup
	var taking sync.Mutex
	atOnce, bytes := r.memory.calls()
	running := make(chan struct{}, atOnce)
	for _, a := range good {
		running <- struct{}{}
		calls.Go(func() {
			defer func() { <-running }()
			record := a.record(ctx, request(a.shortName()), bytes)
			taking.Lock()
			defer taking.Unlock()
			take(record)
		})
	}
	calls.Wait()
	return err
}

// shortName leaves out the cluster.
func (n *node) shortName() string { return path.Base(n.name) }

// record keeps the rows within some bytes; 0: no limit.
func (n *node) record(ctx context.Context, q *flowv1.GetHistoryRequest, bytes int) nodeRecord {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()

	table := history.Table{Limit: history.MaxRows, Bytes: bytes}
	read := history.Read
	if bytes > 0 {
		read = table.Read
	}
	record, err := n.ReadHistory(ctx, q, read)
	if err != nil {
		return nodeRecord{coverage: n.missing(err)}
	}
	if len(record.Nodes) != 1 {
		return nodeRecord{coverage: n.missing(errors.New("the address is that of a relay"))}
	}

	rows := record.Rows()
	if bytes > 0 {
		rows = table.Rows()
	}
	record.Nodes[0].Node = n.shortName()
	return nodeRecord{record.Nodes[0], rows, table.TakeDropped()}
}

func (n *node) missing(err error) history.Coverage {
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return history.Coverage{Node: n.shortName(), Problem: "its agent is too old to keep a history; upgrade it"}
	}
	return history.Coverage{Node: n.shortName(), Problem: fmt.Sprintf("its agent does not answer (%v); see weir status", err)}
}
