package cluster

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/offline/casefile"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/cases"
)

// The sampled cases of test/node, with every pod on a node of its own. Every cell is a real
// packet. A packet that is denied at egress never reaches the other node, so B shows as E.
func TestSampledCasesAcrossNodes(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	set, err := cases.Load()
	require.NoError(t, err)
	byWorld, want := map[string][]casefile.Case{}, 60
	for _, c := range set.Sample(want, cases.SuiteCyclonus, cases.SuiteGenNP) {
		byWorld[c.World] = append(byWorld[c.World], c)
	}
	if !testmode.Long() {
		byWorld, want = map[string][]casefile.Case{"big4": byWorld["big4"][:3]}, 3
	}
	played, cells := 0, 0
	for name, list := range byWorld {
		c := startWorld(t, env, set.Worlds[name])
		for _, one := range list {
			played, cells = played+1, cells+play(t, c, one, set.Worlds[name].Probes)
		}
		c.Close()
	}
	t.Logf("%d cases, %d cells", played, cells)
	require.Equal(t, want, played)
}

// spread makes room for a pool around each pod of the cases: every address in their pod
// networks becomes a block of four. The blocks of policies grow in the same way, so each
// contains the same pods as before.
func spread(t *testing.T, p netip.Prefix) netip.Prefix {
	a := p.Addr()
	if a.BitLen()-p.Bits() > 14 || !netip.MustParsePrefix("10.42.0.0/16").Contains(a) && !netip.MustParsePrefix("fd00:42::/48").Contains(a) {
		return p
	}
	all := a.AsSlice()
	last := all[len(all)-2:]
	require.Less(t, last[0], byte(64), "no room to spread %s", p)
	binary.BigEndian.PutUint16(last, binary.BigEndian.Uint16(last)<<2)
	a, _ = netip.AddrFromSlice(all)
	return netip.PrefixFrom(a, p.Bits()-2)
}

func startWorld(t *testing.T, env *testutils.Env, data *casefile.WorldData) *box.Cluster {
	var ports []lab.Port
	for _, p := range data.Probes {
		ports = append(ports, lab.Port(p))
	}
	o := box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{"world.yaml": box.WorldYAML(t, data)}}
	for _, x := range data.Externals {
		o.Hosts = append(o.Hosts, lab.Host{Name: x.Name, Addresses: []netip.Addr{netip.MustParseAddr(x.IP)}, Ports: ports})
	}
	nodes := lab.NodeSpecs(len(data.Pods))
	var pods []lab.Pod
	for i, p := range data.Pods {
		a := netip.MustParseAddr(p.IP)
		nodes[i].Pools = []netip.Prefix{spread(t, netip.PrefixFrom(a, a.BitLen()))}
		pods = append(pods, lab.Pod{Namespace: p.Namespace, Name: p.Name, Node: nodes[i].Name, Ports: ports})
	}
	return box.StartCluster(t, o, nodes, pods...)
}

var block = regexp.MustCompile(`"[0-9a-f.:]+/[0-9]+"`)

// play puts a case in force, compares its cells, and returns their number.
func play(t *testing.T, c *box.Cluster, one casefile.Case, probes []casefile.Probe) int {
	step, text := one.Steps[0], ""
	for _, op := range step.Do {
		require.NotNil(t, op.Apply, one.ID)
		text += "---\n" + block.ReplaceAllStringFunc(string(op.Apply), func(quoted string) string {
			return strconv.Quote(spread(t, netip.MustParsePrefix(strings.Trim(quoted, `"`))).String())
		}) + "\n"
	}
	c.Boxes[0].Write("case.yaml", text)
	c.InForce(len(step.Do))
	source := func(name string) lab.Source {
		s, err := c.Source(strings.TrimPrefix(name, "ext/"))
		require.NoError(t, err)
		return s
	}
	cells := step.Cells(probes)
	results := make([]lab.Result, len(cells))
	for i, cell := range cells {
		from, to := source(cell.From), source(cell.To)
		results[i] = lab.Result{From: from, Flow: lab.Flow{Proto: cell.Probe.Proto, Src: netip.AddrPortFrom(from.Addrs[0], 0), Dst: netip.AddrPortFrom(to.Addrs[0], cell.Probe.Port)}}
	}
	denials, err := lab.Send(t.Context(), c.Agents(), results, lab.ProbeOptions{Timeout: time.Second})
	require.NoError(t, err)
	var wrong []string
	for i, r := range results {
		want := strings.ReplaceAll(string(cells[i].Want), lab.CellBoth, lab.CellEgress)
		if got := lab.Letter(r, denials[r.Flow]); got != want {
			wrong = append(wrong, fmt.Sprintf("%s: want %s, got %s (%v)", cells[i], want, got, r.Err))
		}
	}
	if len(wrong) > 0 {
		t.Errorf("%s (%s): %d of %d cells: %s", one.ID, one.Title, len(wrong), len(cells), strings.Join(wrong[:min(5, len(wrong))], "; "))
	}
	c.Boxes[0].Write("case.yaml", "")
	c.InForce(0)
	return len(cells)
}
