package kvstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	etcd "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	page       = 2000 // keys in one answer of a list
	retryAfter = 200 * time.Millisecond
)

var errDisconnected = errors.New("the connection has ended")

// follower reports the keys below state/ to a mirror. One goroutine uses it.
type follower struct {
	*Store
	mirror store.Mirror

	epoch    string          // empty: not read yet
	began    int64           // the revision of the epoch's key
	doubted  bool            // the mirror was told of a replaced store, and waits for a list
	newest   int64           // the greatest revision that etcd has named in this epoch
	revision int64           // up to which the mirror knows the changes; 0: it needs a list
	count    int64           // of the keys at that revision
	damaged  map[string]bool // keys
	counted  *count          // waits for the watch to reach it
	countAt  time.Time       // of the next count
	listAt   time.Time       // of the next list
}

// count is the number of keys at a revision.
type count struct{ keys, revision int64 }

// Run implements store.Store.
func (s *Store) Run(ctx context.Context, m store.Mirror) {
	defer s.client.Close()
	f := &follower{Store: s, mirror: m}
	for {
		err := f.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			f.setStatus(err)
		}
		if !wait.Sleep(ctx, retryAfter+mathrand.N(retryAfter)) {
			return
		}
	}
}

func (f *follower) setStatus(problem error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if problem != nil && f.status.Problem == nil {
		f.cfg.Logger.Warn("etcd does not answer", "error", problem)
		f.status.Since = time.Now()
	}
	f.status.Problem, f.status.Damaged = problem, len(f.damaged)
}

// follow watches until the connection fails, or, with a nil error, until a new list is needed.
func (f *follower) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(etcd.WithRequireLeader(ctx))
	defer cancel(nil)
	if err := f.check(ctx); err != nil {
		return err
	}
	if len(f.lost) > 0 && !f.doubted { // the leases of all nodes may have ended, and the watch would report that as the end of all pods
		<-f.lost
		f.doubt()
	}
	if f.revision == 0 {
		if err := f.list(ctx); err != nil {
			return fmt.Errorf("list the keys: %w", err)
		}
	}
	go func() { // the client would resume the watch by itself, perhaps on another store
		f.client.ActiveConnection().WaitForStateChange(ctx, connectivity.Ready)
		cancel(errDisconnected)
	}()
	changes := guardedWatch(ctx, cancel, f.newWatcher(), f.keys.state(), f.revision+1, f.cfg.Silence)
	tick := time.NewTicker(f.cfg.Check)
	defer tick.Stop()
	for f.revision != 0 {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		f.setStatus(nil)
		select {
		case <-ctx.Done():
		case <-f.lost:
			f.mirror.Lost(false)
		case <-tick.C:
			if err := f.check(ctx); err != nil {
				return err
			}
			if len(changes) == 0 {
				f.compare(ctx)
			}
		case answer, open := <-changes:
			switch {
			case answer.CompactRevision != 0:
				f.revision = 0
			case !open:
				return cmp.Or(context.Cause(ctx), errDisconnected)
			case answer.Err() != nil:
				return fmt.Errorf("watch the keys: %w", answer.Err())
			default:
				f.apply(answer.Events)
			}
		}
	}
	return nil
}

// doubt asks for a list whose gaps stay in force for a while.
func (f *follower) doubt() {
	f.revision, f.doubted = 0, true
	f.mirror.Lost(true)
}

// check finds out whether etcd is still the same store, and renews the lease.
func (f *follower) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		answer, err := f.client.Get(ctx, f.keys.epoch())
		if err != nil {
			return fmt.Errorf("read from %s: %w", strings.Join(f.cfg.Endpoints, ", "), err)
		}
		epoch := value{key: f.keys.epoch()}
		for _, kv := range answer.Kvs {
			epoch.text, epoch.revision = string(kv.Value), kv.ModRevision
		}
		if now := answer.Header.GetRevision(); epoch.text != "" && (epoch.text != f.epoch || now >= f.newest) {
			if epoch.text != f.epoch && f.epoch != "" {
				f.cfg.Logger.Warn("etcd has lost its data, or was restored from a snapshot")
				f.doubt()
			}
			if epoch.text != f.epoch {
				f.epoch, f.began, f.revision = epoch.text, epoch.revision, 0
			}
			f.newest = now
			break
		}
		// The new epoch also tells the nodes that come when the revision has caught up.
		if _, err := f.client.Txn(ctx).If(epoch.unchanged()).Then(etcd.OpPut(epoch.key, rand.Text())).Commit(); err != nil {
			return fmt.Errorf("write %s: %w", epoch.key, err)
		}
	}
	if lease := f.lease.Load(); lease != 0 {
		if _, err := f.client.KeepAliveOnce(ctx, etcd.LeaseID(lease)); f.noteLease(lease, err) != nil && f.lease.Load() == lease {
			return fmt.Errorf("renew the lease: %w", err)
		}
	}
	return nil
}

// each visits the keys with a prefix, as they are at the returned revision.
func each(ctx context.Context, kv etcd.KV, prefix string, visit func(*mvccpb.KeyValue), options ...etcd.OpOption) (revision int64, err error) {
	for from := prefix; ; {
		ctx, cancel := context.WithTimeout(ctx, 4*callTimeout)
		answer, err := kv.Get(ctx, from, append(options, etcd.WithRange(etcd.GetPrefixRangeEnd(prefix)), etcd.WithLimit(page), etcd.WithRev(revision))...)
		cancel()
		if err != nil {
			return 0, err
		}
		if revision == 0 {
			revision = answer.Header.GetRevision()
		}
		for _, kv := range answer.Kvs {
			visit(kv)
			from = string(kv.Key) + "\x00"
		}
		if !answer.More || len(answer.Kvs) == 0 {
			return revision, nil
		}
	}
}

// list reports the whole content.
func (f *follower) list(ctx context.Context) error {
	all, epoch := store.Change{Identities: identity.IdentityMap{}}, ""
	f.count, f.damaged, f.counted = 0, map[string]bool{}, nil
	revision, err := each(ctx, f.client, f.keys.state(), func(kv *mvccpb.KeyValue) {
		if f.count++; string(kv.Key) == f.keys.epoch() {
			epoch = string(kv.Value)
		}
		f.decode(kv, &all)
	})
	if err != nil {
		return err
	}
	if epoch != f.epoch {
		return errors.New("the store was replaced meanwhile")
	}
	f.revision, f.newest, f.doubted = revision, max(f.newest, revision), false
	f.countAt, f.listAt = time.Now().Add(f.cfg.Count), time.Now().Add(f.cfg.List/2+mathrand.N(f.cfg.List))
	f.mirror.Replace(all.Identities, all.Endpoints)
	return nil
}

// decode adds a key to a change. A value that cannot be read changes nothing. Keys of other
// kinds are skipped, because a newer version may write them.
func (f *follower) decode(kv *mvccpb.KeyValue, c *store.Change) {
	key := string(kv.Key)
	delete(f.damaged, key)
	if text, is := strings.CutPrefix(key, f.keys.numbers()); is {
		set, err := labels.ParseKey(string(kv.Value))
		if id := parseNumber(text); id != 0 && err == nil && len(set) > 0 {
			c.Identities[id] = set
			return
		}
	} else if strings.HasPrefix(key, f.keys.endpoints()) {
		if kv.ModRevision < f.began { // from a snapshot: its address may have another pod by now
			return
		}
		var e store.Endpoint
		if k, ok := f.keys.parseEndpoint(key); ok && json.Unmarshal(kv.Value, &e) == nil && e.Key() == k {
			c.Endpoints = append(c.Endpoints, e)
			return
		}
	} else {
		return
	}
	f.damaged[key] = true
	f.cfg.Logger.Warn("A key of etcd cannot be read and is ignored", "key", key)
}

// apply reports events. After a change of the epoch it reports nothing and asks for a list:
// the removal of all keys is a loss, not the end of all pods.
func (f *follower) apply(events []*etcd.Event) {
	last := map[string]*etcd.Event{}
	for _, e := range events {
		if string(e.Kv.Key) == f.keys.epoch() || f.counted != nil && e.Kv.ModRevision > f.counted.revision && !f.countIsRight() {
			f.revision = 0
			return
		}
		if e.IsCreate() {
			f.count++
		} else if e.Type == etcd.EventTypeDelete {
			f.count--
		}
		last[string(e.Kv.Key)], f.revision, f.newest = e, e.Kv.ModRevision, max(f.newest, e.Kv.ModRevision)
	}
	c := store.Change{Identities: identity.IdentityMap{}}
	for _, e := range slices.DeleteFunc(events, func(e *etcd.Event) bool { return last[string(e.Kv.Key)] != e }) {
		key := string(e.Kv.Key)
		if e.Type != etcd.EventTypeDelete {
			f.decode(e.Kv, &c)
			continue
		}
		delete(f.damaged, key)
		if k, ok := f.keys.parseEndpoint(key); ok {
			c.GoneEndpoints = append(c.GoneEndpoints, k)
		} else if id := parseNumber(strings.TrimPrefix(key, f.keys.numbers())); id != 0 {
			c.GoneIdentities = append(c.GoneIdentities, id)
		}
	}
	f.mirror.Apply(c)
}

// compare counts the keys when it is time, and asks for a list if the count of the last call
// was wrong. The watch has had the time between two calls to catch up.
func (f *follower) compare(ctx context.Context) {
	if f.revision == 0 || f.counted != nil && !f.countIsRight() || time.Now().After(f.listAt) {
		f.revision = 0
		return
	}
	if time.Now().Before(f.countAt) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if answer, err := f.client.Get(ctx, f.keys.state(), etcd.WithPrefix(), etcd.WithCountOnly()); err == nil { // check reports failures
		f.counted, f.countAt = &count{answer.Count, answer.Header.GetRevision()}, time.Now().Add(f.cfg.Count)
	}
}

// countIsRight uses up the last count of etcd.
func (f *follower) countIsRight() bool {
	theirs := f.counted.keys
	if f.counted = nil; theirs == f.count {
		return true
	}
	f.cfg.Logger.Warn("The watch of etcd has missed a change, so all keys are read again", "keys", theirs, "known", f.count)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status.Mended++
	return false
}
