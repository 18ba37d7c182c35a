package creator

import (
	"context"
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// replacing is a manager of one attachment, for which something is done while its
// endpoint goes.
type replacing struct {
	now       *endpoint.Endpoint
	meanwhile func() (next *endpoint.Endpoint)
}

func (r *replacing) ByAttachment(string, string) *endpoint.Endpoint { return r.now }
func (r *replacing) ByContainer(string) []*endpoint.Endpoint        { return []*endpoint.Endpoint{r.now} }
func (r *replacing) Delete(context.Context, *endpoint.Endpoint, string) error {
	r.now = r.meanwhile()
	return nil
}

// A runtime that gave up a DEL may attach the container again while the agent is at it.
func TestADeletionLeavesTheLeaseOfALaterCreation(t *testing.T) {
	_, reg, _ := newScene(t)
	request := good()
	e, _, err := reg.Create(t.Context(), request.spec())
	require.NoError(t, err)
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	for what, c := range map[string]struct {
		before, during, after bool // when a creation is begun, and whether its endpoint is there
		left                  int
	}{
		"none":                       {left: 0},
		"one that the deletion ends": {before: true, left: 0},
		"one under way":              {during: true, left: 1},
		"one that has ended":         {during: true, after: true, left: 1},
	} {
		leases, err := ipam.NewPodLeases(ipam.Config{Pools: map[string]ipam.PoolConfig{ipam.DefaultPool: {V4: netip.MustParsePrefix("10.0.0.0/24")}}}, rows)
		require.NoError(t, err)
		_, err = leases.Allocate(t.Context(), ipam.Request{Owner: request.Attachment()})
		require.NoError(t, err)
		m := &replacing{now: e}
		a := NewAttachments(nil, m, leases)
		if c.before {
			a.begin(request.Attachment())
		}
		m.meanwhile = func() *endpoint.Endpoint {
			if c.during {
				_, end := a.begin(request.Attachment())
				if c.after {
					end()
					return e
				}
			}
			return nil
		}
		deleted, problems := a.DeleteContainer(t.Context(), request.ContainerID, "", Only{})
		require.Equal(t, 1, deleted, what)
		require.Empty(t, problems, what)
		require.Len(t, leases.Leases(), c.left, what)
	}
}
