package kvstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	restFor      = time.Hour // a collected number gets no other set
	maxCollected = 2500      // numbers in one round
)

// Collector removes numbers that no node uses. Several may run at once. One goroutine uses it.
type Collector struct {
	client *etcd.Client
	keys   keys
	after  time.Duration

	epoch  string
	unused map[identity.NumericIdentity]time.Time // since when, by this collector's own rounds
}

// NewCollector returns a Collector for numbers that are unused for a time; 0: 15 minutes. It
// does not wait for etcd.
func NewCollector(a Access, after time.Duration) (*Collector, error) {
	client, err := a.connect()
	return &Collector{client: client, keys: a.keys(), after: cmp.Or(after, 15*time.Minute)}, err
}

// Close ends the connections.
func (c *Collector) Close() { c.client.Close() }

// Run makes rounds until ctx ends.
func (c *Collector) Run(ctx context.Context, log *slog.Logger) {
	for {
		removed, err := c.Round(ctx)
		if err != nil && ctx.Err() == nil {
			log.Warn("Unused identities are not removed; trying again", "error", err)
		}
		if removed > 0 {
			log.Info("Unused identities were removed", "count", removed)
		}
		if !wait.Sleep(ctx, min(max(c.after/15, 100*time.Millisecond), time.Minute)) {
			return
		}
	}
}

// Round writes the heartbeat, and removes the numbers that were unused in all rounds of the set
// time. After a failed round or in a new epoch the time begins again, because the nodes may not
// have been able to write.
func (c *Collector) Round(ctx context.Context) (removed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	before := c.unused
	c.unused = nil
	if _, err := c.client.Put(ctx, c.keys.heartbeat(), rand.Text()); err != nil {
		return 0, fmt.Errorf("write the heartbeat to etcd: %w", err)
	}
	got, err := read(ctx, c.client, c.keys.epoch())
	if err != nil {
		return 0, fmt.Errorf("read the epoch from etcd: %w", err)
	}
	epoch := got[0]
	if epoch.text != c.epoch {
		c.epoch, before = epoch.text, nil
	}
	numbers, err := c.withoutUsers(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the identities in etcd: %w", err)
	}
	unused := map[identity.NumericIdentity]time.Time{}
	var rest etcd.LeaseID
	for id, number := range numbers {
		since, seen := before[id]
		if unused[id] = cmp.Or(since, time.Now()); !seen || time.Since(since) < c.after || removed == maxCollected {
			continue
		}
		if rest == 0 {
			granted, err := c.client.Grant(ctx, int64((restFor + time.Minute).Seconds()))
			if err != nil {
				return removed, fmt.Errorf("get a lease from etcd: %w", err)
			}
			rest = granted.ID
		}
		done, err := c.remove(ctx, id, number, epoch, rest)
		if err != nil {
			return removed, fmt.Errorf("remove identity %s from etcd: %w", id, err)
		}
		if delete(unused, id); done {
			removed++
		}
	}
	c.unused = unused
	return removed, nil
}

// withoutUsers returns the keys of the numbers that no node uses.
func (c *Collector) withoutUsers(ctx context.Context) (map[identity.NumericIdentity]value, error) {
	numbers := map[identity.NumericIdentity]value{}
	_, err := each(ctx, c.client, c.keys.numbers(), func(kv *mvccpb.KeyValue) {
		numbers[parseNumber(strings.TrimPrefix(string(kv.Key), c.keys.numbers()))] = value{string(kv.Key), string(kv.Value), kv.ModRevision}
	})
	if err != nil {
		return nil, err
	}
	delete(numbers, 0)
	_, err = each(ctx, c.client, c.keys.uses(), func(kv *mvccpb.KeyValue) {
		text, _, _ := strings.Cut(strings.TrimPrefix(string(kv.Key), c.keys.uses()), "/")
		delete(numbers, parseNumber(text))
	}, etcd.WithKeysOnly())
	return numbers, err
}

// remove removes a number, unless it has got a user since it was read.
func (c *Collector) remove(ctx context.Context, id identity.NumericIdentity, number, epoch value, rest etcd.LeaseID) (done bool, err error) {
	set, _ := labels.ParseKey(number.text) // a damaged number is removed too
	name := store.SetName(set)
	bySet := etcd.OpTxn([]etcd.Cmp{etcd.Compare(etcd.Value(c.keys.labels(name)), "=", digits(id))}, []etcd.Op{etcd.OpDelete(c.keys.labels(name))}, nil)
	answer, err := c.client.Txn(ctx).
		If(epoch.unchanged(), number.unchanged(), etcd.Compare(etcd.CreateRevision(c.keys.users(id)), "=", 0).WithPrefix()).
		Then(etcd.OpDelete(number.key), bySet, etcd.OpPut(c.keys.rest(id), name, etcd.WithLease(rest))).Commit()
	return err == nil && answer.Succeeded, err
}
