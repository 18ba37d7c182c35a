package gc

import (
	"context"

	"github.com/weirnet/weir/operator/mesh/importer"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// peerOf returns the peer of which a slice is a copy, or "". An agent could set the label of
// copies, but not this node.
func peerOf(s v1alpha1.WeirEndpointSlice) string {
	return mesh.PeerOf(s.Spec.Node)
}

// peers returns the names of the WeirPeers. The importer deletes the copies of other peers, but it
// does not run if their CRD went while the operator was down.
func (p *pass) peers(ctx context.Context, needed bool) (set, error) {
	if !needed {
		return nil, nil
	}
	if installed, err := importer.Installed(ctx, p.Client); !installed {
		return nil, err
	}

	all, err := k8s.Metadata(p.Client, meshapi.PeersPath).List(ctx)
	names := set{}
	for _, peer := range all {
		names[peer.Name] = true
	}
	return names, err
}
