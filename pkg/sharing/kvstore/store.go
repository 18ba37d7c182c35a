package kvstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

// maxOps is the most writes in a transaction; etcd refuses more than 128 operations by default.
const maxOps = 100

// Config of a Store. A duration of 0 means the default.
type Config struct {
	Access
	Logger *slog.Logger
	Node   string
	Lease  time.Duration // for which the keys of a node outlive its agent or its connection; 15 minutes
	Check  time.Duration // between two checks of epoch and lease; 5 seconds
	Count  time.Duration // between two counts of the keys; 10 minutes
	List   time.Duration // between two whole lists, on average; 12 hours

	Silence time.Duration // between two tests of the watch, and for the answer to one; 30 seconds
}

// Store is the connection of one node. It implements store.Store.
type Store struct {
	cfg    Config
	keys   keys
	client *etcd.Client

	newWatcher func() etcd.Watcher // for each watch

	granting chan struct{} // holds a token while a lease is being granted
	lease    atomic.Int64  // 0: none
	lost     chan struct{} // tells Run that a lease was not found

	published map[string]string // keys and values of the last Publish that succeeded

	mu     sync.Mutex
	status store.Status
}

// New returns a Store without waiting for etcd. The end of Run closes its connections.
func New(cfg Config) (*Store, error) {
	cfg.Lease, cfg.Check = cmp.Or(cfg.Lease, 15*time.Minute), cmp.Or(cfg.Check, 5*time.Second)
	cfg.Count, cfg.List = cmp.Or(cfg.Count, 10*time.Minute), cmp.Or(cfg.List, 12*time.Hour)
	cfg.Silence = cmp.Or(cfg.Silence, defaultSilence)
	client, err := cfg.connect()
	if err != nil {
		return nil, err
	}
	return &Store{cfg: cfg, keys: cfg.keys(), client: client, granting: make(chan struct{}, 1), lost: make(chan struct{}, 1),
		newWatcher: func() etcd.Watcher { return etcd.NewWatcher(client) },
		status:     store.Status{Name: "etcd", Problem: errors.New("there is no connection yet"), Since: time.Now()}}, nil
}

// Status implements store.Store.
func (s *Store) Status() store.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// withLease calls write with the lease of this node. If etcd does not know the lease, the next
// call gets a new one, and Run reports the loss.
func (s *Store) withLease(ctx context.Context, write func(etcd.LeaseID) error) error {
	select {
	case s.granting <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	lease := s.lease.Load()
	if lease == 0 {
		granted, err := s.client.Grant(ctx, int64(s.cfg.Lease.Seconds()))
		if err != nil {
			<-s.granting
			return fmt.Errorf("get a lease: %w", err)
		}
		lease = int64(granted.ID)
		s.lease.Store(lease)
	}
	<-s.granting
	return s.noteLease(lease, write(etcd.LeaseID(lease)))
}

// noteLease gives a lease up if err says that it is gone. It returns err.
func (s *Store) noteLease(lease int64, err error) error {
	if errors.Is(err, rpctypes.ErrLeaseNotFound) && s.lease.CompareAndSwap(lease, 0) {
		wait.Signal(s.lost)
		s.cfg.Logger.Warn("etcd no longer has the lease of this node")
	}
	return err
}

// value is a key as it was read.
type value struct {
	key, text string
	revision  int64 // 0: the key does not exist
}

func (v value) unchanged() etcd.Cmp { return etcd.Compare(etcd.ModRevision(v.key), "=", v.revision) }

// fits reports whether the key has the text or does not exist.
func (v value) fits(text string) bool { return v.revision == 0 || v.text == text }

// read reads keys at one revision.
func read(ctx context.Context, kv etcd.KV, keys ...string) ([]value, error) {
	out, gets := make([]value, len(keys)), make([]etcd.Op, len(keys))
	for i, key := range keys {
		out[i].key, gets[i] = key, etcd.OpGet(key)
	}
	answer, err := kv.Txn(ctx).Then(gets...).Commit()
	if err != nil {
		return nil, err
	}
	for i, r := range answer.Responses[:min(len(keys), len(answer.Responses))] {
		for _, found := range r.GetResponseRange().GetKvs() {
			out[i].text, out[i].revision = string(found.Value), found.ModRevision
		}
	}
	return out, nil
}

// Claim implements store.Store.
func (s *Store) Claim(ctx context.Context, set labels.LabelArray, prefer identity.NumericIdentity) (id identity.NumericIdentity, err error) {
	err = s.withLease(ctx, func(lease etcd.LeaseID) (err error) {
		for candidate := range store.Candidates(set, prefer) {
			if id, err = s.claim(ctx, lease, set, candidate); id != 0 || err != nil {
				return err
			}
		}
		return store.ErrFull
	})
	return id, err
}

// claim returns the number of the set, which is the candidate if the set has none; 0: the
// candidate is not free. It also restores a key of the pair that somebody has removed.
func (s *Store) claim(ctx context.Context, lease etcd.LeaseID, set labels.LabelArray, candidate identity.NumericIdentity) (identity.NumericIdentity, error) {
	name, text := store.SetName(set), set.Key()
	var wrong int64 // revision of a key of the set that names the number of another set
	for id := candidate; ; {
		got, err := read(ctx, s.client, s.keys.labels(name), s.keys.number(id), s.keys.rest(id))
		if err != nil {
			return 0, err
		}
		bySet, byNumber, rest := got[0], got[1], got[2]
		has := parseNumber(bySet.text)
		if has != 0 && has != id && bySet.revision != wrong {
			id = has
			continue
		}
		if !byNumber.fits(text) || !rest.fits(name) {
			if id == candidate {
				return 0, nil
			}
			id, wrong = candidate, bySet.revision
			continue
		}
		writes := []etcd.Op{etcd.OpPut(s.use(id), "", etcd.WithLease(lease))}
		if has != id || byNumber.revision == 0 {
			writes = append(writes, etcd.OpPut(bySet.key, digits(id)), etcd.OpPut(byNumber.key, text), etcd.OpDelete(rest.key))
		}
		answer, err := s.client.Txn(ctx).If(bySet.unchanged(), byNumber.unchanged(), rest.unchanged()).Then(writes...).Commit()
		if err != nil {
			return 0, err
		}
		if answer.Succeeded {
			return id, nil
		}
	}
}

func (s *Store) use(id identity.NumericIdentity) string {
	return s.keys.users(id) + url.PathEscape(s.cfg.Node)
}

// Release implements store.Store.
func (s *Store) Release(ctx context.Context, id identity.NumericIdentity) error {
	_, err := s.client.Delete(ctx, s.use(id))
	return err
}

// Publish implements store.Store. A usual call is one round trip: a transaction writes the changes
// since the last call, and reads the keys of this node. More follow only if these keys still differ.
func (s *Store) Publish(ctx context.Context, all []store.Endpoint) error {
	want := map[string]string{}
	for _, e := range all {
		text, err := json.Marshal(e)
		if err != nil {
			return err
		}
		want[s.keys.endpoint(e.Key())] = string(text)
	}
	return s.withLease(ctx, func(lease etcd.LeaseID) error {
		first := changes(s.published, want, lease)
		have, err := s.writeAndList(ctx, first[:min(len(first), maxOps)], lease)
		if err != nil {
			return err
		}
		for some := range slices.Chunk(changes(have, want, lease), maxOps) {
			if _, err := s.client.Txn(ctx).Then(some...).Commit(); err != nil {
				return err
			}
		}
		s.published = want
		return nil
	})
}

// changes returns the writes that turn one set of keys and values into another, the removals first.
func changes(have, want map[string]string, lease etcd.LeaseID) (writes []etcd.Op) {
	for key := range have {
		if _, wanted := want[key]; !wanted {
			writes = append(writes, etcd.OpDelete(key))
		}
	}
	for key, text := range want {
		if have[key] != text {
			writes = append(writes, etcd.OpPut(key, text, etcd.WithLease(lease)))
		}
	}
	return writes
}

// writeAndList returns the endpoints of this node as they are after the writes. The value is empty if
// the key must be written again: it has another lease, or readers ignore it as older than the epoch.
func (s *Store) writeAndList(ctx context.Context, writes []etcd.Op, lease etcd.LeaseID) (map[string]string, error) {
	reads := []etcd.Op{etcd.OpGet(s.keys.epoch()), etcd.OpGet(s.keys.ofNode(s.cfg.Node), etcd.WithPrefix())}
	answer, err := s.client.Txn(ctx).Then(slices.Concat(writes, reads)...).Commit()
	if err != nil {
		return nil, err
	}
	if len(answer.Responses) != len(writes)+len(reads) {
		return nil, errors.New("the answer of etcd is incomplete")
	}
	var began int64
	if epoch := answer.Responses[len(writes)].GetResponseRange().GetKvs(); len(epoch) > 0 {
		began = epoch[0].ModRevision
	} else if began, err = s.began(ctx); err != nil {
		return nil, err
	}
	have := map[string]string{}
	for _, kv := range answer.Responses[len(writes)+1].GetResponseRange().GetKvs() {
		if kv.Lease == int64(lease) && kv.ModRevision > began {
			have[string(kv.Key)] = string(kv.Value)
		} else {
			have[string(kv.Key)] = ""
		}
	}
	return have, nil
}

// began returns the revision of the epoch's key, which it writes if there is none.
func (s *Store) began(ctx context.Context) (int64, error) {
	for {
		got, err := read(ctx, s.client, s.keys.epoch())
		if err != nil {
			return 0, err
		}
		if got[0].revision != 0 {
			return got[0].revision, nil
		}
		if _, err := s.client.Txn(ctx).If(got[0].unchanged()).Then(etcd.OpPut(got[0].key, rand.Text())).Commit(); err != nil {
			return 0, err
		}
	}
}
