package checks

import (
	"context"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// checkMesh finds the peers of an installation that is gone. An uninstall leaves those of GitOps and of a join by 0.5.0.
func (c *cluster) checkMesh(ctx context.Context) {
	if c.isInstalled() {
		return
	}

	// RBAC also refuses kinds that do not exist, so only the discovery shows whether a refusal hides something.
	var group metav1.APIResourceList
	if c.api.Get(ctx, "/apis/"+meshapi.APIVersion, &group) != nil {
		return
	}
	if !slices.ContainsFunc(group.APIResources, func(r metav1.APIResource) bool { return r.Name == meshapi.PeerResource }) {
		return
	}

	var names []string
	for _, peer := range list[metav1.PartialObjectMetadata](ctx, c, meshapi.PeersPath, "WeirPeers") {
		names = append(names, peer.Name)
	}
	if len(names) > 0 {
		c.warn("mesh-peers", "these peers of a former mesh can still read the cluster, and chained mode has no mesh: "+strings.Join(names, ", "),
			"for each, run: weir mesh leave NAME")
	}
}
