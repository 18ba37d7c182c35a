package regenerator

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/ipam"
)

// WeirOwner is the Owner of the links that weir-cni has made.
type WeirOwner struct {
	Links
	*ipam.PodLeases
}

// Admit refuses the link of another plugin.
func (WeirOwner) Admit(_ context.Context, r *creator.Request) (*endpoint.Endpoint, error) {
	if r.Chained {
		return nil, v1.Errorf(v1.CodeInvalid, "start the agent with --chained, or take weir-cni out of the other plugin's network",
			"link %s belongs to another plugin, but the agent is not in chained mode", r.HostInterface)
	}
	return nil, nil
}

// List finds the links by their marks and names.
func (WeirOwner) List() ([]link.Host, error) { return link.List() }

// NamePods does nothing, because the mark of a link names its pod.
func (WeirOwner) NamePods([]endpoint.Record) {}

// Unprotected sets the link down.
func (WeirOwner) Unprotected(ifindex int, cause error) error {
	return errors.Join(fmt.Errorf("it is kept down, because %w", cause), link.SetDown(ifindex))
}
