package cell

import (
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestNodeLabelsFollowTheNode(t *testing.T) {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	present := Config{Node: "n1"}.nodeLabels(rows)
	require.Empty(t, present())
	for _, zone := range []string{"a", "b"} {
		w := rows.Write()
		w.PutNode(&workload.Node{Name: "n1", Labels: map[string]string{"zone": zone}})
		w.PutNode(&workload.Node{Name: "n2", Labels: map[string]string{"rack": "1"}})
		w.Commit()
		require.Equal(t, []string{"k8s:zone=" + zone}, present().Strings())
	}
	require.Zero(t, testing.AllocsPerRun(100, func() { present() }))
}
