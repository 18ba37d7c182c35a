package gc

import (
	"context"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/operator/mesh/importer"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// peerOf returns the peer of which a slice is a copy, or "". An agent could set the label of
// copies, but not this node.
func peerOf(s *v1alpha1.WeirEndpointSlice) string {
	return mesh.PeerOf(s.Spec.Node)
}

// peerWatch follows the names of the WeirPeers while they are needed. Most clusters lack their CRD.
type peerWatch struct {
	start func() (*k8s.Cache[string], context.CancelFunc)

	names *k8s.Cache[string] // nil: the watch is stopped
	stop  context.CancelFunc
}

func newPeerWatch(ctx context.Context, group *sync.WaitGroup, client *k8s.Client) peerWatch {
	return peerWatch{start: func() (*k8s.Cache[string], context.CancelFunc) {
		ctx, stop := context.WithCancel(ctx)
		peers := k8s.At[metav1.PartialObjectMetadata](client, meshapi.PeersPath)
		return k8s.Reduced(ctx, group, peers, (*metav1.PartialObjectMetadata).GetName), stop
	}}
}

func (w *peerWatch) setRunning(isWanted bool) {
	switch {
	case isWanted && w.names == nil:
		w.names, w.stop = w.start()
	case !isWanted && w.names != nil:
		w.stop()
		w.names = nil
	}
}

// collectCopies deletes the slices of peers that have no WeirPeer. The importer does so too, but it
// does not run if their CRD went while the operator was down.
func (p *pass) collectCopies(ctx context.Context) error {
	copies := slices.DeleteFunc(objects(p, p.Caches.Slices), func(s *v1alpha1.WeirEndpointSlice) bool { return peerOf(s) == "" })
	if len(copies) == 0 {
		p.peers.setRunning(false)
		return nil
	}

	installed, err := importer.Installed(ctx, p.Client)
	if err != nil {
		return err
	}
	p.peers.setRunning(installed)
	if !installed {
		return p.take(ctx, step{find: func() []write { return p.copiesWithout(copies, nil) }})
	}

	names := p.peers.names
	if err := p.await(ctx, names); err != nil {
		return err
	}
	return p.take(ctx, step{func() []write { return p.copiesWithout(copies, objects(p, names)) }, []cache{names}})
}

// copiesWithout returns the deletions of the copies whose peer is none of these.
func (p *pass) copiesWithout(copies []*v1alpha1.WeirEndpointSlice, peers []*string) (writes []write) {
	exists := set{}
	for _, name := range peers {
		exists[*name] = true
	}

	for _, s := range copies {
		if p.due(key{uid: string(s.UID)}, !exists[peerOf(s)], 1) {
			writes = append(writes, p.deleteSlice(s))
		}
	}
	return writes
}
