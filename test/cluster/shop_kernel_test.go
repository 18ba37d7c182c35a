package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// The commands of docs/cluster.md, with the results that they must have.
func TestTheShopOnThreeNodes(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	dir, err := os.MkdirTemp("/run", "weir-shop.") // with a dot, as from mktemp
	require.NoError(t, err)
	run := func(args ...string) string { return weir(t, append([]string{"lab", "--dir", dir}, args...)...) }
	down := sync.OnceValue(func() string { return run("down") })
	t.Cleanup(func() { down() })
	require.Contains(t, run("up", "../../examples/shop", "--nodes", "3", "--routing", "native", "--bpffs", env.BPFRoot), "node n2: shop/api, ops/scanner\n")
	l, err := lab.Open(dir)
	require.NoError(t, err)
	expected, err := os.Open("../../examples/shop/lab/expected.txt")
	require.NoError(t, err)
	defer expected.Close()
	want, err := lab.ReadTables(expected)
	require.NoError(t, err)
	probe := func() []lab.Difference {
		var got []lab.Table
		out := run("probe", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(out), &got), out)
		return lab.Compare(want, got)
	}
	require.Empty(t, probe())

	ask := func(args ...string) string {
		return weir(t, append([]string{"--socket", l.Nodes()[0].Socket()}, args...)...)
	}
	require.Regexp(t, `n3 .* 10\.77\.3\.0/24 +direct +198\.19\.0\.3 `, ask("node", "list"))
	for question, answer := range map[string]string{
		"fd00:77:2::3 shop/frontend:http": "ops/scanner -> shop/frontend 8080/TCP: deny",
		"198.19.0.3 shop/frontend:http":   "node:n3 -> shop/frontend 8080/TCP: deny",
		"node:n1 shop/frontend:http":      "node:n1 -> shop/frontend 8080/TCP: allow",
		"node:n1 10.77.1.2/32:8080":       "allow",
		"ops/console node:n2:22":          "ops/console -> node:n2 22/TCP: allow",
		"ops/console node:n2/ICMP":        "ops/console -> node:n2 ICMP: allow",
	} {
		require.Contains(t, ask(strings.Fields("why "+question)...), answer)
	}
	require.Contains(t, weir(t, "--socket", l.Nodes()[0].Socket(), "why", "shop/frontend", "shop/api:http"), "shop/frontend -> shop/api 9000/TCP: allow\n  egress of shop/frontend: allow")

	// A cut ends the traffic between its two nodes. Without its agent, n3 passes and drops
	// the same packets as before.
	require.Empty(t, run("cut", "n1", "n2")+run("stop", "n3"))
	lost := 0
	for _, d := range probe() {
		require.NotEqual(t, lab.CellAllowed, d.Got, d)
		to, _, _ := strings.Cut(d.To, ":")
		if ends := []*lab.Lab{l.NodeOf(d.From), l.NodeOf(to)}; d.Want == lab.CellAllowed || !slices.Contains(ends, l.Nodes()[2]) {
			require.ElementsMatch(t, l.Nodes()[:2], ends, d)
		}
		if d.Want == lab.CellAllowed {
			lost++
		}
	}
	require.Equal(t, 8, lost, "in both families: frontend to api, console to two ports of api, scanner to console")
	require.Empty(t, run("heal")+run("start", "n3"))
	for end := time.Now().Add(time.Minute); len(probe()) > 0; { // the nodes must find each other again
		require.True(t, time.Now().Before(end), "the table is still wrong")
	}

	l, err = lab.Open(dir)
	require.NoError(t, err)
	require.Empty(t, down()) // testutils checks for links and pins
	require.NoDirExists(t, dir)
	mounts, err := os.ReadFile("/proc/self/mounts")
	require.NoError(t, err)
	require.NotContains(t, string(mounts), dir)
	for _, n := range append(l.Nodes(), l) {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", max(n.Record.AgentPID, n.Record.ServerPID)))
		require.Error(t, err, "a process of %s still runs", n.Dir())
	}
}

// The commands of docs/services.md give the same table on one node and on three. So does the
// shop through the tunnel.
func TestTheLabProbesServices(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	const tunnel = " --nodes 3 --routing vxlan --agent-flag=--tunnel-underlay="
	labs := []string{"services", "services --nodes 3", "services" + tunnel + "ipv6", "shop" + tunnel + "ipv4"}
	if testmode.Long() {
		labs = append(labs, "services"+tunnel+"ipv4", "shop"+tunnel+"ipv6")
	}
	for _, line := range labs {
		args := strings.Fields("../../examples/" + line)
		text, err := os.ReadFile(args[0] + "/lab/expected.txt")
		require.NoError(t, err)
		want, err := lab.ReadTables(bytes.NewReader(text))
		require.NoError(t, err)
		dir, err := os.MkdirTemp("/run", "weir-services-")
		require.NoError(t, err)
		run := func(args ...string) string { return weir(t, append([]string{"lab", "--dir", dir}, args...)...) }
		down := sync.OnceValue(func() string { return run("down") })
		t.Cleanup(func() { down() })
		run(append([]string{"up", "--bpffs", env.BPFRoot}, args...)...)
		var got []lab.Table
		out := run("probe", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(out), &got), out)
		require.Empty(t, lab.Compare(want, got), line)
		require.Empty(t, down())
	}
}
