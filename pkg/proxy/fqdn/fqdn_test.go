package fqdn

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// node is a Manager with a real repository and identity cache; the node itself plays the proxy.
type node struct {
	noProxy
	t    *testing.T
	m    *Manager
	stop func()

	mu     sync.Mutex
	pushed map[string]types.NameSet
	at     uint64 // revision of the repository at the last push
	names  []wire.Name
	inUse  identity.NumericIdentity
	hangs  bool
}

func (n *node) with(f func()) { n.mu.Lock(); defer n.mu.Unlock(); f() }

func (n *node) PushNames(ctx context.Context) (err error) {
	n.with(func() {
		if n.hangs {
			err = errors.New("no answer")
			return
		}
		n.pushed, n.at = map[string]types.NameSet{}, n.m.policies.Revision()
		for _, s := range n.m.Sets() {
			n.pushed[keyOf(s.Selectors)] = s
		}
	})
	if err != nil {
		<-ctx.Done()
	}
	return err
}

func (n *node) Names(context.Context) (out []wire.Name, _ error) {
	n.with(func() { out = n.names })
	return out, nil
}

func (n *node) NamesInUse() (out map[identity.NumericIdentity]bool, _ error) {
	n.with(func() { out = map[identity.NumericIdentity]bool{n.inUse: true} })
	return out, nil
}

// id returns the identity that the proxy has for a set; 0 if it has none.
func (n *node) id(selectors ...types.NameMatch) (id identity.NumericIdentity) {
	n.with(func() { id = n.pushed[keyOf(selectors)].IPv4 })
	return id
}

func start(t *testing.T, dir string, inUse identity.NumericIdentity, selectors ...types.NameMatch) *node {
	repo, err := repository.New(repository.Config{})
	require.NoError(t, err)
	ids, err := cache.New(cache.Config{Policy: repo, Dir: dir})
	require.NoError(t, err)
	n := &node{t: t, m: New(repo, ids, health.New()), inUse: inUse}
	n.m.Connect(n)
	n.allow(selectors...)
	ctx, cancel := context.WithCancel(t.Context())
	n.m.Start(ctx)
	ids.ReleaseRestored()
	go n.m.Run(ctx)
	n.stop = sync.OnceFunc(func() { cancel(); synctest.Wait(); ids.Close() })
	t.Cleanup(n.stop)
	synctest.Wait()
	return n
}

func (n *node) allow(selectors ...types.NameMatch) (revision uint64) {
	r := types.Rule{Direction: types.Egress, Verdict: types.Allow, Peers: []types.Peer{}}
	for _, s := range selectors {
		r.Peers = append(r.Peers, s.Peer())
	}
	revision, err := n.m.policies.ReplaceByResource("p", []*types.Policy{{IsolatesEgress: true, Rules: []types.Rule{r}}})
	require.NoError(n.t, err)
	return revision
}

func (n *node) allows(id identity.NumericIdentity) bool {
	answer, err := n.m.policies.Resolve(policy.Subject{Identity: identity.ReservedHealth})
	require.NoError(n.t, err)
	return answer.State.Decide(types.Egress, id, 0, wtypes.ProtoTCP, 443).Verdict == types.Allow
}

func TestKnownAddressesGetTheirIdentityBeforeARewrittenRuleIsInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, "", 0, "a.test", "b.example")
		require.True(t, n.allows(n.id("a.test")))
		require.False(t, n.allows(identity.ReservedWorldIPv4))
		shared := netip.MustParseAddr("203.0.113.1")
		n.with(func() { n.names = []wire.Name{{Name: "a.test", Addr: shared}, {Name: "b.example", Addr: shared}} })
		revision := n.allow("*.test")
		n.with(func() { require.Less(t, n.at, revision) })
		require.True(t, n.allows(n.id("*.test", "a.test")), "foreseen")
		require.True(t, n.allows(n.id("*.test", "a.test", "b.example")), "of the known address")
		require.False(t, n.allows(n.id("b.example")), "a deleted selector cuts at once")
	})
}

func TestAWantedSetOutlivesARestartAndGoesAfterItsLastFlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := start(t, dir, 0, "a.test", "b.test")
		_, err := n.m.Want(t.Context(), []types.NameMatch{"a.test", "c.test"})
		require.Error(t, err)
		both, err := n.m.Want(t.Context(), []types.NameMatch{"b.test", "a.test"})
		require.NoError(t, err)
		require.True(t, n.allows(both.IPv6))
		n.stop()

		n = start(t, dir, both.IPv4, "a.test", "b.test")
		require.Equal(t, both.IPv4, n.id("a.test", "b.test"))
		n.allow("a.test")
		time.Sleep(time.Hour)
		require.Zero(t, n.id("a.test", "b.test"))
		require.True(t, n.allows(both.IPv4), "a flow still has it")
		n.with(func() { n.inUse = 0 })
		time.Sleep(time.Hour)
		require.Equal(t, 2, n.m.ids.Count(), "a.test in two families")
	})
}

func TestB53_AHangingProxyDelaysOnePolicyAndKeepsItsNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, "", 0, "a.test")
		n.with(func() { n.hangs = true })
		begun := time.Now() // on the fake clock
		n.allow("b.test")
		n.allow("c.test")
		require.Equal(t, policyWait, time.Since(begun))
		time.Sleep(time.Hour)
		require.Len(t, n.m.warnings.List(), 1)
		require.NotNil(t, n.m.ids.LabelsOf(n.id("a.test")))
		n.with(func() { n.hangs = false })
		time.Sleep(time.Hour)
		require.Empty(t, n.m.warnings.List())
		require.True(t, n.allows(n.id("c.test")))
		require.Equal(t, 2, n.m.ids.Count())
	})
}

func TestTheViewCountsASharedAddressOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, "", 0, "*.test", "b.example")
		id, addr := uint32(n.id("*.test")), netip.MustParseAddr("203.0.113.1")
		n.with(func() {
			n.names = []wire.Name{{Name: "y.test", Addr: addr, Identity: id}, {Name: "x.test", Addr: addr, Identity: id}}
		})
		v, err := n.m.View(t.Context())
		require.NoError(t, err)
		require.Equal(t, [2]int{1, 0}, [2]int{v.Selectors[0].Addresses, v.Selectors[1].Addresses})
		require.Equal(t, Record{n.names[1], []types.NameMatch{"*.test"}}, v.Records[0])
	})
}
