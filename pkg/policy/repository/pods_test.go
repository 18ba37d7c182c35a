package repository

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

var firstPod, secondPod = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::2")

// orderedPods is a repository with a deny by port name. Each wait for the kernel takes a second.
type orderedPods struct {
	*Repository
	steps chan string
}

func newOrderedPods(t *testing.T) orderedPods {
	r := orderedPods{newRepository(t, ""), make(chan string, 20)}
	p := onlyIsolates("n")
	p.Rules = []types.Rule{{Direction: types.Egress, Verdict: types.Deny, Ports: []types.Port{{Proto: http.Proto, Name: http.Name}}}}
	replace(t, r.Repository, p)
	r.ObservePrefixChanges(func(put map[netip.Prefix]bool, gone []netip.Prefix) {
		if len(put)+len(gone) > 0 {
			r.steps <- fmt.Sprintf("%d prefixes come, %d go", len(put), len(gone))
		}
	})

	step := func(name string) error {
		time.Sleep(time.Second)
		_, known := r.Index().Pod(secondPod)
		r.steps <- fmt.Sprintf("%s, second pod: %v", name, known)
		return nil
	}
	r.Follow(Progress{
		Placed:   func(context.Context) error { return step("placed") },
		Enforced: func(context.Context, uint64) error { return step("enforced") },
	})
	return r
}

// stepsSoFar returns the steps since the last call.
func (r orderedPods) stepsSoFar() (steps []string) {
	for len(r.steps) > 0 {
		steps = append(steps, <-r.steps)
	}
	return steps
}

func podAt(a netip.Addr, id identity.NumericIdentity, port uint16) map[netip.Addr]policy.Pod {
	return map[netip.Addr]policy.Pod{a: {Identity: id, NamedPorts: types.NamedPorts{http: port}}}
}

func TestPodsWithAnAmbiguousPortNameHavePrefixesBeforeAndAfterTheirLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newOrderedPods(t)
		require.NoError(t, r.ExpectPods(t.Context(), podAt(firstPod, 2000, 80)))
		require.Equal(t, []string{"enforced, second pod: false"}, r.stepsSoFar())

		require.NoError(t, r.ExpectPods(t.Context(), podAt(secondPod, 2000, 81)))
		require.Equal(t, []string{"2 prefixes come, 0 go", "placed, second pod: false", "enforced, second pod: true"}, r.stepsSoFar())

		r.UpdatePods(nil, []netip.Addr{secondPod})
		time.Sleep(time.Minute)
		require.Equal(t, []string{"enforced, second pod: false", "0 prefixes come, 2 go"}, r.stepsSoFar())
	})
}

func TestRestoredPrefixesOfPodsStayUntilTheEndpointsAreBuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newOrderedPods(t)
		r.RestoreApart([]netip.Prefix{netip.PrefixFrom(firstPod, 32)})
		r.AddPods(podAt(firstPod, 2000, 80))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"1 prefixes come, 0 go"}, r.stepsSoFar())

		r.ReleaseRestored()
		time.Sleep(time.Minute)
		require.Equal(t, []string{"enforced, second pod: false", "0 prefixes come, 1 go"}, r.stepsSoFar())
	})
}

func TestAPodKeepsItsFormerIdentityUntilItHasSettled(t *testing.T) {
	r := newRepository(t, "")
	identities := func() []identity.NumericIdentity {
		p, _ := r.Index().Pod(firstPod)
		return []identity.NumericIdentity{p.Identity, p.Also}
	}
	require.NoError(t, r.ExpectPods(t.Context(), map[netip.Addr]policy.Pod{firstPod: {Identity: 2001, Also: 2000}}))

	r.AddPods(podAt(firstPod, 2000, 80)) // a build under the former identity
	r.SettlePod([]netip.Addr{firstPod}, 2000)
	r.AddPods(podAt(firstPod, 2001, 80))
	require.Equal(t, []identity.NumericIdentity{2001, 2000}, identities())

	r.SettlePod([]netip.Addr{firstPod}, 2001)
	require.Equal(t, []identity.NumericIdentity{2001, 0}, identities())
}
