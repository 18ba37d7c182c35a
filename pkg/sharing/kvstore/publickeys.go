package kvstore

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"strings"
	"time"

	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	keyCheckEvery = 5 * time.Second  // a watch notices neither an outage nor a replaced store
	keyListEvery  = 10 * time.Minute // in case a restored store has passed that check
)

// KeyExchange returns etcd as the store of public keys, without waiting for it. The end of its
// Watch closes the connections.
func (a Access) KeyExchange(node string) (encryption.Exchange, error) {
	client, err := a.connect()
	if err != nil {
		return nil, err
	}
	prefix := string(a.keys()) + "encryption/"
	return keyExchange{client, prefix, prefix + url.PathEscape(node)}, nil
}

type keyExchange struct {
	client      *etcd.Client
	prefix, own string
}

func (keyExchange) String() string { return "etcd" }

// Publish uses no lease, because a node's sessions outlive its agent.
func (e keyExchange) Publish(ctx context.Context, record string) error {
	_, err := e.client.Put(ctx, e.own, record)
	return err
}

func (e keyExchange) Watch(ctx context.Context, report func(map[string]string, error)) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, time.Second/4) {
		if err := e.follow(ctx, report); errors.Is(err, context.DeadlineExceeded) {
			report(nil, errors.New("it does not answer"))
		} else if err != nil && ctx.Err() == nil {
			report(nil, err)
		}
	}
	_ = e.client.Close() // it only says that its context has ended
}

func (e keyExchange) get(ctx context.Context, key string, options ...etcd.OpOption) (*etcd.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return e.client.Get(ctx, key, options...)
}

// follow lists the records and watches them. It returns nil when they must be listed again.
func (e keyExchange) follow(ctx context.Context, report func(map[string]string, error)) error {
	list, err := e.get(ctx, e.prefix, etcd.WithPrefix())
	if err != nil {
		return err
	}

	records := map[string]string{}
	revision := list.Header.Revision
	var ownRevision int64
	update := func(key, text string, at int64, deleted bool) {
		node, _ := url.PathUnescape(strings.TrimPrefix(key, e.prefix)) // no node has an empty name
		records[node] = text
		revision = max(revision, at)
		if deleted {
			delete(records, node)
			at = 0
		}
		if key == e.own {
			ownRevision = at
		}
	}
	for _, kv := range list.Kvs {
		update(string(kv.Key), string(kv.Value), kv.ModRevision, false)
	}
	report(maps.Clone(records), nil)

	ctx, cancel := context.WithTimeout(ctx, keyListEvery)
	defer cancel()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	silence := func() error {
		if errors.Is(context.Cause(ctx), errSilent) {
			return errSilent
		}
		return nil
	}
	changes := make(chan etcd.WatchChan, 1) // opening a watch blocks while etcd is away
	go func(from int64) {
		changes <- guardedWatch(ctx, end, etcd.NewWatcher(e.client), e.prefix, from, defaultSilence)
	}(revision + 1)

	var watch etcd.WatchChan
	for check := time.Tick(keyCheckEvery); ; {
		select {
		case watch = <-changes:
		case batch, open := <-watch:
			if !open || batch.Err() != nil {
				return silence()
			}
			for _, event := range batch.Events {
				update(string(event.Kv.Key), string(event.Kv.Value), event.Kv.ModRevision, event.Type == etcd.EventTypeDelete)
			}
			report(maps.Clone(records), nil)
		case <-check:
			own, err := e.get(ctx, e.own)
			if ctx.Err() != nil {
				return silence()
			} else if err != nil {
				return err
			}

			var at int64
			if len(own.Kvs) > 0 {
				at = own.Kvs[0].ModRevision
			}
			if at != ownRevision || own.Header.Revision < revision {
				return nil
			}
		}
	}
}
