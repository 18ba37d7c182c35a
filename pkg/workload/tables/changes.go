package tables

import (
	"context"
	"fmt"
	"iter"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/workload"
)

// Changes returns all changes of pods, namespaces and nodes, row by row, starting with the
// existing rows. It is for a single reader.
type Changes struct {
	pods       statedb.ChangeIterator[*workload.Pod]
	namespaces statedb.ChangeIterator[*workload.Namespace]
	nodes      statedb.ChangeIterator[*workload.Node]
}

// Changes begins to follow the tables. Close ends it.
func (t *Tables) Changes() (*Changes, error) {
	txn := t.DB.WriteTxn(t.pods, t.namespaces, t.nodes)
	defer txn.Abort()
	c := &Changes{}
	var err error
	if c.pods, err = t.pods.Changes(txn); err == nil {
		c.namespaces, err = t.namespaces.Changes(txn)
	}
	if err == nil {
		c.nodes, err = t.nodes.Changes(txn)
	}
	if err != nil {
		return nil, fmt.Errorf("follow the tables of pods, namespaces and nodes: %w", err)
	}
	txn.Commit()
	return c, nil
}

// Batch holds the changes up to a snapshot. For a deleted row it has the last version.
type Batch struct {
	Pods       iter.Seq2[*workload.Pod, bool] // true: the row was deleted
	Namespaces iter.Seq2[*workload.Namespace, bool]
	Nodes      iter.Seq2[*workload.Node, bool]
	// More closes when there are more changes, one channel for each table.
	More [3]<-chan struct{}
}

// Next returns the changes since the last call, up to a snapshot of the tables.
func (c *Changes) Next(txn statedb.ReadTxn) Batch {
	var b Batch
	b.Pods, b.More[0] = next(c.pods, txn)
	b.Namespaces, b.More[1] = next(c.namespaces, txn)
	b.Nodes, b.More[2] = next(c.nodes, txn)
	return b
}

func next[T any](c statedb.ChangeIterator[T], txn statedb.ReadTxn) (iter.Seq2[T, bool], <-chan struct{}) {
	changes, more := c.Next(txn)
	return func(yield func(T, bool) bool) {
		for change := range changes {
			if !yield(change.Object, change.Deleted) {
				return
			}
		}
	}, more
}

// Close ends the iteration, so that the tables need not remember deleted rows for it.
func (c *Changes) Close() {
	c.pods.Close()
	c.namespaces.Close()
	c.nodes.Close()
}

// FollowPods calls changed with the existing pods and then with each changed or deleted one,
// until ctx ends.
func (t *Tables) FollowPods(ctx context.Context, changed func(pod *workload.Pod, deleted bool)) error {
	txn := t.DB.WriteTxn(t.pods)
	pods, err := t.pods.Changes(txn)
	txn.Commit()
	if err != nil {
		return fmt.Errorf("follow the table of pods: %w", err)
	}
	defer pods.Close()
	for {
		batch, more := next(pods, t.DB.ReadTxn())
		for pod, deleted := range batch {
			changed(pod, deleted)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-more:
		}
	}
}
