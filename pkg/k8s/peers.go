package k8s

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// isPeerSign reports whether a slice is the one that the operator keeps for each WeirPeer.
func isPeerSign(o v1alpha1.WeirEndpointSlice) bool { return strings.HasPrefix(o.Spec.Node, "@") }

var errNoPeers = errors.New("the cluster has no peer")

// WatchPeers reports the peers of the cluster and their nodes, at the start and after each change, until
// ctx ends. It reports an error while it cannot. It is for Weir's own agent.
//
// Without peers it sends one request, which needs no rights, and then waits until a Store of this client
// sees the sign of one. hadPeers says that the last agent knew some.
func (c *Client) WatchPeers(ctx context.Context, hadPeers bool, report func([]meshapi.WeirPeer, []meshapi.WeirPeerNode, error)) {
	expected := hadPeers
	for pause := (backoff{}); ctx.Err() == nil; {
		err := c.followPeers(ctx, func(peers []meshapi.WeirPeer, nodes []meshapi.WeirPeerNode, err error) {
			expected = true
			report(peers, nodes, err)
		})

		// The CRDs may be installed long before a join, and the rights only with it.
		if errors.Is(err, errNoPeers) || (refused(err) && !expected) {
			report(nil, nil, nil)
			expected = false

			// A sign that came before the answer may be that of a peer which has left, and whose rights go next.
			if errors.Is(err, errNoPeers) && len(c.joined) > 0 {
				<-c.joined
				continue
			}

			select {
			case <-c.joined:
				expected = true
			case <-ctx.Done():
			}
			continue
		}

		if statusOf(err) != http.StatusGone && ctx.Err() == nil { // an expired resource version is normal
			report(nil, nil, err)
		}
		pause.waitAfter(ctx, err)
	}
}

// followPeers lists and watches both kinds until something fails, or no peer is left.
func (c *Client) followPeers(ctx context.Context, report func([]meshapi.WeirPeer, []meshapi.WeirPeerNode, error)) error {
	if err := c.discoverPeers(ctx); err != nil {
		return err
	}

	peerKind := At[meshapi.WeirPeer](c, meshapi.PeersPath)
	listedPeers, peersAt, err := peerKind.list(ctx)
	if err == nil && len(listedPeers) == 0 {
		err = errNoPeers
	}
	if err != nil {
		return err
	}
	nodeKind := At[meshapi.WeirPeerNode](c, meshapi.NodesPath)
	listedNodes, nodesAt, err := nodeKind.list(ctx)
	if err != nil {
		return err
	}

	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var mu sync.Mutex
	var broken [2]error // of the two watches
	peers, nodes := byName(listedPeers), byName(listedNodes)
	update := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		change()
		if len(peers) == 0 {
			end(errNoPeers)
			return
		}
		report(slices.Collect(maps.Values(peers)), slices.Collect(maps.Values(nodes)), errors.Join(broken[:]...))
	}
	update(func() {})

	g, watching := errgroup.WithContext(ctx)
	g.Go(func() error { return watchInto(watching, peerKind, peersAt, peers, &broken[0], update) })
	g.Go(func() error { return watchInto(watching, nodeKind, nodesAt, nodes, &broken[1], update) })
	if err := g.Wait(); ctx.Err() == nil {
		return err
	}
	return context.Cause(ctx)
}

// discoverPeers returns errNoPeers if the server has Weir's group without the kind. That it lacks the
// whole group says nothing, because a server that has just started needs a moment for custom resources.
func (c *Client) discoverPeers(ctx context.Context) error {
	var list metav1.APIResourceList
	err := c.get(ctx, oneTimeout, "/apis/"+meshapi.APIVersion, nil, func(d *json.Decoder) error { return d.Decode(&list) })
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == meshapi.PeerResource }) {
		return errNoPeers
	}
	return nil
}

func byName[T any](objects []T) map[string]T {
	out := make(map[string]T, len(objects))
	for _, o := range objects {
		out[meta(&o).GetName()] = o
	}
	return out
}

// watchInto changes objects and broken, each time inside a call of update.
func watchInto[T any](ctx context.Context, r Resource[T], version string, objects map[string]T, broken *error, update func(change func())) error {
	interrupted := func(err error) { update(func() { *broken = err }) }
	return r.watchAfter(ctx, version, interrupted, func(o T, deleted bool) {
		update(func() {
			if name := meta(&o).GetName(); deleted {
				delete(objects, name)
			} else {
				objects[name] = o
			}
		})
	})
}
