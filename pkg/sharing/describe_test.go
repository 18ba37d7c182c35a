package sharing

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

// relabel gives the only pod of this node an object with a label, and a row with another one.
func (n *node) relabel(ofObject, ofRow string) {
	txn := n.cfg.Tables.Write()
	txn.PutPod(&workload.Pod{Namespace: "t", Name: "a", UID: "u", Workload: "Job/a", Labels: workload.Labels{{Key: "app", Value: ofObject}}})
	txn.Commit()

	row := runningRow(1, ofRow)
	row.Pod = endpoint.Pod{Namespace: "t", Name: "a", UID: "u"}
	n.putRows(row)
	pass(time.Second)
}

func (n *node) onlyEntry(t *testing.T) store.Endpoint {
	n.guard.Lock()
	defer n.guard.Unlock()
	require.Len(t, n.published, 1)
	return n.published[0]
}

func TestAnEntryDescribesItsPodOnceTheStoreAsks(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.relabel("web", "web")
		require.Nil(t, n.onlyEntry(t).Object)

		require.NoError(t, n.do(func() { n.takesObjects = true }))
		pass(time.Second)
		require.Equal(t, &workload.Pod{Workload: "Job/a", Labels: workload.Labels{{Key: "app", Value: "web"}}}, n.onlyEntry(t).Object)

		n.relabel(strings.Repeat("x", mostLabelBytes), "web")
		require.Nil(t, n.onlyEntry(t).Object)
	}, func(n *node) { n.cfg.Describe = true })
}

func TestOtherNodesLearnOfLabelsThatGetNoNumber(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.relabel("good", "good")
		n.slowDown()
		n.relabel("bad", "bad")
		require.True(t, n.hasPublished("good"))
		require.Equal(t, "bad", n.onlyEntry(t).Object.Labels[0].Value)

		pass(numberWait)
		require.Zero(t, n.onlyEntry(t).Identity, "it is withdrawn, and still runs")
	}, func(n *node) { n.cfg.Describe, n.takesObjects = true, true })
}
