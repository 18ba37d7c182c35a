package laptop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/operator/crds"
	keeper "github.com/weirnet/weir/operator/history"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	showHistory  = "weir flows history --live"
	wholeHistory = showHistory + " --require-coverage"
)

// keptFleet runs the operator's controller in the test, by a clock that the test moves.
type keptFleet struct {
	*fleet
	keeper *keeper.Keeper
	ahead  time.Duration
}

func TestTheHistoryOutlivesItsNodes(t *testing.T) {
	f := &keptFleet{fleet: newFleet(t, testutils.Kernel(t, apiserver.Needs("helm")...).Path())}
	stays := f.join(t, "stays", 10)
	f.run(t, 0, wholeHistory, "nodes that have left are unknown")

	require.NoError(t, crds.EnsureHistory(t.Context(), dynamic.NewForConfigOrDie(f.config(t, "weir-operator", "any"))))
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	f.keeper = keeper.New(t.Context(), &group, f.client(t, "weir-operator", "any"), "network", history.DefaultDays)
	f.keeper.Now = func() time.Time { return time.Now().Add(f.ahead) }
	f.awaitObjects(t, 1)
	stays.writeCopy(t.Context())

	t.Run("an agent reaches only its own copy", f.agentsAreKeptApart)
	t.Run("a user without the right is told so", f.withoutTheRight)
	t.Run("departed nodes keep their rows, and lost ones are named", f.nodesDepart)
	t.Run("a damaged archive is a gap, and all expires", f.archivesExpire)
	t.Run("a growing cluster shrinks the copies", f.roomIsShared)
}

func (f *keptFleet) syncUntil(t *testing.T, holds func([]copies.Object) bool) (all []copies.Object) {
	t.Helper()
	objects := f.objects(t)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, f.keeper.Sync(t.Context()))
		var err error
		all, err = objects.List(t.Context())
		require.NoError(c, err)
		require.True(c, holds(all))
	}, time.Minute, 100*time.Millisecond)
	return all
}

func objectNamed(all []copies.Object, name string) copies.Object {
	return all[slices.IndexFunc(all, func(o copies.Object) bool { return o.Name == name })]
}

func (f *keptFleet) awaitObjects(t *testing.T, ofNodes int) []copies.Object {
	return f.syncUntil(t, func(all []copies.Object) bool { return len(all) == copies.Archives+ofNodes })
}

func (f *keptFleet) agentsAreKeptApart(t *testing.T) {
	own := k8s.At[copies.Object](f.client(t, "weir", "stays"), copies.Path)
	other := k8s.At[copies.Object](f.client(t, "weir", "other"), copies.Path)
	var named copies.Object
	named.Name = "stays"

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := other.Patch(t.Context(), named, "metadata", struct{}{})
		assert.ErrorContains(c, err, "only the WeirHistory of its own node")
	}, time.Minute, 100*time.Millisecond)

	stored, err := f.objects(t).Get(t.Context(), "stays")
	require.NoError(t, err)
	_, err = own.Patch(t.Context(), stored, "spec", copies.Spec{MaxBytes: 1 << 20})
	assert.ErrorContains(t, err, "only the operator")
	_, err = own.Patch(t.Context(), stored, "spec", map[string]string{"inherited": stored.Copy.Record})
	assert.ErrorContains(t, err, "only the operator")
	_, err = own.Patch(t.Context(), stored, "copy", copies.Copy{Record: strings.Repeat("a", 256<<10+1)})
	assert.ErrorContains(t, err, "larger than spec.maxBytes")
	_, err = own.List(t.Context())
	assert.ErrorContains(t, err, "forbidden")

	read, err := own.Patch(t.Context(), named, "metadata", struct{}{})
	require.NoError(t, err)
	assert.Equal(t, stored.ResourceVersion, read.ResourceVersion, "an empty patch writes nothing")
}

func (f *keptFleet) withoutTheRight(t *testing.T) {
	f.grant(t, "ann", "list", "pods")
	f.grant(t, "ann", "create", "pods/exec")
	f.run(t, 0, wholeHistory+" --as ann --agent-namespace network", "you may not list weirhistories.weir.net")
	assert.NotContains(t, f.run(t, 0, wholeHistory), "unknown")
}

func (f *keptFleet) nodesDepart(t *testing.T) {
	drained, dead := f.join(t, "drained", 30), f.join(t, "dead", 50)
	f.join(t, "brief")
	for _, o := range f.awaitObjects(t, 4) {
		if !copies.IsArchive(o.Name) {
			assert.Equal(t, o.Name == "stays", copies.JoinedOf(&o.ObjectMeta).IsZero(), o.Name)
		}
	}
	f.run(t, 0, "kubectl cordon drained dead")
	drained.drained, dead.drained = true, true
	drained.writeCopy(t.Context())
	dead.writeCopy(t.Context())

	// This node takes pods again after its agent's last copy.
	f.run(t, 0, "kubectl uncordon dead")
	f.syncUntil(t, func(all []copies.Object) bool { return !objectNamed(all, "dead").Copy.Drained })

	const suggestion = "set -o pipefail; weir policy suggest --live 2>/dev/null | grep -v '^ *#'"
	before := f.run(t, 0, suggestion, "suggested-app-30", "suggested-app-50")

	f.leave(t, "drained")
	f.run(t, 0, wholeHistory+" --since 1s")

	f.kubelet.Sockets.Delete("weir-dead")
	f.run(t, 2, wholeHistory, "node dead: its record ends at .* does not answer")
	assert.Equal(t, before, f.run(t, 0, suggestion))
	f.run(t, 2, "weir flows denied --live", "the denials of node dead are missing")

	// The pod of an agent outlasts its Node.
	f.run(t, 0, "kubectl delete node dead")
	assert.NotContains(t, f.run(t, 0, "weir flows denied --live"), "does not answer")
	f.run(t, 0, "kubectl -n network delete pod weir-dead --force --grace-period=0")

	f.leave(t, "brief")
	f.syncUntil(t, func(all []copies.Object) bool { return !objectNamed(all, "brief").Spec.Left.IsZero() })

	answersAreWhole := func() {
		assert.Equal(t, before, f.run(t, 0, suggestion))
		f.run(t, 2, wholeHistory)
		gaps := f.run(t, 0, showHistory, "gap: node dead: its agent was gone by .* its record ends at", "gap: node brief: its agent was gone by .* is lost")
		assert.NotContains(t, gaps, "node drained")
	}
	answersAreWhole()

	f.syncUntil(t, func(all []copies.Object) bool {
		f.ahead += 5 * time.Minute
		return len(all) == copies.Archives+1
	})
	answersAreWhole()
}

func (f *keptFleet) archivesExpire(t *testing.T) {
	f.run(t, 0, `kubectl patch weirhistory weir-departed-3 --type merge -p '{"copy": {"record": "damaged"}}'`)
	f.run(t, 0, showHistory, "gap: .*weir-departed-3 cannot be read")

	f.ahead += 25 * time.Hour
	f.awaitObjects(t, 1)
	f.run(t, 0, showHistory, "gap: .*the rows in weir-departed-3 are lost")

	f.ahead += (history.DefaultDays + 1) * 24 * time.Hour
	f.awaitObjects(t, 1)
	assert.NotContains(t, f.run(t, 0, wholeHistory), "app-50")
}

func (f *keptFleet) roomIsShared(t *testing.T) {
	const nodes = 300
	var workloads []int
	for i := range 250 {
		workloads = append(workloads, 100+20*i)
	}
	busy := f.join(t, "busy", workloads...)
	f.awaitObjects(t, 2)
	busy.writeCopy(t.Context())

	for i := 2; i < nodes; i++ {
		f.addPod(t, fmt.Sprint("weir-", i), "weir", fmt.Sprint("n", i))
	}
	all := f.awaitObjects(t, nodes)
	sum := 0
	for _, o := range all {
		sum += o.Spec.MaxBytes + 1024
	}
	assert.Less(t, sum, 64<<20)

	shrunk := objectNamed(all, "busy")
	record, err := copies.Unpack(shrunk.Copy.Record)
	require.NoError(t, err)
	lost := int(record.Nodes[0].Watched[0].Lost)
	assert.Positive(t, lost)
	assert.Equal(t, len(workloads)*2*callsEach, len(record.Rows())+lost)

	busy.drained = true
	busy.writer.Step(t.Context(), time.Now())
	shrunk, err = f.objects(t).Get(t.Context(), "busy")
	require.NoError(t, err)
	assert.True(t, shrunk.Copy.Drained, "the agent learns of its new room")
}

func (s *scene) startHistoryOperator(t testing.TB, kubeconfig string) *apiserver.Process {
	return box.Daemon(t, s.netns, filepath.Join(t.TempDir(), "operator.log"), box.Binary(t, "weir-operator"), "--kubeconfig="+kubeconfig,
		"--namespace=network", "--history-days=35", "--webhook-addr=", "--health-addr=")
}

func (s *enforced) historyOutlivesDisk(t *testing.T) {
	s.startHistoryOperator(t, s.server.Admin)
	s.await(t, "kubectl get weirhistories", "n1")
	node := s.Boxes[0]
	s.restartAgent(t, node, "--history-copy")

	require.True(t, s.reaches(s.deploy(t, 0, "blog", "monthly"), payments))
	const call = `blog/monthly .*203\.0\.113\.50`
	s.run(t, 0, showHistory, call)
	require.NoError(t, node.StopAgent())
	s.run(t, 0, showHistory, call, "node n1: its record ends at")
	s.run(t, 2, "weir check enforcement --live", "the connections of node n1 are missing")

	files, err := filepath.Glob(filepath.Join(node.Dir(), "data", "history.*"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		require.NoError(t, os.Remove(file))
	}
	s.restartAgent(t, node)
	s.await(t, "weir flows history --socket "+node.Socket(), call)

	node.Record.AgentArgs = slices.DeleteFunc(node.Record.AgentArgs, func(flag string) bool { return flag == "--history-copy" })
}
