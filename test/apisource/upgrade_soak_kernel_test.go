//go:build soak

package apisource

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// release is the files of one version.
type release struct{ manifest, operator, agent string }

func TestNoVerdictChangesInAnyOrderOfAnUpgradeAndTheWayBack(t *testing.T) {
	last := box.LastRelease(t)
	former := release{
		manifest: filepath.Join(box.FormerSource(t, last), "install/weir.yaml"),
		operator: box.FormerOperator(t, last),
		agent:    filepath.Join(box.FormerBinaries(t, last), "weir-agent"),
	}
	current := release{box.Tree(t, "install/weir.yaml"), box.Binary(t, "weir-operator"), box.Binary(t, "weir-agent")}

	f := newFleet(t, testutils.Kernel(t, apiserver.Needs()...))
	f.grant(former.manifest)
	f.operatorProgram = former.operator
	f.startOperator()
	for _, b := range f.agents {
		b.Record.Agent = former.agent
	}
	f.startAgents()
	stop := f.startStreams()

	// The parts are the three agents, the operator and the rights. Only the first upgrade finds the former CRDs.
	for _, order := range [][]int{{0, 1, 2, 3, 4}, {4, 3, 0, 1, 2}, f.random.Perm(5)} {
		f.replaceParts(order, current)
		f.awaitScope(true)
		f.replaceParts(order, former)
		f.awaitScope(true)
	}
	stop()
}

// replaceParts checks after each part that a new pod of the node without an agent gets its rights.
func (f *fleet) replaceParts(order []int, to release) {
	for _, part := range order {
		switch part {
		case len(f.agents):
			f.t.Log("the operator becomes", to.operator)
			f.killOperator()
			f.operatorProgram = to.operator
			f.startOperator()
		case len(f.agents) + 1:
			f.t.Log("the rights become those of", to.manifest)
			f.grant(to.manifest)
		default:
			f.t.Log("an agent becomes", to.agent)
			f.agents[part].Record.Agent = to.agent
			f.restart(f.agents[part])
		}

		pod := f.runBare("new-"+time.Now().Format("150405.000"), "friend")
		for _, server := range f.servers {
			f.awaitVerdict(pod, server, true)
		}
	}
}
