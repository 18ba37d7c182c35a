package k8s

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/wait"
)

const (
	// probeEvery is the time between two checks of the store. A watch notices neither a
	// replaced store nor a connection whose packets are dropped.
	probeEvery = 10 * time.Second
	// listAttempts limits how long one failing kind holds back the lists of the others. A
	// server that has just started needs a moment for custom resources.
	listAttempts = 5
	// discoverEvery is the time between two searches for unknown versions of a missing kind.
	discoverEvery = time.Minute
)

var errReplaced = errors.New("its store was replaced")

// Run follows the API server until ctx ends. Failures become warnings, and are retried.
func (m *Mirror) Run(ctx context.Context) {
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { m.storeRecords(ctx) })
	for pause := (backoff{}); ; {
		err := m.session(ctx)
		utilnet.CloseIdleConnectionsFor(m.cfg.Client.http.Transport) // they may be dead
		if ctx.Err() == nil {
			m.update(func() { m.away.set(err) })
		}
		if !pause.wait(ctx) {
			return
		}
	}
}

// session lists all kinds and watches them, until the connection fails or the store is replaced.
func (m *Mirror) session(ctx context.Context) error {
	// The probe comes first because a starting server forbids everything for a moment.
	if err := m.probe(ctx); err != nil && !errors.Is(err, errReplaced) {
		return err
	}
	lists := make([]listing, len(m.kinds))
	g, listCtx := errgroup.WithContext(ctx)
	for i, r := range m.kinds {
		g.Go(func() (err error) {
			lists[i], err = m.firstList(listCtx, r)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	m.update(func() {
		m.away = trouble{}
		m.take(lists...)
	})
	g, ctx = errgroup.WithContext(ctx)
	for _, l := range lists {
		g.Go(func() error { return m.follow(ctx, l) })
	}
	g.Go(func() error {
		for wait.Sleep(ctx, probeEvery) {
			if err := m.probe(ctx); err == nil {
				m.update(m.expire)
			} else if statusOf(err) != http.StatusTooManyRequests && !refused(err) { // these do not stop the watches
				return err
			}
		}
		return ctx.Err()
	})
	return g.Wait()
}

// probe reads the identity of the store. It returns errReplaced if the identity has changed.
func (m *Mirror) probe(ctx context.Context) error {
	var system metadata
	begin := time.Now()
	version, err := m.cfg.Client.list(ctx, "/api/v1/namespaces", metav1.NamespaceSystem, func(object []byte) (err error) {
		system, _, err = metadataOf(object)
		return err
	})
	if err != nil {
		return err
	}
	if system.UID == "" {
		return errors.New("it has no namespace kube-system yet")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if was := m.record; was.UID != "" && was.UID != system.UID || older(version, was.Version) {
		m.storeReplaced()
		err = errReplaced
	}
	m.record.UID, m.record.Version = system.UID, version
	m.answerTime = time.Since(begin)
	return err
}

// listing is the result of listing a kind.
type listing struct {
	of      *reflection
	served  string // version of the kind's API
	version string // resource version
	objects map[string]string
	err     error
	noCRD   bool // the kind is forbidden, but the server does not have it anyway
}

// firstList lists a kind at the start of a session. The error ends the session.
func (m *Mirror) firstList(ctx context.Context, r *reflection) (listing, error) {
	var pause backoff
	for attempt := 1; ; attempt++ {
		l := m.list(ctx, r, true)
		if disconnected(l.err) {
			return l, l.err
		}
		if l.err == nil || refused(l.err) || attempt == listAttempts || !pause.wait(ctx) {
			return l, nil
		}
	}
}

// list reads all objects of a kind. With discover it also tries versions that Weir does not
// know, so that such policies are refused by name instead of being overlooked.
func (m *Mirror) list(ctx context.Context, r *reflection, discover bool) (l listing) {
	found := func(served string) bool {
		l = listing{of: r, served: served, objects: map[string]string{}}
		l.version, l.err = m.cfg.Client.list(ctx, r.path(served), "", func(object []byte) error {
			meta, text, err := r.read(served, object)
			l.objects[meta.key()] = text
			return err
		})
		return statusOf(l.err) != http.StatusNotFound
	}
	if slices.ContainsFunc(r.versions, found) || !discover {
		select {
		case <-m.synced: // only the start needs to know
		default:
			l.noCRD = r.isPolicy() && statusOf(l.err) == http.StatusForbidden && m.lacks(ctx, r)
		}
		return l
	}
	var group metav1.APIGroup
	// After a failure the kind counts as missing until the next search.
	_ = m.cfg.Client.get(ctx, oneTimeout, "/apis/"+r.group, nil, func(d *json.Decoder) error { return d.Decode(&group) })
	for _, v := range group.Versions {
		if !slices.Contains(r.versions, v.Version) && found(v.Version) {
			break
		}
	}
	return l
}

// lacks reports whether discovery, which needs no rights, shows that the server does not have a kind.
func (m *Mirror) lacks(ctx context.Context, r *reflection) bool {
	return !slices.ContainsFunc(r.versions, func(version string) bool {
		var list metav1.APIResourceList
		if err := m.cfg.Client.get(ctx, oneTimeout, "/apis/"+r.group+"/"+version, nil, func(d *json.Decoder) error { return d.Decode(&list) }); err != nil {
			return statusOf(err) != http.StatusNotFound
		}
		return slices.ContainsFunc(list.APIResources, func(a metav1.APIResource) bool { return a.Name == r.resource })
	})
}

// follow watches a kind after its list, and lists it again if the watch cannot go on.
func (m *Mirror) follow(ctx context.Context, l listing) (err error) {
	var pause backoff
	for r, searched := l.of, time.Now(); err == nil; {
		if l.err == nil {
			if err := m.watch(ctx, l); disconnected(err) {
				return err
			} else if statusOf(err) != http.StatusGone { // an expired resource version is normal
				m.update(func() { r.unread.set(err) })
			}
		}
		if !pause.wait(ctx) {
			return ctx.Err()
		}
		discover := time.Since(searched) > discoverEvery
		if discover {
			searched = time.Now()
		}
		if l = m.list(ctx, r, discover); disconnected(l.err) {
			return l.err
		}
		m.update(func() {
			if m.take(l) {
				err = errReplaced
			}
		})
	}
	return err
}

// watch applies the changes after a list, until there is an error.
func (m *Mirror) watch(ctx context.Context, l listing) error {
	r, after := l.of, l.version
	opened := func() { m.update(func() { r.unread = trouble{} }) }
	for pause := (backoff{}); ; pause.wait(ctx) {
		err := m.cfg.Client.watch(ctx, r.path(l.served), after, opened, func(event string, object []byte) error {
			if observe := m.cfg.Client.OnEvent; observe != nil {
				observe(r.name, event)
			}
			meta, text, err := r.read(l.served, object)
			if err == nil {
				after = meta.ResourceVersion
				m.apply(r, event, meta, text)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
}
