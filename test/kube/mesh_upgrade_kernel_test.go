//go:build kube

package kube

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

const (
	releaseWithoutMesh   = "56abf84f"
	firstReleaseWithMesh = "131f3fd0"

	awaitRollout = "kubectl -n kube-system rollout status daemonset/weir deployment/weir-operator"
	rotateInEast = "weir encryption rotate --live --context east --wait 2m"
)

func TestMeshWithEncryptionAfterAnUpgrade(t *testing.T) {
	images := t.TempDir()
	chart := packRelease(t, releaseWithoutMesh, images)
	more := extras{images: fmt.Sprintf("build/weir-image.tar %q/*.tar", images)}
	g := &meshGuide{mesh: startMeshWithChart(t, more, chart, "routing=vxlan,encryption=wireguard")}
	g.east.addNode()
	g.east.eventually("bin/weir status --all-nodes")
	g.openShops()
	stopCapture := g.captureLink()

	// After two rotations, the generations of keys differ by an even number, which a join must repair.
	g.eventually(rotateInEast)
	g.eventually(rotateInEast)

	for _, c := range []*cluster{g.east, g.west} {
		refusal := g.must("weir mesh join east west --yes || echo exit $?")
		require.Regexp(t, `(?s)in `+c.site.context+`, the agents of node1.* are too old.*exit 1`, refusal)
		c.must("helm upgrade weir install/chart -n kube-system --reuse-values; " + awaitRollout)
	}
	g.join()
	g.equalLabelsGainNothing()
	g.follow("Allow the clients")
	g.eventually(reach("east", "deployment/web", "west", "api"))

	g.eventually(rotateInEast)
	g.west.must("kubectl -n kube-system rollout restart daemonset/weir deployment/weir-operator; " + awaitRollout)
	g.must(reach("east", "deployment/web", "west", "api"))
	g.eventually("weir mesh status; for c in east west; do weir encryption status --live --context $c; weir status --live --context $c; done")
	stopCapture()

	// The way back, by the notes on a downgrade.
	g.follow("Leave")
	g.east.must("helm rollback weir -n kube-system; " + awaitRollout)
	g.eventually("weir status --live; weir encryption status --live")
	g.must(reach("east", "deployment/web", "east", "api"))
	g.must(reach("east", "batch", "east", "api") + timesOut)
}

func TestMeshIsUpgradedOneClusterAtATime(t *testing.T) {
	images := t.TempDir()
	chart := packRelease(t, firstReleaseWithMesh, images)
	more := extras{images: fmt.Sprintf("build/weir-image.tar %q/*.tar", images)}
	g := &meshGuide{mesh: startMeshWithChart(t, more, chart, "routing=vxlan")}
	g.openShops()

	g.must(box.FormerBinaries(t, firstReleaseWithMesh) + "/real/weir mesh join east west")
	g.follow("Allow the clients")
	g.follow("Share a Service")
	usual := func() {
		g.awaitAnswers("east", "east")
		g.awaitAnswers("west", "east west")
	}
	usual()

	fromEast, fromWest := g.keepCalling(g.east), g.keepCalling(g.west)
	for _, c := range []*cluster{g.east, g.west} {
		c.must("helm upgrade weir install/chart -n kube-system --reuse-values; " + awaitRollout)
		g.eventually("weir mesh status --context " + c.site.context)
		usual()
	}
	assert.Contains(t, g.must("weir mesh status"), "repeat weir mesh join")
	g.t.Log(g.must("weir mesh join east west"))
	assert.Equal(t, "east", fromEast())
	assert.Equal(t, "east west", fromWest())

	g.east.must("kubectl -n kube-system scale deployment weir-operator --replicas=0; " + awaitNoOperator)
	require.Equal(t, "west", lastLine(g.follow("Fail over")))
}

// keepCalling starts a client of the Service api. answers returns who has answered it, and "failed" if a call has.
func (g *meshGuide) keepCalling(c *cluster) (answers func() string) {
	ip := c.must("kubectl -n shop get service api -o jsonpath={.spec.clusterIP}")
	script := "while sleep 0.1; do echo $(timeout 5 wget -qO- " + ip + " 2>/dev/null || echo failed); done >/calls 2>&1 </dev/null &"
	c.must("kubectl -n shop exec deployment/web -- sh -c '" + script + "'")

	return func() string {
		const calls = "kubectl -n shop exec deployment/web -- cat /calls | sort | "
		g.t.Logf("calls from %s:\n%s", c.site.context, c.must(calls+"uniq -c"))
		return strings.TrimSpace(c.must(calls + "uniq | xargs"))
	}
}

// captureLink watches the link of the nodes. stop checks that pods' packets crossed it only inside WireGuard.
func (m *mesh) captureLink() (stop func()) {
	const tunnelPort, wireGuardPort = 8472, 51870
	pods4 := netip.MustParsePrefix("10.0.0.0/14")
	pods6 := netip.MustParsePrefix("fd00::/30")

	plain := map[string]int{}
	encrypted := 0
	stopCapture := box.Capture(m.t, lab.Netns(m.outside.Path()), func(p box.Packet) {
		switch {
		case p.UDPPort == wireGuardPort || p.UDPPort == wireGuardPort+1:
			encrypted++
		case p.UDPPort == tunnelPort || pods4.Contains(p.Destination) || pods6.Contains(p.Destination):
			plain[fmt.Sprint(p.Source, " to ", p.Destination, ", UDP port ", p.UDPPort)]++
		}
	})

	return func() {
		stopCapture()
		assert.Empty(m.t, plain, "plaintext")
		assert.Positive(m.t, encrypted)
	}
}
