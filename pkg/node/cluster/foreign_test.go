package cluster

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestThePodOfADeletedNodeIsNoReasonToSetPodCIDRs(t *testing.T) {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	c := &Cluster{tables: rows}
	address := netip.MustParseAddr("10.244.2.9")
	known := []*Path{{Prefix: netip.MustParsePrefix("10.244.1.0/24")}}

	txn := rows.Write()
	txn.PutNode(&workload.Node{Name: "n2"})
	txn.PutPod(&workload.Pod{Namespace: "t", Name: "db", Node: "n2", IPs: []netip.Addr{address}})
	txn.Commit()
	assert.Equal(t, address, c.podOutside(rows.DB.ReadTxn(), known))

	txn = rows.Write()
	txn.DeleteNode("n2")
	txn.Commit()
	assert.Zero(t, c.podOutside(rows.DB.ReadTxn(), known))
}
