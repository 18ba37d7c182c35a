package conditions

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

const localPod, remotePod, forwarded, node, stranger, inBlock = "10.0.1.2", "10.0.2.2", "10.0.2.0", "192.0.2.1", "203.0.113.9", "198.51.100.9"

func lookup(a netip.Addr) ipcache.Entry {
	switch a.String() {
	case localPod, remotePod:
		return ipcache.Entry{Identity: 300}
	case node:
		return ipcache.Entry{Identity: identity.ReservedHost}
	case forwarded:
		return ipcache.Entry{Identity: ipcache.WorldOf(a), PrefixIdentity: identity.ForwardedOf(a)}
	case inBlock:
		return ipcache.Entry{Identity: 1<<24 + 1, PrefixIdentity: 1<<24 + 1}
	}
	return ipcache.Entry{Identity: ipcache.WorldOf(a)}
}

func arriving(reason drop.Reason, from, to string) *flow.Flow {
	peer := func(a string) flow.Peer {
		p := flow.Peer{End: &flow.End{}, Addr: netip.MustParseAddr(a), Port: 80}
		if a == localPod {
			p.Endpoint, p.Pod = 7, "t/a"
		}
		return p
	}
	return &flow.Flow{Type: flow.Drop, Reason: reason, Direction: policytypes.Ingress, Protocol: types.ProtoTCP, Source: peer(from), Destination: peer(to)}
}

func sentByPod(reason drop.Reason, from, to string) *flow.Flow {
	f := arriving(reason, from, to)
	f.Endpoint, f.Direction = 7, policytypes.Egress
	return f
}

func (w *DropWatcher) repeat(f *flow.Flow, times int, pause time.Duration) (warns bool) {
	for range times {
		time.Sleep(pause)
		w.Observe(f)
	}
	return len(w.warnings(time.Now())) > 0
}

func TestEveryReasonHasAClassAndANextStep(t *testing.T) {
	for r := drop.Forwarded + 1; r < drop.EventLeftOut; r++ {
		if !strings.HasPrefix(r.String(), "reason ") {
			assert.NotZero(t, classes[r], "add %s to the table in reasons.go", r)
			assert.Contains(t, r.Explain(), ". ", "%s needs a second sentence with the next step", r)
		}
	}
}

func TestOnlyTheTrafficOfTheClusterWarns(t *testing.T) {
	for want, cases := range map[bool]map[string]*flow.Flow{
		true: {
			"no port is free for an outside client": arriving(drop.ServiceCollision, stranger, node),
			"a router pod":                          sentByPod(drop.InvalidSource, stranger, remotePod),
			"a route in a pod has no gateway":       sentByPod(drop.ND, "fe80::9", "ff02::1:ff00:1"),
			"swapped fragments of a pod":            arriving(drop.FragNotFound, remotePod, localPod),
			"a pod's flow in the tunnel":            arriving(drop.TunnelSource, remotePod, node),
			"a forwarded flow in the tunnel":        arriving(drop.TunnelSource, forwarded, node),
			"a router's error in the tunnel":        arriving(drop.TunnelSource, stranger, localPod),
			"a pod stays unknown":                   arriving(drop.IdentityUnknown, remotePod, localPod),
		},
		false: {
			"a policy denies":                 sentByPod(drop.Policy, localPod, remotePod),
			"a router solicitation":           sentByPod(drop.ForbiddenICMP6, "fe80::9", "ff02::2"),
			"an MLD report":                   sentByPod(drop.InvalidSource, "::", "ff02::16"),
			"a stray ICMP error":              sentByPod(drop.ICMPUnrelated, localPod, remotePod),
			"the end of a proxied connection": sentByPod(drop.ProxyLegLost, localPod, remotePod),
			"a scan of a load balancer":       arriving(drop.UnservedPort, stranger, node),
			"a scan of the tunnel's port":     arriving(drop.TunnelSource, stranger, node),
			"a stranger's broken packet":      arriving(drop.InvalidPacket, stranger, localPod),
			"the same from a policy's block":  arriving(drop.InvalidPacket, inBlock, localPod),
		},
	} {
		for what, f := range cases {
			synctest.Test(t, func(t *testing.T) { assert.Equal(t, want, NewDropWatcher(lookup).repeat(f, 60, time.Second), what) })
		}
	}
}

func TestAWarningNeedsLastingDropsAndEndsWithThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := NewDropWatcher(lookup), sentByPod(drop.ServiceCollision, localPod, remotePod)
		require.False(t, w.repeat(f, 10_000, time.Millisecond), "a burst")
		require.False(t, w.repeat(f, 100, 2*maxPause), "rare drops")
		require.False(t, w.repeat(f, 3, minSpan), "a few drops")
		require.True(t, w.repeat(f, minSeconds, 5*time.Second))
		require.Contains(t, w.warnings(time.Now())[0].Text, "TCP 10.0.1.2:80 (t/a) -> 10.0.2.2:80")
		require.Empty(t, w.warnings(time.Now().Add(maxPause+time.Second)))
		require.Empty(t, w.streaks)
	})
}

func TestPodsThatComeAndGoRaiseNoWarningAndNeedBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := NewDropWatcher(lookup), arriving(drop.IdentityUnknown, remotePod, localPod)
		for range 200 {
			f.Source.Addr = f.Source.Addr.Next()
			require.False(t, w.repeat(f, 2, time.Second))
		}
		for range 10 * maxPairs {
			f.Source.Addr = f.Source.Addr.Next()
			w.Observe(f)
		}
		require.Len(t, w.streaks, maxPairs+1)
	})
}

func TestARuleWarnsWhileItsCounterGrows(t *testing.T) {
	rules, now := tableRules{}, time.Unix(1000, 0)
	warns := func(from, step uint64) bool {
		for i := range uint64(25) {
			now = now.Add(checkEvery)
			rules.update(map[ruleName]uint64{{"tunnel", "forged tunnel packet"}: from + i*step}, now)
		}
		return len(rules.warnings(now)) > 0
	}
	require.False(t, warns(500, 0), "drops from before the start")
	require.True(t, warns(0, 1), "the table was written again")
	require.False(t, warns(24, 0))
}
