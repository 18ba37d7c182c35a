package node

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	hooks "github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// movedLinks reports whether TCX runs the programs of some, and of all, pods; with tcx
// false whether cls_bpf does.
func movedLinks(t *testing.T, b *box.Box, tcx bool) (some, all bool) {
	t.Helper()
	err := b.Node().Do(func() error {
		hosts, err := link.List()
		all = err == nil
		for _, h := range hosts {
			moved, err := hooks.Moved(h.Index, tcx)
			if err != nil {
				return err
			}
			some, all = some || moved, all && moved
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return some, all
}

// Programs go from cls_bpf to TCX and back, each time over agents that are killed half
// way, and nobody notices.
func TestProgramsMoveUnderTraffic(t *testing.T) {
	env := testutils.Kernel(t)
	b, web, client, stranger := trio(t, env)
	tr := startTraffic(t, b, web, client, stranger)
	args := b.Record.AgentArgs
	for _, tcx := range []bool{true, false, true} {
		when := fmt.Sprintf("--tcx=%t", tcx)
		b.Record.AgentArgs = append(slices.Clone(args), when)
		for _, end := range []func() error{b.StopAgent, b.KillAgent} {
			if err := end(); err != nil {
				t.Fatal(err)
			}
			restart(t, b)
			b.Eventually(when+": some are moved", func() bool { some, _ := movedLinks(t, b, tcx); return some })
		}
		b.Eventually(when+": all are moved", func() bool { _, all := movedLinks(t, b, tcx); return all })
		expect(t, b, when, web, client, stranger)
	}
	tr.check(t, "over the moves")
	cleanUpUnderTraffic(t, b, web, stranger)
}

// Programs that have reached their place stay there when the agent is stopped or killed,
// follow the policy of the next agent, and go with the clean-up.
func TestRestartKillAndCleanUpWithBothKindsOfAttachment(t *testing.T) {
	for _, tcx := range []bool{false, true} {
		t.Run(fmt.Sprintf("tcx=%t", tcx), func(t *testing.T) {
			b, web, client, stranger := trio(t, testutils.Kernel(t), fmt.Sprintf("--tcx=%t", tcx))
			inPlace := func() bool { _, all := movedLinks(t, b, tcx); return all }
			check := func(when string) {
				t.Helper()
				if !inPlace() {
					t.Errorf("%s: programs have left their place", when)
				}
				expect(t, b, when, web, client, stranger)
			}
			tr := startTraffic(t, b, web, client, stranger)
			b.Eventually("all are in their place", inPlace)
			for how, end := range map[string]func() error{"stopped": b.StopAgent, "killed": b.KillAgent} {
				if err := end(); err != nil {
					t.Fatal(err)
				}
				check(how)
				restart(t, b)
				b.Eventually("all endpoints ready", allReady(t, b, 3))
				check(how + " and started")
			}
			tr.check(t, "over the restarts")

			b.Write("all.yaml", policyYAML("x", "all", "web", "ingress: [{ports: [{port: 80}]}]"))
			b.InForce(2)
			if all, _ := reaches(b, stranger, web, http80); !all {
				t.Error("a new policy is not in force")
			}
			cleanUpUnderTraffic(t, b, web, stranger)
		})
	}
}

// cleanUpUnderTraffic checks that the clean-up leaves nothing and lets no denied packet by.
func cleanUpUnderTraffic(t *testing.T, b *box.Box, web, stranger *lab.AttachedPod) {
	t.Helper()
	sink := newSink(t, web.Netns, udp9)
	stop := hammer(t, stranger.Netns, netip.AddrPortFrom(web.Addresses[0], udp9))
	if err := b.StopAgent(); err != nil {
		t.Fatal(err)
	}
	if code, out := run(t, b, nodeCommand(t, append([]string{b.Record.Agent, "cleanup"}, b.Record.AgentArgs...)...)); code != 0 {
		t.Fatalf("cleanup: exit code %d: %s", code, out)
	}
	b.Eventually("the clean-up leaves nothing", func() bool { return len(leftOnNode(t, b)) == 0 })
	if sent, got := stop(), sink.close(); sent == 0 || got != 0 {
		t.Errorf("%d of %d denied datagrams arrived during the clean-up", got, sent)
	}
}
