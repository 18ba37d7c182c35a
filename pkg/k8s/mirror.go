package k8s

import (
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/wait"
)

// How long objects stay in force that are missing in a list.
const (
	holdReplaced = 10 * time.Minute // the store was replaced
	holdVanished = 30 * time.Second // the list is empty, and there were more than manyPolicies
	manyPolicies = 10
)

// Config of a Mirror. The first four fields are required.
type Config struct {
	Client   *Client
	DataDir  string // of the agent
	Warnings *health.Registry
	Logger   *slog.Logger

	Pools    bool // the pod prefixes of Nodes come from their WeirNodes
	Versions bool // kinds of policies with a status have a Version

	EgressGateway bool // CiliumEgressGatewayPolicies are read

	// PodsOf is the node whose Pods are the only ones to watch while the slices have the others. It needs
	// StateDir, Subscribe and Store.FeedPods. Empty: all Pods are watched.
	PodsOf   string
	StateDir string
}

// Mirror holds the objects of an API server. It is safe for concurrent use.
type Mirror struct {
	cfg      Config
	storing  sync.Mutex // keeps the writes of the record in order; taken before mu
	synced   chan struct{}
	listed   chan struct{} // closes when all kinds but the workloads are known
	unstored chan struct{} // the record has changed
	pods     *podScope     // nil without Config.PodsOf

	mu       sync.Mutex // guards what follows, and the reflections
	kinds    []*reflection
	record   record
	away     trouble // of the connection
	inSync   bool
	isListed bool

	sink        objects.Sink  // nil: none; it does not change once the mirror runs
	session     session       // the last one
	nextSession chan struct{} // closes when another one begins

	answerTime time.Duration             // of the last probe
	granted    map[string][]netip.Prefix // to Nodes, from pools
	pooled     map[string][]netip.Prefix // that the agents of these Nodes say they use

	// These spare a Node that joins the decoding of all others.
	parsedGrants map[string]grant
	mergedNodes  map[string]mergedNode
}

// reflection is the mirror's state of one kind.
type reflection struct {
	kind
	*kindRecord
	objects map[string]string // as in source.Kind
	shown   map[string]string // a copy of objects for readers; nil: it must be made anew
	last    string            // resource version of the list, or of the last event that began a rollout
	known   bool              // the kind does not hold back the start any more
	unread  trouble

	unsent   bool // the sink lacks a change of objects
	mustList bool // a watch may not resume
}

// advance notes the version of an event. One of a replaced store says nothing about the new one.
func (r *reflection) advance(version string) {
	if !r.Replaced {
		r.Version = version
	}
}

// trouble is an error that lasts. The zero value means that there is none.
type trouble struct {
	err   error
	since time.Time
}

func (t *trouble) set(err error) {
	if t.err == nil {
		t.since = time.Now()
	}
	if e, ok := errors.AsType[*apierrors.StatusError](err); ok && !isSilent(e) { // its text lacks the status
		own := &statusError{Code: statusOf(e)}
		if !apierrors.IsUnexpectedServerError(e) { // otherwise client-go has made the message up
			own.Message = e.ErrStatus.Message
		}
		err = own
	}
	t.err = err
}

// New reads the record of the last agent, and sends no request.
func New(cfg Config) *Mirror {
	m := &Mirror{cfg: cfg, synced: make(chan struct{}), listed: make(chan struct{}), unstored: make(chan struct{}, 1), nextSession: make(chan struct{})}
	m.parsedGrants, m.mergedNodes = map[string]grant{}, map[string]mergedNode{}
	m.record = load[record](cfg.DataDir, recordFile, cfg.Logger)
	former := m.record.Kinds
	m.record.Kinds = map[string]*kindRecord{}
	all := kinds
	if cfg.Pools {
		all = append(slices.Clone(kinds), weirNodes)
	}
	if cfg.EgressGateway {
		all = append(slices.Clone(all), kindOf(table.EgressGateway))
	}
	for _, k := range all {
		r := &reflection{kind: k, kindRecord: former[k.name], objects: map[string]string{}}
		if r.kindRecord == nil {
			r.kindRecord = &kindRecord{}
		}
		m.kinds, m.record.Kinds[k.name] = append(m.kinds, r), r.kindRecord
	}
	if cfg.PodsOf != "" {
		m.pods = newPodScope(m)
	}
	return m
}

// Restore names an object of which a version is in force. Call it before Run.
func (m *Mirror) Restore(kind, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.kinds {
		if r.name == kind {
			r.objects[key], r.shown = source.Held, nil
		}
	}
}

// Subscribe makes the mirror give all changes to a sink. Kinds then has no pods, Namespaces,
// Services and slices. Call it before Run.
func (m *Mirror) Subscribe(sink objects.Sink) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sink = sink
}

// Synced returns a channel that closes when the mirror is in sync for the first time.
func (m *Mirror) Synced() <-chan struct{} { return m.synced }

// IsAway reports whether no kind can be read.
func (m *Mirror) IsAway() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.away.err != nil
}

// Kinds returns the objects of all kinds at one moment. Namespaces come before pods.
func (m *Mirror) Kinds() (out []source.Kind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.kinds {
		if r.name == weirNodes.name {
			continue
		}
		k := m.show(r)
		if w, wrong := m.warning(r); wrong {
			k.Problem, k.Since = w.Text, w.Since
		} else if !r.known {
			k.Problem = "the agent waits for the first lists of the API server"
		}
		out = append(out, k)
	}
	return out
}

// show returns the objects of a kind for readers.
func (m *Mirror) show(r *reflection) source.Kind {
	if r.shown == nil {
		if r.shown = maps.Clone(r.objects); r.name == "Node" && m.cfg.Pools {
			m.usePoolPrefixes(r.shown)
		}
	}
	return source.Kind{Name: r.name, Stored: r.isPolicy(), Objects: r.shown, Version: m.versionOf(r)}
}

// send gives the sink the changed kinds, as one change. Until a kind is known, the sink keeps what it has.
func (m *Mirror) send() {
	var changed []source.Kind
	for _, r := range m.kinds {
		if r.unsent && r.known && m.sink != nil && (r.isPolicy() || r.name == "Node") {
			changed = append(changed, m.show(r))
		}
		r.unsent = false
	}
	if len(changed) > 0 {
		m.sink.ReplaceTexts(changed)
	}
}

func (m *Mirror) kind(name string) *reflection {
	return m.kinds[slices.IndexFunc(m.kinds, func(r *reflection) bool { return r.name == name })]
}

// versionOf returns the resource version of a kind if readers need it, and else "".
func (m *Mirror) versionOf(r *reflection) string {
	if m.cfg.Versions && r.info().HasStatus {
		return r.last
	}
	return ""
}

// Accept gives up all held objects.
func (m *Mirror) Accept() {
	m.update(func() {
		for _, r := range m.kinds {
			if !r.known { // all its stored objects are held
				continue
			}
			maps.DeleteFunc(r.objects, func(key, text string) bool { return text == source.Held || !r.Missing[key].IsZero() })
			r.Missing = nil
			m.touch(r)
		}
	})
}

// update makes a change under the lock, and then renews the warnings.
func (m *Mirror) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	m.send()
	if !m.isListed && !slices.ContainsFunc(m.kinds, func(r *reflection) bool { return !r.known && !r.isWorkload() }) {
		m.isListed = true
		close(m.listed)
	}
	if !m.inSync && !slices.ContainsFunc(m.kinds, func(r *reflection) bool { return !r.known }) {
		m.inSync = true
		close(m.synced)
	}
	m.warn()
}

// touch announces a change of the objects of a kind.
func (m *Mirror) touch(r *reflection) {
	if r.shown, r.unsent = nil, true; r.name == weirNodes.name {
		m.touch(m.kind("Node"))
	}
	if r.isPolicy() {
		wait.Signal(m.unstored)
	}
}

// older reports whether the resource version a is before b; false if that is not known.
func older(a, b string) bool {
	order, err := resourceversion.CompareResourceVersion(a, b)
	return err == nil && order < 0
}

// storeReplaced notes that the next list of each kind comes from another store.
func (m *Mirror) storeReplaced() {
	m.cfg.Logger.Warn("The store of the API server was replaced or restored from a backup")
	m.record.Version = ""
	for _, r := range m.kinds {
		r.Replaced, r.Version = true, ""
	}
	if m.session.end != nil {
		m.session.end(errReplaced)
	}
}

// take applies the results of lists as one change.
func (m *Mirror) take(lists ...listing) {
	if slices.ContainsFunc(lists, func(l listing) bool { return older(l.version, l.of.Version) }) {
		m.storeReplaced()
	}
	for _, l := range lists {
		if l.err != nil {
			m.fail(l)
			continue
		}
		l.of.replace(l)
		m.touch(l.of)
	}
}

// fail notes why a kind cannot be listed. A forbidden kind of policies holds back the start of a
// node that has never read it, because pods would run without these policies.
func (m *Mirror) fail(l listing) {
	r := l.of
	r.unread.set(l.err)
	neverRead := r.Version == "" && !r.Replaced && len(r.objects) == 0
	if !r.isPolicy() || !refused(l.err) || statusOf(l.err) == http.StatusForbidden && neverRead && !l.noCRD {
		return
	}
	r.known = true
	for key, text := range r.objects {
		if text != source.Held {
			r.objects[key] = source.Held
			m.touch(r)
		}
	}
}

// replace takes a complete list, and holds the policies whose absence is suspicious. It also holds
// the Nodes that a replaced store lacks, because their pods still run.
func (r *reflection) replace(l listing) {
	var hold time.Duration
	switch {
	case r.Replaced && (r.isPolicy() || r.name == "Node"):
		hold = holdReplaced
	case r.isPolicy() && len(l.objects) == 0 && len(r.objects) > manyPolicies:
		hold = holdVanished
	}
	missing := map[string]time.Time{}
	for key, text := range r.objects {
		if _, listed := l.objects[key]; listed {
			continue
		}
		if r.isPolicy() { // pkg/source/ingest has its text
			text = source.Held
		}
		if until, held := r.Missing[key]; held {
			missing[key], l.objects[key] = until, text
		} else if hold > 0 {
			missing[key], l.objects[key] = time.Now().Add(hold), text
		}
	}
	r.last, r.mustList = l.version, false
	r.objects, r.known, *r.kindRecord = l.objects, true, kindRecord{Version: l.version, Missing: missing}
}

// expire deletes the missing objects whose time is over, if their kind is being watched.
func (m *Mirror) expire() {
	for _, r := range m.kinds {
		for key, until := range r.Missing {
			if r.unread.err == nil && time.Now().After(until) {
				delete(r.Missing, key)
				delete(r.objects, key)
				m.touch(r)
			}
		}
	}
}

// apply takes one event of a watch.
func (m *Mirror) apply(r *reflection, event string, meta metadata, text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.advance(meta.ResourceVersion); event == "BOOKMARK" {
		return
	}
	key := meta.key()
	old, existed := r.objects[key]
	_, held := r.Missing[key]
	reported := m.versionOf(r)
	if event != "DELETED" && meta.beginsRollout {
		r.last = meta.ResourceVersion
	}
	if event != "DELETED" && old == text && !held && m.versionOf(r) == reported {
		return
	}
	now := &text
	if r.objects[key] = text; event == "DELETED" {
		now = nil
		delete(r.objects, key)
	}
	if now == nil || old != text || held {
		m.touch(r)
	}
	if held {
		delete(r.Missing, key)
		m.warn()
	}
	changesGrants := m.cfg.Pools && !r.isPolicy() && (r.name != "Node" || !existed || now == nil)
	if m.sink == nil || changesGrants {
		m.send()
		return
	}
	if r.unsent = false; now != nil && m.cfg.Pools && r.name == "Node" {
		now = new(m.withPoolPrefixes(key, text))
	}
	m.sink.UpdateText(r.name, key, now, m.versionOf(r))
}
