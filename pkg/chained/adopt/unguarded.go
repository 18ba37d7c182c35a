package adopt

import (
	"context"
	"errors"
	"slices"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
)

// IgnoresPolicies reports whether enforcement is off for an endpoint, by its own mode or else by that of the node.
func IgnoresPolicies(row *endpoint.Row, node policytypes.Mode) bool {
	if own, isOwn := row.SettingsInForce().Enforcement.Own(); isOwn {
		return own == policytypes.ModeNever
	}
	return node == policytypes.ModeNever
}

// Switches extends the emergency switch and the mode never to the drops that no policy causes.
// Otherwise they would not bring back all calls that worked in audit.
type Switches struct {
	Mode      policytypes.Mode // of the node
	Endpoints *endpointmanager.Manager
	Policies  *repository.Repository
	Flags     *lxcmap.Config
}

// Run keeps the flags in the kernel up to date, until ctx ends.
func (s Switches) Run(ctx context.Context) error {
	isSwitch := func(p *policytypes.Policy) bool { return allowall.Is(p.Resource) }
	pods, policies := make(chan struct{}, 1), make(chan struct{}, 1)
	s.Endpoints.Observe(func(endpointmanager.Event) { wait.Signal(pods) })
	s.Policies.ObserveObjects(func(old, now []*policytypes.Policy, _ uint64) {
		if slices.ContainsFunc(old, isSwitch) || slices.ContainsFunc(now, isSwitch) {
			wait.Signal(policies)
		}
	})
	wait.Signal(pods)
	wait.Signal(policies)

	var err error
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case <-policies:
			_, all := s.Policies.Policies()
			err = s.Flags.SetUnguarded(lxcmap.NodeID, slices.ContainsFunc(all, isSwitch))
		case <-pods:
			for _, row := range s.Endpoints.Rows() {
				err = errors.Join(err, s.Flags.SetUnguarded(row.ID, row.State.Alive() && IgnoresPolicies(row, s.Mode)))
			}
		}
	}
	return err
}
