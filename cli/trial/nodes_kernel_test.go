package trial

import (
	"net/netip"
	"testing"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// The maps are those of one node's agent; a pod of another node is judged with that node's.
func TestN64TheKernelSeesNodesAsThePodsOnThemDo(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("clang-19"))
	j := judge(t, env)
	s := simulate.Sketch{Cluster: "c", Mode: types.ModeAlways}
	for _, name := range []string{"n1", "n2"} {
		s.Pods = append(s.Pods, simulate.SketchedPod{Namespace: "x", Name: "on-" + name, Node: name})
		s.Hosts = append(s.Hosts, simulate.SketchedHost{Host: simulate.Host{Name: name, Node: name,
			Addrs: []netip.Addr{netip.MustParseAddr(map[string]string{"n1": "192.0.2.1", "n2": "192.0.2.2"}[name])}, Labels: labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))}})
	}
	c := cluster(t, s)
	if err := j.Take(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	end := func(name string) simulate.End { found, _ := c.Ends(name); return found[0] }
	for _, q := range []struct {
		from, to string
		want     types.Verdict
	}{{"n1", "x/on-n1", types.Allow}, {"n2", "x/on-n1", types.Deny}, {"n2", "x/on-n2", types.Allow}, {"n1", "x/on-n2", types.Deny}, {"n1", "x/on-n1", types.Allow}} {
		_, got, err := j.Ask(end(q.from), end(q.to), wtypes.ProtoTCP, 80)
		if err != nil {
			t.Fatal(err)
		}
		_, sim, err := c.Decide(end(q.from), end(q.to), wtypes.ProtoTCP, 80)
		if err != nil {
			t.Fatal(err)
		}
		if got.Verdict != q.want || sim.Verdict != q.want || got.Rule.Key() != sim.Rule.Key() {
			t.Errorf("%s -> %s: the kernel says %+v, the resolver %+v", q.from, q.to, got, sim)
		}
	}
}
