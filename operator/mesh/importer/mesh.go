package importer

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	nodesPath      = "/api/v1/nodes"
	agentsPath     = "/apis/" + meshapi.APIVersion + "/weirnodes"
	identitiesPath = "/apis/" + meshapi.APIVersion + "/weiridentities"
	slicesPath     = "/apis/" + meshapi.APIVersion + "/weirendpointslices"

	cleanTicks = 120 // enough for the copies of 10,000 label sets
)

// importer has the objects of this cluster, and runs the peers.
type importer struct {
	cfg          settings
	services     Services // may be nil
	nodeResource k8s.Resource[meshapi.WeirPeerNode]
	changed      chan struct{} // a WeirPeer, or a whole table

	mu          sync.Mutex
	objects     table[*meshapi.WeirPeer]
	nodes       table[node]
	agents      table[agent]
	numbers     table[number]
	nodeCopies  table[*meshapi.WeirPeerNode]
	sliceCopies table[*v1alpha1.WeirEndpointSlice]
	peers       map[string]*peer // nil until all tables are listed

	servicesFailure failure
	servicesClean   bool // the last Sync had no peers, and succeeded
}

func newImporter(s settings) *importer {
	m := &importer{cfg: s, nodeResource: k8s.At[meshapi.WeirPeerNode](s.Client, meshapi.NodesPath), changed: make(chan struct{}, 1)}
	markNodes := func() {
		for _, p := range m.peers {
			p.markNodes()
		}
	}
	reset := func() {
		wait.Signal(m.changed)
		for _, p := range m.peers {
			p.checkName()
			p.markAll()
		}
	}

	m.objects = table[*meshapi.WeirPeer]{kind: meshapi.PeerKind, parse: parseWhole[meshapi.WeirPeer], reset: reset,
		changed: func(string, *meshapi.WeirPeer) { wait.Signal(m.changed) }}
	m.nodes = table[node]{kind: "Node", parse: parseNode, reset: reset,
		changed: func(string, node) { markNodes() }}
	m.agents = table[agent]{kind: "WeirNode", parse: parseAgent, reset: reset,
		changed: func(string, agent) { markNodes() }}
	m.nodeCopies = table[*meshapi.WeirPeerNode]{kind: meshapi.NodeKind, parse: parseWhole[meshapi.WeirPeerNode], reset: reset,
		changed: func(string, *meshapi.WeirPeerNode) { markNodes() }}
	m.numbers = table[number]{kind: "WeirIdentity", parse: parseNumber, reset: reset,
		changed: m.numberChanged}
	m.sliceCopies = table[*v1alpha1.WeirEndpointSlice]{kind: "WeirEndpointSlice", parse: parseWhole[v1alpha1.WeirEndpointSlice], reset: reset,
		changed: m.sliceChanged}
	return m
}

func (m *importer) numberChanged(name string, n number) {
	p := m.peers[n.cluster]
	_, exists := m.numbers.rows[name]
	switch {
	case p == nil:
	case n.peer == "":
		p.checkName()
	case exists:
		p.markWaiting()
	default: // a slice may still need it
		p.markAllSlices()
	}
}

func (m *importer) sliceChanged(name string, slice *v1alpha1.WeirEndpointSlice) {
	if slice == nil {
		return
	}
	if p := m.peers[slice.Labels[meshapi.PeerLabel]]; p != nil {
		p.markSlice(name)
	}
}

func (m *importer) start(ctx context.Context, group *sync.WaitGroup) {
	if m.cfg.Services != nil {
		m.services = m.cfg.Services(ctx, group)
		group.Go(func() { m.syncServices(ctx) })
	}
	group.Go(func() { m.runPeers(ctx) })
	group.Go(func() { m.sweep(ctx) })
	group.Go(func() { m.publishNames(ctx) })

	at := func(path string) k8s.Resource[object] { return k8s.At[object](m.cfg.Client, path) }
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects.follow(ctx, group, &m.mu, at(meshapi.PeersPath))
	m.nodes.follow(ctx, group, &m.mu, at(nodesPath))
	m.agents.follow(ctx, group, &m.mu, at(agentsPath))
	m.numbers.follow(ctx, group, &m.mu, at(identitiesPath))
	m.nodeCopies.follow(ctx, group, &m.mu, at(meshapi.NodesPath))
	m.sliceCopies.follow(ctx, group, &m.mu, at(slicesPath).Selected(meshapi.PeerLabel))
}

func (m *importer) localListed() bool {
	return m.objects.listed && m.nodes.listed && m.agents.listed && m.numbers.listed && m.nodeCopies.listed && m.sliceCopies.listed
}

func (m *importer) localFailure() error {
	return cmp.Or(m.objects.failure(), m.nodes.failure(), m.agents.failure(), m.numbers.failure(), m.nodeCopies.failure(), m.sliceCopies.failure())
}

// runPeers starts and stops a peer for each WeirPeer, until ctx ends.
func (m *importer) runPeers(ctx context.Context) {
	var unread repeats
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-m.changed:
			for _, p := range m.updatePeers(ctx) {
				p.stop()
				m.cfg.Log.Info("peer has left", "peer", p.name)
			}
		case <-time.After(m.cfg.checkEvery): // no status can say that the rights are missing
			m.mu.Lock()
			err := m.localFailure()
			m.mu.Unlock()
			unread.log(ctx, m.cfg.Log, `the cluster mesh cannot read the own API server; if rights are missing, repeat "weir mesh join"`, err)
		}
	}

	for _, p := range m.peers { // only this goroutine changes the map
		p.stop()
	}
}

// updatePeers returns the peers that must be stopped.
func (m *importer) updatePeers(ctx context.Context) (gone []*peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.localListed() {
		return nil
	}
	if m.peers == nil {
		m.peers = map[string]*peer{}
	}

	for name, p := range m.peers {
		if m.isGone(name, p.object.UID) {
			delete(m.peers, name)
			gone = append(gone, p)
		}
	}

	for _, object := range m.objects.values() {
		switch p := m.peers[object.Name]; {
		case object.DeletionTimestamp != nil:
		case p == nil:
			m.peers[object.Name] = newPeer(m, object)
			m.peers[object.Name].start(ctx)
		case p.object.Generation != object.Generation:
			p.markAll()
			fallthrough
		default:
			p.object = object
		}
	}
	return gone
}

// sweep deletes the copies whose WeirPeer is gone, until ctx ends. Kubernetes does so too, but its
// collector may not know a new kind yet.
func (m *importer) sweep(ctx context.Context) {
	var failure repeats
	for wait.Sleep(ctx, m.cfg.tick) {
		var g errgroup.Group
		g.SetLimit(parallelWrites)
		for _, o := range m.orphans() {
			g.Go(func() error {
				return k8s.IgnoreRace(k8s.At[metav1.PartialObjectMetadata](m.cfg.Client, o.path).Delete(ctx, metav1.PartialObjectMetadata{ObjectMeta: o.meta}))
			})
		}
		failure.log(ctx, m.cfg.Log, "the copies of a former peer are not deleted", g.Wait())
	}
}

// awaitClean waits a while for the last copies to go. GitOps deletes a WeirPeer together with its
// CRD, and perhaps with the operator's rights.
func (m *importer) awaitClean(ctx context.Context) {
	for range cleanTicks {
		m.mu.Lock()
		servicesClean := m.services == nil || m.peers == nil || m.servicesClean
		m.mu.Unlock()

		clean := len(m.orphans()) == 0 && servicesClean
		if clean || !wait.Sleep(ctx, m.cfg.tick) {
			return
		}
	}
}

type orphan struct {
	path string
	meta metav1.ObjectMeta
}

// orphans returns the pods first, so that their addresses lose their rights first.
func (m *importer) orphans() (out []orphan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.localListed() {
		return nil
	}
	add := func(path, peer string, owner types.UID, meta metav1.ObjectMeta) {
		if m.isGone(peer, owner) {
			out = append(out, orphan{path, meta})
		}
	}

	for _, s := range m.sliceCopies.values() {
		if peer := mesh.PeerOf(s.Spec.Node); peer != "" {
			add(slicesPath, peer, ownerOf(s), s.ObjectMeta)
		}
	}
	for _, n := range m.nodeCopies.values() {
		add(meshapi.NodesPath, n.Spec.Peer, ownerOf(n), n.ObjectMeta)
	}
	for name, n := range m.numbers.rows {
		if n.value.peer != "" {
			add(identitiesPath, n.value.peer, n.value.owner, metav1.ObjectMeta{Name: name, UID: n.value.uid, ResourceVersion: n.version})
		}
	}
	return out
}

// isGone reports whether the WeirPeer with a UID was deleted. One that cannot be read keeps its copies.
func (m *importer) isGone(name string, uid types.UID) bool {
	r, exists := m.objects.rows[name]
	return !exists || (r.problem == "" && (r.value.UID != uid || r.value.DeletionTimestamp != nil))
}

// syncServices gives the peers to the controller of Services, until ctx ends.
func (m *importer) syncServices(ctx context.Context) {
	var failure repeats
	for wait.Sleep(ctx, m.cfg.tick/2) {
		views, known := m.views()
		if !known {
			continue
		}

		call, cancel := context.WithTimeout(ctx, time.Minute)
		err := m.services.Sync(call, views)
		cancel()
		failure.log(ctx, m.cfg.Log, "the Services of the cluster mesh are not up to date", err)

		m.mu.Lock()
		m.servicesFailure = m.servicesFailure.after(err)
		m.servicesClean = err == nil && len(views) == 0
		m.mu.Unlock()
	}
}

// views returns the peers, and whether they are known yet.
func (m *importer) views() (views []meshapi.View, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range sortedKeys(m.peers) {
		views = append(views, m.peers[name].view(time.Now()))
	}
	return views, m.peers != nil
}
