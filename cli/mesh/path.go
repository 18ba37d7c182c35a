package mesh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

var errNoPath = errors.New("the pods have no path")

// awaitPaths waits until new peers answer each other's probes. A mesh that has worked is not undone for a broken path.
func (p *Plan) awaitPaths(ctx context.Context, limit time.Duration) error {
	if !slices.ContainsFunc(p.Members[:], Member.isNew) {
		return nil
	}

	return await(ctx, limit, func() error {
		for i, m := range p.Members {
			peer, err := p.stored(ctx, i)
			if err != nil {
				return fmt.Errorf("read the WeirPeer in %s: %w", m.Name, err)
			}
			if peer.Status.Probe.State == meshapi.Answering {
				continue
			}

			next := p.pathNeeds()
			if refused := slices.Concat(peer.Status.Refused, peer.Status.RefusedByPeer); len(refused) > 0 {
				next += fmt.Sprintf("; also, the %s %s is refused: %s", refused[0].Kind, refused[0].Name, refused[0].Reason)
			}
			return fmt.Errorf("%w from %s to %s; %s", errNoPath, m.Name, peer.Name, next)
		}
		return nil
	})
}

// pathNeeds says what the network between the clusters must carry.
func (p *Plan) pathNeeds() string {
	a, b := p.Members[0], p.Members[1]
	const between = " between the nodes of both clusters, in both directions"

	switch {
	case encrypts(p.sides[0]):
		port, _ := strconv.Atoi(p.Setting(0, "encryption-port")) // the agent has checked it
		return fmt.Sprintf("open the UDP ports %d and %d", port, port+1) + between
	case p.Setting(0, "routing") == "vxlan":
		return "open the UDP port " + p.Setting(0, "tunnel-port") + between
	}
	return fmt.Sprintf("the routers need routes for %s to the nodes of %s and for %s to those of %s, and must pass TCP port 4240 to these ranges; "+
		"or set routing=vxlan in both clusters", listed(a.PodCIDRs), a.Name, listed(b.PodCIDRs), b.Name)
}
