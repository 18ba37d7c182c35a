//go:build soak

package node

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/atomicfile"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// To the maps of now and back to those of the former layout, by the command for that,
// with both versions' real binaries. New connections are opened all the time, and their
// answers pass only where the other pod's programs know them, of whichever version.
func TestGoingToTheFormerLayoutAndBackLosesAndOpensNothing(t *testing.T) {
	goBackAndForth(t, testutils.Kernel(t), box.LastLayout1, "1")
}

func TestGoingToLayout2AndBackLosesAndOpensNothing(t *testing.T) {
	goBackAndForth(t, testutils.Kernel(t), box.LastLayout2, "2")
}

func goBackAndForth(t *testing.T, env *testutils.Env, commit, layout string) {
	before := box.FormerBinaries(t, commit)
	b, web, client, stranger := twentyOf(t, env.BPFRoot, before)
	b.Write("answers.yaml", onlyAnswers)
	b.InForce(3)
	echoAnswers(t, web.Netns, 7)
	tr := startTraffic(t, b, web, client, stranger)
	var fresh []*asker
	for i, a := range web.Addresses {
		fresh = append(fresh, ask(t, client.Netns, netip.AddrPortFrom(a, 7), int64(10000*(i+1))))
	}
	newAgent := box.Binary(t, "weir-agent")
	for range times(2, 5) { // ports for new connections end after some more
		for _, agent := range []string{newAgent, filepath.Join(before, "weir-agent")} {
			if err := b.StopAgent(); err != nil {
				t.Fatal(err)
			}
			if agent != newAgent {
				// A killed agent leaves added lines in this file, which the older agent cannot read.
				line := "\n" + `{"id":60000,"labels":"k8s:app=late;"}`
				if err := atomicfile.AppendSync(filepath.Join(b.Dir(), "data", cache.FileName), []byte(line)); err != nil {
					t.Fatal(err)
				}
				if code, out := run(t, b, nodeCommand(t, append([]string{newAgent, "convert", "--to", layout}, b.Record.AgentArgs...)...)); code != 0 {
					t.Fatalf("convert: exit code %d: %s", code, out)
				}
				if left, _ := filepath.Glob(filepath.Join(b.Record.BPFRoot, "shapes", "*", "fast*")); len(left) > 0 {
					t.Errorf("convert left the fast path, whose fields the older agent does not update: %v", left)
				}
			}
			b.Record.Agent = agent
			if agent == newAgent { // killed in the middle of its first start over the former layout
				if err := b.StartAgent(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Duration(200+rand.IntN(500)) * time.Millisecond)
				if err := b.KillAgent(); err != nil {
					t.Fatal(err)
				}
			}
			restart(t, b)
			b.Eventually("all endpoints ready", allReady(t, b, 20))
			expect(t, b, "under "+agent, web, client, stranger)
			if aside := subjects(t, b, "map-set-aside"); len(aside) != 0 {
				t.Errorf("%s sets maps aside: %v", agent, aside)
			}
			if aside, err := atomicfile.ListAside(filepath.Join(b.Dir(), "data")); err != nil || len(aside) != 0 {
				t.Errorf("%s sets files aside: %v, %v", agent, aside, err)
			}
			at := fresh[0].next.Load()
			b.Eventually("new connections", func() bool { return fresh[0].next.Load() > at+200 })
		}
	}
	asked := 0
	for _, a := range fresh {
		asked += a.stop()
	}
	t.Logf("%d new connections", asked)
	tr.check(t, "over the conversions")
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
	newAgent, unfinished := box.Binary(t, "weir-agent"), 0
	former := filepath.Join(b.Record.BPFRoot, "maps", "weir_ct6_former")
	for round := range times(5, 20) {
		if err := b.StopAgent(); err != nil {
			t.Fatal(err)
		}
		if round > 0 {
			if code, out := run(t, b, nodeCommand(t, append([]string{newAgent, "convert", "--to", "1"}, b.Record.AgentArgs...)...)); code != 0 {
				t.Fatalf("convert: exit code %d: %s", code, out)
			}
		}
		b.Record.Agent = filepath.Join(before, "weir-agent")
		b.Record.AgentArgs = append(b.Record.AgentArgs, fmt.Sprintf("--conntrack-entries=%d", 40000+round))
		if err := b.StartAgent(); err != nil {
			t.Fatal(err)
		}
		b.Eventually("the change of sizes begins", func() bool { _, err := os.Lstat(former); return err == nil })
		time.Sleep(time.Duration(min(round, 1)*rand.IntN(500)) * time.Millisecond)
		if err := b.KillAgent(); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Lstat(former); err == nil {
			unfinished++
		}
		b.Record.Agent = newAgent
		restart(t, b)
		b.Eventually("all endpoints ready", allReady(t, b, 20))
	}
	if asked := fresh.stop(); asked == 0 || unfinished == 0 {
		t.Errorf("%d new connections, %d unfinished changes: the test proves nothing", asked, unfinished)
	}
	tr.check(t, "over the upgrades")
}
