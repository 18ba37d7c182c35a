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
	"k8s.io/klog/v2"

	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// probeEvery is the time between two checks of the store. A watch notices neither a
	// replaced store nor a connection whose packets are dropped.
	probeEvery = 20 * time.Second
	// listAttempts limits how long one failing kind holds back the lists of the others. A
	// server that has just started needs a moment for custom resources.
	listAttempts = 5
	// discoverEvery is the longest time between two searches for the missing kinds.
	discoverEvery = time.Minute
	// resumeWithin is the longest outage after which watches resume. In a longer one, a store could
	// be restored and pass its former resource version unnoticed.
	resumeWithin = 2 * time.Minute
)

var errReplaced = errors.New("its store was replaced")

// Run follows the API server until ctx ends. Failures become warnings, and are retried.
func (m *Mirror) Run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.Logger{}) // client-go would log what the warnings say
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { m.storeRecords(ctx) })
	m.update(func() {}) // warns of what the record of the last agent holds
	for _, r := range m.kinds {
		if r.name == table.Pod && m.pods != nil {
			workers.Go(func() { m.followPods(ctx, r) })
		} else if r.isWorkload() {
			workers.Go(func() { m.followWorkloads(ctx, r, false) })
		}
	}
	for pause := (backoff{}); ; {
		err := m.runSession(ctx)
		utilnet.CloseIdleConnectionsFor(m.cfg.Client.http.Transport) // they may be dead
		if ctx.Err() == nil {
			m.update(func() { m.away.set(err) })
		}
		if !pause.waitAfter(ctx, err) {
			return
		}
	}
}

// session is a time in which the server answers and keeps its store. All watches end with it.
type session struct {
	ctx context.Context
	end context.CancelCauseFunc
}

// awaitSession returns a session that has not ended.
func (m *Mirror) awaitSession(ctx context.Context) (session, error) {
	for {
		m.mu.Lock()
		s, next := m.session, m.nextSession
		m.mu.Unlock()
		if s.ctx != nil && s.ctx.Err() == nil {
			return s, nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return session{}, ctx.Err()
		}
	}
}

// runSession runs a session until the connection fails or the store is replaced.
func (m *Mirror) runSession(ctx context.Context) error {
	// The probe comes first because a starting server forbids everything for a moment.
	if err := m.probe(ctx); err != nil && !errors.Is(err, errReplaced) {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	m.update(func() {
		for _, r := range m.kinds {
			r.mustList = r.mustList || m.away.err != nil && time.Since(m.away.since) > resumeWithin
		}
		close(m.nextSession)
		m.session, m.nextSession = session{ctx, end}, make(chan struct{})
	})
	end(m.followJointly(ctx))
	return context.Cause(ctx)
}

// followJointly lists all kinds but the workloads as one change, and watches them.
func (m *Mirror) followJointly(ctx context.Context) error {
	joint := slices.DeleteFunc(slices.Clone(m.kinds), (*reflection).isWorkload)
	lists := make([]listing, len(joint))
	g, listCtx := errgroup.WithContext(ctx)
	for i, r := range joint {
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
	missing := make(chan *reflection, len(lists))
	follow := func(l listing) { g.Go(func() error { return m.follow(ctx, l, missing) }) }
	for _, l := range lists {
		follow(l)
	}
	g.Go(func() error { return m.search(ctx, missing, follow) })
	g.Go(func() error {
		for wait.Sleep(ctx, probeEvery) {
			if err := m.probe(ctx); err == nil {
				m.update(m.expire)
			} else if !isThrottled(statusOf(err)) && !refused(err) { // these do not stop the watches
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
		l := m.list(ctx, r, r.versions)
		if NotFound(l.err) {
			l = m.list(ctx, r, slices.DeleteFunc(r.served(m.discover(ctx, r.group)), func(v string) bool { return slices.Contains(r.versions, v) }))
		}
		if disconnected(l.err) {
			return l, l.err
		}
		if l.err == nil || refused(l.err) || attempt == listAttempts || !pause.waitAfter(ctx, l.err) {
			return l, nil
		}
	}
}

// list reads all objects of a kind, in the first of the versions that the server has.
func (m *Mirror) list(ctx context.Context, r *reflection, versions []string) listing {
	l := listing{of: r, err: &statusError{Code: http.StatusNotFound}}
	for i := 0; i < len(versions) && NotFound(l.err); i++ {
		l.served, l.objects = versions[i], map[string]string{}
		l.version, l.err = m.cfg.Client.list(ctx, r.path(l.served), "", func(object []byte) error {
			meta, text, err := r.read(l.served, object)
			l.objects[meta.key()] = text
			return err
		})
	}
	select {
	case <-m.synced: // only the start needs to know
	default:
		l.noCRD = r.isPolicy() && statusOf(l.err) == http.StatusForbidden && m.lacks(ctx, r)
	}
	return l
}

// discover returns an API group. It has no versions if the server lacks it, and is nil if that is not known.
func (m *Mirror) discover(ctx context.Context, name string) *metav1.APIGroup {
	var group metav1.APIGroup
	if err := m.cfg.Client.get(ctx, oneTimeout, "/apis/"+name, nil, func(d *json.Decoder) error { return d.Decode(&group) }); err != nil && !NotFound(err) {
		return nil
	}
	return &group
}

// served returns the versions in which the server may have the kind. Those that Weir does not know
// come last; their policies are refused by name instead of being overlooked.
func (k kind) served(group *metav1.APIGroup) []string {
	out := slices.Clone(k.versions)
	if group == nil {
		return out
	}
	out = slices.DeleteFunc(out, func(known string) bool {
		return !slices.ContainsFunc(group.Versions, func(v metav1.GroupVersionForDiscovery) bool { return v.Version == known })
	})
	for _, v := range group.Versions {
		if !slices.Contains(out, v.Version) {
			out = append(out, v.Version)
		}
	}
	return out
}

// search looks for the kinds that have no CRD, with one request for each group. The pause is a
// quarter of the time for which they have been missing, because CRDs often come just after the agent.
func (m *Mirror) search(ctx context.Context, missing <-chan *reflection, found func(listing)) error {
	var sought []*reflection
	var since time.Time
	for {
		var due <-chan time.Time
		if len(sought) > 0 {
			due = time.After(min(max(time.Since(since)/4, time.Second), discoverEvery))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-missing:
			sought, since = append(sought, r), time.Now()
			continue
		case <-due:
		}
		groups := map[string]*metav1.APIGroup{}
		sought = slices.DeleteFunc(sought, func(r *reflection) bool {
			if _, asked := groups[r.group]; !asked {
				groups[r.group] = m.discover(ctx, r.group)
			}
			l := m.list(ctx, r, r.served(groups[r.group]))
			if NotFound(l.err) || disconnected(l.err) { // the probe notices the latter
				return false
			}
			m.update(func() { m.take(l) })
			found(l)
			return true
		})
	}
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

// follow watches a kind after its list, and lists it again if the watch cannot go on. It hands a
// kind without a CRD over to search.
func (m *Mirror) follow(ctx context.Context, l listing, missing chan<- *reflection) error {
	r := l.of
	for pause := (backoff{}); !NotFound(l.err); {
		if l.err == nil {
			if l.err = m.watch(ctx, l); disconnected(l.err) {
				return l.err
			} else if statusOf(l.err) != http.StatusGone { // an expired resource version is normal
				m.update(func() { r.unread.set(l.err) })
			}
		}
		if !pause.waitAfter(ctx, l.err) {
			return ctx.Err()
		}
		versions := r.versions
		if l.served != "" && !slices.Contains(versions, l.served) {
			versions = append(slices.Clone(versions), l.served)
		}
		if l = m.list(ctx, r, versions); disconnected(l.err) {
			return l.err
		}
		m.update(func() { m.take(l) })
	}
	missing <- r
	return nil
}

// watch applies the changes after a list, until there is an error.
func (m *Mirror) watch(ctx context.Context, l listing) error {
	r, after := l.of, l.version
	opened := func() { m.watchOpened(r) }
	works := sync.OnceFunc(func() { m.watchWorks(r) })
	var err error
	for pause := (backoff{}); ; pause.waitToResume(ctx, err) {
		err = m.cfg.Client.watch(ctx, r.path(l.served), after, opened, func(event string, object []byte) error {
			if observe := m.cfg.Client.OnEvent; observe != nil {
				observe(r.name, event)
			}
			meta, text, err := r.read(l.served, object)
			if err == nil {
				works()
				after = meta.ResourceVersion
				m.apply(r, event, meta, text)
			}
			return err
		})
		if isThrottled(statusOf(err)) {
			m.update(func() { r.unread.set(err) })
		} else if err != nil {
			return err
		} else {
			works()
		}
	}
}
