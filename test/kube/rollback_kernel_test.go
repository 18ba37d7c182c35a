//go:build kube

package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

var rollbackChecks = []check{
	{"idle connections still work", (*day).checkIdle},
	{"no pod of node1 has crashed", (*day).checkRestarts},
	{"no allowed connection breaks", flows("http|session|dns|udp|keep-alive|tls")},
	{"nothing denied passes", flows("denied-udp|denied-tcp|serve|denied-http|denied-tls")},
}

func TestRollbackAndUpgradeLoseNoProbe(t *testing.T) {
	upgradeAndRollBack(t, "", "")
}

func TestChainedRollbackAndUpgradeLoseNoProbe(t *testing.T) {
	upgradeAndRollBack(t, "flannel", "chained.enabled=true,chained.mode=enforce")
}

// upgradeAndRollBack goes from the last release to the tree, back, and up again, under the load of the day.
// The second upgrade meets what the release has made of the tree's files.
func upgradeAndRollBack(t *testing.T, network, values string) {
	releases := box.Releases(t)
	d := trial{day: startNodesWithRelease(t, true, network, releases[len(releases)-1])}
	d.must(fmt.Sprintf("helm install weir %q -n kube-system --set %q", d.chart, values))
	d.settle()

	d.rate = 500
	d.startWorkloads()
	defer d.check(rollbackChecks) // also if a step ends the test
	d.awaitEachFlow()

	steps := []struct{ command, chart string }{
		{fmt.Sprintf("helm upgrade weir install/chart -n kube-system --set %q", values), "install/chart"},
		{"helm rollback weir -n kube-system", d.chart},
		{"helm upgrade weir install/chart -n kube-system --reuse-values", "install/chart"},
	}
	for _, s := range steps {
		t.Log(time.Now().UTC().Format(time.TimeOnly), s.command)
		d.must(s.command)
		d.settle()
		d.requireAgentsOf(s.chart)

		d.scaleUpAndDown()
		d.awaitEachFlow()
		assert.NoError(t, d.checkWarnings())
	}
}

// requireAgentsOf checks that each node runs the version of a chart.
func (d *day) requireAgentsOf(chart string) {
	version := strings.TrimSpace(d.must(fmt.Sprintf("sed -n 's/^appVersion: //p' %q/Chart.yaml", chart)))
	agents := d.pods("labelSelector=app.kubernetes.io/name=weir")
	require.Len(d.t, agents, len(d.nodes))

	for _, p := range agents {
		require.Equal(d.t, "localhost/weir:"+version, p.Spec.Containers[0].Image)
	}
}
