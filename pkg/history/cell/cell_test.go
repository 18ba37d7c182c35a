package cell

import (
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestOnlyACordonedOrDeletedNodeIsLeaving(t *testing.T) {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	txn := rows.Write()
	txn.PutNode(&workload.Node{Name: "open"})
	txn.PutNode(&workload.Node{Name: "cordoned", Cordoned: true})
	txn.Commit()

	for node, want := range map[string]bool{"open": false, "cordoned": true, "deleted": true} {
		require.Equal(t, want, CopyConfig{Node: node}.isLeaving(rows), node)
	}
}
