package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// Connect returns a client for a context of the user's kubeconfig.
type Connect func(context string) (*kubeclient.Client, error)

// joinContext returns the context by which the join reached a peer.
func joinContext(peer meshapi.WeirPeer) string {
	return cmp.Or(peer.Annotations[contextAnnotation], peer.Name)
}

// connectToPeer checks the cluster's UID, because the same context may lead elsewhere on another machine.
func connectToPeer(ctx context.Context, connect Connect, peerContext string, peer meshapi.WeirPeer) (*kubeclient.Client, error) {
	wanted := peer.Annotations[uidAnnotation]
	if wanted == "" {
		return nil, errors.New("no WeirPeer of a join told which cluster that is")
	}

	api, err := connect(peerContext)
	if err != nil {
		return nil, err
	}
	reached, _, err := identify(ctx, api)
	if err != nil {
		return nil, err
	}
	if reached != wanted {
		return nil, fmt.Errorf("the context %q leads to another cluster", peerContext)
	}
	return api, nil
}

// CheckBothSides adds the shared Services, and the problems that the peer has with this cluster, such as a stopped operator.
// A peer that has problems already is not asked, because it is often out of reach. The result is nil unless the peer has answered.
func (p *Peer) CheckBothSides(ctx context.Context, here *kubeclient.Client, connect Connect) (there *kubeclient.Client) {
	if len(p.Problems) == 0 {
		there = p.checkOtherSide(ctx, connect)
	}
	p.addServices(ctx, here, there)
	return there
}

// checkOtherSide checks whether the peer still reads this cluster, and returns a client for the peer.
// It returns nil if it cannot reach the peer.
func (p *Peer) checkOtherSide(ctx context.Context, connect Connect) *kubeclient.Client {
	var problems []string
	there, err := connectToPeer(ctx, connect, joinContext(p.object), p.object)
	if err == nil {
		problems, err = p.problemsThere(ctx, there)
	}
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("whether %s still reads this cluster (%v); run weir mesh status there", p.Name, err))
		return nil
	}

	for _, problem := range problems {
		p.Problems = append(p.Problems, "in "+p.Name+": "+problem)
	}
	return there
}

func (p *Peer) problemsThere(ctx context.Context, api *kubeclient.Client) ([]string, error) {
	theirs, err := Status(ctx, api)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(theirs, func(other Peer) bool { return other.Name == p.Status.KnownAs })
	if i < 0 {
		return []string{"the WeirPeer " + p.Status.KnownAs + " is missing; run weir mesh join"}, nil
	}
	return theirs[i].Problems, nil
}
