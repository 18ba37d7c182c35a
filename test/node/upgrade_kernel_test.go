package node

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// From the binaries of the last release to those of now, down and up again, under traffic that
// only policies of the API restrict; then back to nothing by the clean-up.
func TestUpgradeFromTheFormerVersionLosesAndOpensNothing(t *testing.T) {
	env := testutils.Kernel(t)
	release := box.LastRelease(t)
	b, web, client, stranger := twentyOf(t, env.BPFRoot, box.FormerBinaries(t, release))
	layout, err := pinned.PinnedLayout(bpf.Root{Path: b.Record.BPFRoot})
	require.NoError(t, err)
	b.Write("web.yaml", "")
	awaitPolicies(t, b)
	applyPolicy(t, b, webOnly+onlyAnswers)
	awaitPolicies(t, b, "client-ingress", "web", "web-egress")
	tr := startTraffic(t, b, web, client, stranger)
	expect(t, b, "under the former version", web, client, stranger)
	former := facts(t, b)
	if err := b.KillAgent(); err != nil {
		t.Fatal(err)
	}
	b.Record.Agent, b.Record.Plugin = box.Binary(t, "weir-agent"), box.Binary(t, "weir-cni")
	for range testmode.Size(2, 10) {
		restart(t, b)
		b.Eventually("all endpoints ready", allReady(t, b, 20))
		expect(t, b, "after the upgrade", web, client, stranger)
		if now := facts(t, b); now != former {
			t.Errorf("before\n%safter\n%s", former, now)
		}
		if err := b.StopAgent(); err != nil {
			t.Fatal(err)
		}
	}
	restart(t, b)
	b.Eventually("all endpoints ready", allReady(t, b, 20))
	awaitPolicies(t, b, "client-ingress", "web", "web-egress")
	requireNothingSetAside(t, b)
	checkAndCount(t, tr, "over the upgrade")
	downgradeAndReturn(t, b, release, layout, web, client, stranger)
	if err := b.StopAgent(); err != nil {
		t.Fatal(err)
	}
	removeAll(t, b, slices.Clone(b.Record.Pods))
	if code, out := run(t, b, nodeCommand(t, append([]string{b.Record.Agent, "cleanup"}, b.Record.AgentArgs...)...)); code != 0 {
		t.Fatalf("cleanup: exit code %d: %s", code, out)
	}
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) { // a link goes after its namespace
		left := leftOnNode(t, b)
		if len(left) == 0 {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the clean-up leaves %q", left)
		}
	}
}
