package service

import (
	"iter"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// unannounced is an iterator in the moment between a commit and its announcement.
type unannounced struct {
	statedb.ChangeIterator[*workload.Service]
}

func (unannounced) Next(statedb.ReadTxn) (iter.Seq2[statedb.Change[*workload.Service], statedb.Revision], <-chan struct{}) {
	return func(func(statedb.Change[*workload.Service], statedb.Revision) bool) {}, nil
}

func TestAChangeThatIsAnnouncedLateIsNotLost(t *testing.T) {
	db := statedb.New()
	table, err := statedb.NewTableAny(db, "services", func() []string { return nil }, func(*workload.Service) []string { return nil }, tables.ServiceByKey)
	require.NoError(t, err)
	txn := db.WriteTxn(table)
	changes, err := table.Changes(txn)
	require.NoError(t, err)
	known := txn.Commit()
	defer changes.Close()

	txn = db.WriteTxn(table)
	_, _, err = table.Insert(txn, &workload.Service{})
	require.NoError(t, err)
	now, visits := txn.Commit(), 0
	key := func(s *workload.Service) statedb.Query[*workload.Service] { return tables.ServiceByKey.Query(s.Key()) }
	for _, iterator := range []statedb.ChangeIterator[*workload.Service]{unannounced{}, changes} {
		eachChange(&known, now, table, iterator, key, func(_, _ *workload.Service) { visits++ })
	}
	require.Equal(t, 1, visits)
}
