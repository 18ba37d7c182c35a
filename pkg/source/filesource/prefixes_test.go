package filesource

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// slowRepository does not place slowCIDR before placed is closed.
type slowRepository struct {
	*fakeRepository
	placed chan struct{}
	holds  int
}

const slowCIDR = "192.0.2.0/25"

func (r *slowRepository) Hold([]*policytypes.Policy) (release, cancel func()) {
	r.holds++
	end := func() { r.holds-- }
	return end, end
}

func (r *slowRepository) AwaitPrefixes(ctx context.Context, ps []*policytypes.Policy) error {
	if _, isSlow := policy.Prefixes(ps, policy.NewIndex(nil))[netip.MustParsePrefix(slowCIDR)]; !isSlow {
		return nil
	}

	select {
	case <-r.placed:
	case <-ctx.Done():
	}
	select {
	case <-r.placed:
		return nil
	default:
		return errors.New("the ipcache is slow")
	}
}

func ciliumPolicy(name, app, rules string) string {
	return fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: x, name: %s}, spec: {endpointSelector: {matchLabels: {app: %s}}, %s}}\n",
		name, app, rules)
}

func TestOnlyTheChangesThatDependOnLateCIDRsWaitForThem(t *testing.T) {
	const (
		denyWide = "egressDeny: [{toCIDR: [192.0.2.0/24]}]"
		denySlow = "egressDeny: [{toCIDR: [" + slowCIDR + "]}]"
		toOne    = "egress: [{toEndpoints: [{matchLabels: {app: one}}]}]"
		toBoth   = "egress: [{toEndpoints: [{matchLabels: {app: one}}, {matchLabels: {app: two}}]}]"
	)

	for _, c := range []struct {
		name, app, before, after string // an empty text: the policy does not exist
		passes                   bool
	}{
		{"a peer is removed", "a", toBoth, toOne, true},
		{"a peer is removed beside CIDRs that stay", "a", toBoth + ", " + denyWide, toOne + ", " + denyWide, true},
		{"a deny of pods is added", "a", "", "egressDeny: [{toEndpoints: [{}]}]", true},
		{"the other direction is opened", "a", "", "ingress: [{fromEntities: [all]}]", true},
		{"other pods lose a deny", "b", denyWide, "", true},
		{"the replaced deny is deleted", "a", denyWide, "", false},
		{"the replaced deny is edited away", "a", toOne + ", " + denyWide, toOne, false},
		{"the world is allowed", "a", "", "egress: [{toEntities: [world]}]", false},
		{"other pods need the same CIDR", "b", "", denySlow, false},
	} {
		for _, from := range []string{"files", "the API server"} {
			t.Run(c.name+" in "+from, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, fake, _, dir := newSource(t)
					repo := &slowRepository{fakeRepository: fake, placed: make(chan struct{})}
					place := sync.OnceFunc(func() { close(repo.placed) })
					defer place()
					s.pipeline.Repository = repo
					m := &keyedMirror{texts: map[string]string{}}
					put(t, dir, "stays.yaml", policyOf("stays")) // a folder that loses all its files is held
					startKeyed(t, s, m)

					apply := func(name, app, rules string) {
						switch {
						case from != "files":
							m.set(t, ciliumPolicy(name, app, rules), rules != "")
						case rules != "":
							put(t, dir, name+".yaml", ciliumPolicy(name, app, rules))
						default:
							remove(t, dir, name+".yaml")
						}
						for range 2 {
							scan(t, s)
							time.Sleep(time.Minute)
						}
					}
					const other = "CiliumNetworkPolicy/x/other"
					if c.before != "" {
						apply("other", c.app, c.before)
					}
					before := repo.policies[other]

					apply("slow", "a", denySlow)
					apply("other", c.app, c.after)
					require.NotContains(t, repo.policies, "CiliumNetworkPolicy/x/slow")
					require.Equal(t, c.passes, !slices.Equal(before, repo.policies[other]))
					require.Contains(t, refusedPods(s), "x/a", "a new pod must not escape the policy")
					told(t, "the CIDR is late", s, codePrefixes, "CiliumNetworkPolicy x/slow", "the ipcache is slow")

					place()
					scan(t, s)
					require.Contains(t, repo.policies, "CiliumNetworkPolicy/x/slow")
					require.False(t, slices.Equal(before, repo.policies[other]))
					require.Empty(t, refusedPods(s))
					require.Zero(t, repo.holds)
					well(t, "the CIDR is placed", s)
				})
			})
		}
	}
}
