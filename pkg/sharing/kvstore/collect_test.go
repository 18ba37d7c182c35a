package kvstore

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
)

// doomed calls wrote after each write.
type doomed struct {
	etcd.KV
	wrote func()
}

func (d doomed) Put(ctx context.Context, key, value string, options ...etcd.OpOption) (*etcd.PutResponse, error) {
	defer d.wrote()
	return d.KV.Put(ctx, key, value, options...)
}

func (d doomed) Txn(ctx context.Context) etcd.Txn { return doomedTxn{d.KV.Txn(ctx), d.wrote} }

type doomedTxn struct {
	etcd.Txn
	wrote func()
}

func (d doomedTxn) If(cs ...etcd.Cmp) etcd.Txn   { return doomedTxn{d.Txn.If(cs...), d.wrote} }
func (d doomedTxn) Then(ops ...etcd.Op) etcd.Txn { return doomedTxn{d.Txn.Then(ops...), d.wrote} }

func (d doomedTxn) Commit() (*etcd.TxnResponse, error) {
	defer d.wrote()
	return d.Txn.Commit()
}

// Two collectors remove every unused number at once. One of them ends after its first write, then
// after its second, and so on. Meanwhile a node claims and releases sets, and repairs nothing.
func TestTwoCollectorsThatEndAtEachWriteRemoveNothingInUse(t *testing.T) {
	s := startServer(t)
	n0 := s.node("n0")
	ctx, stop := context.WithCancel(t.Context())
	var collectors sync.WaitGroup
	defer collectors.Wait()
	defer stop()
	var deaths, removed atomic.Int64
	for _, dies := range []bool{false, true} {
		c, err := NewCollector(s.Access, time.Nanosecond)
		require.NoError(t, err)
		kv := c.client.KV
		collectors.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				life, kill := context.WithCancel(ctx)
				left := deaths.Load() % 8
				c.client.KV, c.unused = doomed{kv, func() {
					if left--; dies && left == -1 {
						deaths.Add(1)
						kill()
					}
				}}, nil
				for life.Err() == nil {
					n, err := c.Round(life)
					assert.True(t, err == nil || life.Err() != nil, "%v", err)
					removed.Add(int64(n))
				}
				kill()
			}
		})
	}
	numbers, used := map[string]identity.NumericIdentity{}, map[string]bool{}
	for i, begun := 0, time.Now(); deaths.Load() < 16 || removed.Load() < 16; i++ {
		require.Less(t, time.Since(begun), storetest.Patience, "%d deaths, %d removals", deaths.Load(), removed.Load())
		app := fmt.Sprint(i * i % 23)
		if used[app] = !used[app]; used[app] {
			numbers[app] = n0.Number(t, set(app), max(numbers[app], 300))
		} else {
			require.NoError(t, n0.Release(t.Context(), numbers[app]))
		}
		holders := map[identity.NumericIdentity]string{}
		for app, id := range numbers {
			require.NotContains(t, holders, id, "the number of %s belongs to another set, or did within the hour", app)
			if holders[id] = app; used[app] {
				found := s.do(etcd.OpGet(s.keys().number(id))).Get().Kvs
				require.True(t, len(found) == 1 && string(found[0].Value) == set(app).Key(), "the number of %s is %v", app, found)
			}
		}
	}
	t.Logf("%d deaths, %d removals", deaths.Load(), removed.Load())
}
