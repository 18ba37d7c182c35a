//go:build soak

package egress

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// With the shortcut or the bypass, the programs would take an open connection around its route.
func TestNoShortcutMissesTheRouteOfAPod(t *testing.T) {
	env := testutils.Kernel(t, needs()...)
	for _, way := range []string{"shortcut", "bypass"} {
		t.Run(way, func(t *testing.T) {
			s := startStory(t, env, options{mode: native, flags: []string{"--outside-traffic=" + way}})
			s.play(t,
				step{"other flows take the shortcut", s.othersCutShort, false},
				step{"large messages pass", s.largeMessagesPass, false},
				step{"replies and outside backends of Services", s.services, false},
				step{"connections end when the labels change", s.relabel, false},
				step{"objects are deleted while no agent runs", s.damageWithoutAgent, false},
			)
		})
	}
}

// othersCutShort counts the packets that n1 forwards by its stack.
func (s *story) othersCutShort(t *testing.T) {
	box.Sh(t, s.n1.Node(), "nft 'add table inet probe; add chain inet probe c { type filter hook forward priority 0; }; add rule inet probe c counter'")
	onStack := func(to *host) (packets int) {
		c := dial(t, s.remote.Netns, "tcp", to.addrs[0], echoPort)
		read := func() (n int) {
			_, err := fmt.Sscan(box.Sh(t, s.n1.Node(), `nft list chain inet probe c | sed -n 's/.*packets //p'`), &n)
			require.NoError(t, err)
			return n
		}

		before := read()
		for range 100 {
			require.NoError(t, echo(c, 1, patience))
		}
		return read() - before
	}

	box.Await(t, func() error {
		if packets := onStack(s.other); packets > 20 {
			return fmt.Errorf("%d packets have passed the stack\n%s", packets, s.n1.Warnings(t))
		}
		return nil
	})
	require.GreaterOrEqual(t, onStack(s.bank), 200)
	box.Sh(t, s.n1.Node(), "nft delete table inet probe")
}

// Between nodes with IPv6 as the outer family, and with an API server that is down during a restart.
func TestPoliciesOfAnAPIServerOverAnIPv6Underlay(t *testing.T) {
	env := testutils.Kernel(t, needs()...)
	s := startStory(t, env, options{mode: encrypted, kube: true, flags: []string{"--tunnel-underlay=ipv6"}})
	s.play(t,
		step{"large messages pass", s.largeMessagesPass, false},
		step{"a pod that comes right after its policy has the address", s.podAfterPolicy, false},
		step{"a restart without the API server loses nothing", s.restartWithoutServer, false},
		step{"connections end when the labels change", s.relabel, false},
	)
}

func (s *story) podAfterPolicy(t *testing.T) {
	for i := range 5 {
		app := fmt.Sprint("new-", i)
		s.apply(app, policy{name: app, app: app, destinations: bankCIDRs}.as(bankSource)+podObject(s.n1, app, app))
		awaitSource(t, s.n1.Add(lab.Pod{Namespace: namespace, Name: app}), s.bank, bankSource...)
	}
}

func (s *story) restartWithoutServer(t *testing.T) {
	traffic := startChatter(t, s.bank, s.remote, s.onGateway)
	s.api.Stop()
	for _, n := range []*box.Box{s.n1, s.n2} {
		require.NoError(t, n.KillAgent())
		require.NoError(t, n.StartAgent())
	}
	traffic.goOn(300)

	s.api.Resume()
	require.NoError(t, errors.Join(box.WaitReady(s.n1.Socket()), box.WaitReady(s.n2.Socket())))
	traffic.lostNothing(t)
}
