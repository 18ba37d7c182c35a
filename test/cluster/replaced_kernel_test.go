package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestADeadNodeObjectDoesNotCutItsSuccessorOff(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	for _, routing := range []string{"native", "vxlan"} {
		p := startPair(t, env, "--routing="+routing)
		specs := lab.NodeSpecs(3)
		for _, dead := range []lab.NodeSpec{ // their names sort first
			{Name: "has-address", Uplink: specs[1].Uplink, Pools: specs[2].Pools},
			{Name: "has-prefix", Uplink: specs[2].Uplink, Pools: specs[1].Pools},
		} {
			text, err := lab.NodeObjects([]lab.NodeSpec{dead})
			require.NoError(t, err)
			p.n1.Write(dead.Name+".yaml", strings.Replace(text, "status:\n", "status:\n    conditions: [{type: Ready, status: Unknown}]\n", 1))
			for _, b := range p.Boxes {
				awaitWarning(t, b, "Node "+dead.Name+" seems to be left over")
				b.Eventually("the routes are planned again", func() bool { return strings.Contains(weir(t, "--socket", b.Socket(), "node", "list"), dead.Name) })
			}
			p.awaitTraffic(p.a, p.b)
			p.awaitTraffic(p.b, p.a)
		}
		t.Log(weir(t, "--socket", p.n1.Socket(), "status"))
		p.Close()
	}
}
