//go:build soak

package node

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// Each release runs a node and is killed. This version must find its pods, and its policies of the API.
func TestWhatEachReleaseStoredOpens(t *testing.T) {
	env := testutils.Kernel(t)
	for _, release := range box.Releases(t) {
		t.Run(release, func(t *testing.T) {
			b, web, client, stranger := twentyOf(t, env.BPFRoot, box.FormerBinaries(t, release))
			b.Write("web.yaml", "")
			awaitPolicies(t, b)
			applyPolicy(t, b, webOnly+onlyAnswers)
			awaitPolicies(t, b, "client-ingress", "web", "web-egress")
			// Identities of the first release get other numbers, because they lack the label with the namespace's name.
			withoutNumber := func(gen.Endpoint) uint32 { return 0 }
			former := factsOf(t, b, withoutNumber)
			require.NoError(t, b.KillAgent())

			b.Record.Agent = box.Binary(t, "weir-agent")
			b.Record.Plugin = box.Binary(t, "weir-cni")
			restart(t, b)
			b.Eventually("all endpoints ready", allReady(t, b, 20))
			awaitPolicies(t, b, "client-ingress", "web", "web-egress")
			require.Equal(t, former, factsOf(t, b, withoutNumber))
			expect(t, b, "after the upgrade", web, client, stranger)
			requireNothingSetAside(t, b)
		})
	}
}

// An agent of layout 1 that dies while it gives the tables of flows another size leaves
// programs of up to three kinds, which the next agent's have to share flows with.
func TestAnUpgradeAfterAKillDuringAChangeOfSizesLosesNothing(t *testing.T) {
	env := testutils.Kernel(t)
	before := box.FormerBinaries(t, box.LastLayout1)
	b, web, client, stranger := twentyOf(t, env.BPFRoot, before)
	b.Write("answers.yaml", onlyAnswers)
	b.InForce(3)
	echoAnswers(t, web.Netns, 7)
	tr := startTraffic(t, b, web, client, stranger)
	fresh := ask(t, client.Netns, netip.AddrPortFrom(web.Addresses[0], 7), 10000)
	former := filepath.Join(b.Record.BPFRoot, "maps", "weir_ct6_former")
	require.NoError(t, b.StopAgent())
	b.Record.AgentArgs = append(b.Record.AgentArgs, "--conntrack-entries=40000")
	require.NoError(t, b.StartAgent())
	b.Eventually("the change of sizes begins", func() bool { _, err := os.Lstat(former); return err == nil })
	require.NoError(t, b.KillAgent())
	require.FileExists(t, former, "the change has ended, so the test proves nothing")

	b.Record.Agent = box.Binary(t, "weir-agent")
	restart(t, b)
	b.Eventually("all endpoints ready", allReady(t, b, 20))
	require.NotZero(t, fresh.stop(), "new connections")
	tr.check(t, "over the upgrade")
}
