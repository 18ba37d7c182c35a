package importer

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	roundSize      = 64 // slices; the lock is held while they are compared
	parallelWrites = 8

	// versionAnnotation of a copy has the resource version of its original at the last write.
	versionAnnotation = "weir.net/peer-version"

	// The keys of work that is not for one slice. No slice can have such a name.
	allNodes, allClaims = "/nodes", "/claims"
)

// theirs has the objects of a peer.
type theirs struct {
	nodes    table[node]
	agents   table[agent]
	sets     table[labelSet]
	slices   table[v1alpha1.SliceSpec]
	markers  table[*v1alpha1.WeirEndpointSlice]
	services table[*corev1.Service]
	backends table[*discoveryv1.EndpointSlice]
}

// peer imports one cluster. The lock of the importer guards all fields that change.
type peer struct {
	*importer
	name string
	wake chan struct{}
	stop func() // ends the goroutines, and waits for them

	object *meshapi.WeirPeer
	theirs theirs
	contact

	namesake bool // this cluster has the same name
	expired  bool

	ranges   ranges
	prefixes map[string][]netip.Prefix // of the accepted nodes, by their names in the peer
	revision uint64                    // of the view

	// The keys are the names of slices' copies, allNodes and allClaims.
	dirtyNodes bool
	dirty      map[string]bool
	waiting    map[string]bool // for an identity, here or in the peer
	failed     map[string]failure
	refused    map[string][]meshapi.Refusal

	unclaimed map[string]error // by the names of label sets; cleared before each retry
	imported  bool             // the copies have been complete
}

type failure struct {
	err   error
	since time.Time
}

// after returns the state after another attempt.
func (f failure) after(err error) failure {
	if f.err == nil {
		f.since = time.Now()
	}
	return failure{err, f.since}
}

// write is a request to the own API server.
type write struct {
	key  string
	send func(context.Context) error
}

func newPeer(m *importer, object *meshapi.WeirPeer) *peer {
	p := &peer{
		importer: m, name: object.Name, object: object, wake: make(chan struct{}, 1),
		contact:    contact{since: time.Now()},
		expired:    object.Status.State == meshapi.Expired && object.Spec.ExpireAfter != nil,
		dirtyNodes: true,
		dirty:      map[string]bool{},
		waiting:    map[string]bool{},
		failed:     map[string]failure{},
		refused:    map[string][]meshapi.Refusal{},
		unclaimed:  map[string]error{},
	}

	grace := m.cfg.grace
	revise := func() { p.revision++ }
	p.theirs = theirs{
		nodes: table[node]{kind: "Node", peer: p.name, grace: grace, parse: parseNode, reset: p.markAll,
			changed: func(string, node) {
				p.markNodes()
				p.markSlice(p.markerName())
			}},
		agents: table[agent]{kind: "WeirNode", peer: p.name, grace: grace, parse: parseAgent, reset: p.markAll,
			changed: func(string, agent) { p.markNodes() }},
		sets: table[labelSet]{kind: "WeirIdentity", parse: func(text []byte) (labelSet, error) { return parseLabelSet(p.name, text) }, reset: p.markAll,
			changed: func(string, labelSet) { p.markWaiting() }},
		slices: table[v1alpha1.SliceSpec]{kind: "WeirEndpointSlice", peer: p.name, grace: grace, parse: parseSlice, reset: p.markAll,
			changed: func(key string, _ v1alpha1.SliceSpec) { p.markSlice(key) }},
		markers: table[*v1alpha1.WeirEndpointSlice]{kind: "WeirEndpointSlice", parse: parseWhole[v1alpha1.WeirEndpointSlice], reset: func() {},
			changed: func(string, *v1alpha1.WeirEndpointSlice) {}},
		services: table[*corev1.Service]{kind: "Service", parse: parseWhole[corev1.Service], reset: revise,
			changed: func(string, *corev1.Service) { revise() }},
		backends: table[*discoveryv1.EndpointSlice]{kind: "EndpointSlice", parse: parseWhole[discoveryv1.EndpointSlice], reset: revise,
			changed: func(string, *discoveryv1.EndpointSlice) { revise() }},
	}
	p.ranges = m.rangesOf(object)
	p.checkName()
	p.markAll()
	return p
}

func (p *peer) start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() { p.read(ctx) })
	group.Go(func() { p.work(ctx) })
	group.Go(func() { p.report(ctx) })
	p.stop = func() {
		cancel()
		group.Wait()
	}
}

// listed reports whether the peer's nodes and pods are known.
func (p *peer) listed() bool {
	t := &p.theirs
	return t.nodes.listed && t.agents.listed && t.sets.listed && t.slices.listed
}

func (p *peer) markNodes() {
	p.dirtyNodes = true
	wait.Signal(p.wake)
}

func (p *peer) markSlice(name string) {
	p.dirty[name] = true
	wait.Signal(p.wake)
}

func (p *peer) markWaiting() {
	maps.Copy(p.dirty, p.waiting)
	clear(p.waiting)
	wait.Signal(p.wake)
}

func (p *peer) markAllSlices() {
	p.markSlice(p.markerName())
	for name := range p.theirs.slices.rows {
		p.dirty[name] = true
	}
	for name := range p.refused {
		if name != allNodes {
			p.dirty[name] = true
		}
	}
	for name, r := range p.sliceCopies.rows {
		if r.problem == "" && r.value.Labels[meshapi.PeerLabel] == p.name {
			p.dirty[name] = true
		}
	}
}

func (p *peer) markAll() {
	p.markNodes()
	p.markAllSlices()
}

// checkName looks for local pods whose cluster has the peer's name. The peer's would be taken for them.
func (p *peer) checkName() {
	namesake := slices.ContainsFunc(p.numbers.values(), func(n number) bool { return n.peer == "" && n.cluster == p.name })
	if namesake != p.namesake {
		p.namesake = namesake
		p.markAll()
	}
}

// work writes the copies until ctx ends.
func (p *peer) work(ctx context.Context) {
	ticks := time.NewTicker(p.cfg.tick)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
			p.passTime(time.Now())
		case <-p.wake:
		}

		if writes := p.plan(); !p.send(ctx, writes) {
			wait.Sleep(ctx, p.cfg.tick) // the server is away, or refuses everything
		}
	}
}

// passTime ends the grace and the life of copies, and repeats the failed writes.
func (p *peer) passTime(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.theirs.nodes.endGrace(now)
	p.theirs.agents.endGrace(now)
	p.theirs.slices.endGrace(now)

	// Only a contact or a change of the spec brings expired pods back, not a new leader.
	limit := p.object.Spec.ExpireAfter
	expired := limit != nil && (now.Sub(p.since) > limit.Duration || (p.expired && !p.reached))
	if expired != p.expired {
		p.expired = expired
		p.markAllSlices()
	}

	for key := range p.failed {
		switch {
		case key == allNodes:
			p.markNodes()
		case key != allClaims:
			p.markSlice(key)
		case len(p.unclaimed) == 0:
			delete(p.failed, key)
		default:
			clear(p.unclaimed)
			p.markWaiting()
		}
	}
}

func (p *peer) plan() (writes []write) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dirtyNodes {
		p.dirtyNodes = false
		writes = p.planNodes()
		if len(writes) == 0 {
			delete(p.failed, allNodes)
		}
	}

	writes = append(writes, p.planSlices()...)
	if len(p.dirty) > 0 {
		wait.Signal(p.wake)
	} else if len(writes) == 0 {
		p.imported = p.imported || p.listed()
	}
	return writes
}

// send reports false if many writes have all failed, and not because of a race. The tables learn
// of a write only by its event, so a comparison before that event loses a race.
func (p *peer) send(ctx context.Context, writes []write) (ok bool) {
	errs := make([]error, len(writes))
	var g errgroup.Group
	g.SetLimit(parallelWrites)
	for i, w := range writes {
		g.Go(func() error {
			errs[i] = w.send(ctx)
			return nil
		})
	}
	_ = g.Wait() // errs has the results

	p.mu.Lock()
	defer p.mu.Unlock()
	for i, w := range writes {
		if errs[i] != nil {
			p.failed[w.key] = p.failed[w.key].after(errs[i])
		} else if w.key != allNodes && w.key != allClaims { // these keys have several writes
			delete(p.failed, w.key)
		}
	}
	return len(writes) < parallelWrites || slices.ContainsFunc(errs, func(err error) bool { return k8s.IgnoreRace(err) == nil })
}

// copyMeta returns the metadata of a copy. version may be empty.
func (p *peer) copyMeta(name, version string) metav1.ObjectMeta {
	meta := p.object.CopyMeta(name)
	if version != "" {
		meta.Annotations = map[string]string{versionAnnotation: version}
	}
	return meta
}

// sameMarks reports whether a copy needs no write for its metadata. A newer version of the original
// needs none, but an older one does, or each list would begin another grace.
func sameMarks(have, want metav1.Object) bool {
	a, b := have.GetAnnotations()[versionAnnotation], want.GetAnnotations()[versionAnnotation]
	return ownerOf(have) == ownerOf(want) &&
		have.GetLabels()[meshapi.WitnessLabel] == want.GetLabels()[meshapi.WitnessLabel] &&
		have.GetAnnotations()[refusedAnnotation] == want.GetAnnotations()[refusedAnnotation] &&
		(a == "") == (b == "") && !older(b, a)
}

// put returns the request that creates or replaces a copy. have may be nil.
func put[T any](resource k8s.Resource[T], have, want *T) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		if have == nil {
			_, err = resource.Create(ctx, *want)
			return err
		}
		any(want).(metav1.Object).SetResourceVersion(any(have).(metav1.Object).GetResourceVersion())
		_, err = resource.Update(ctx, *want)
		return err
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
