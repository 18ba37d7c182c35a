package recording

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
)

func TestNothingToAddNeedsTheDenialsOfAllPresentNodes(t *testing.T) {
	recordOf := func(n history.Coverage) *history.Record {
		return &history.Record{Nodes: []history.Coverage{{Node: "n1"}, n}}
	}

	require.ErrorContains(t, missingNode(recordOf(history.Coverage{Node: "n2", Problem: "no answer"})), "node n2 are missing: no answer")
	require.NoError(t, missingNode(recordOf(history.Coverage{Node: "n2", Problem: "no answer", Gone: true})))
	require.NoError(t, missingNode(recordOf(history.Coverage{Node: "(relay's volume)", Problem: "it is full"})))
}

func TestTheDenialOfAnUnknownClientIsCounted(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	db := gen.EventPeer{IP: "10.1.0.2", Port: 5432, Pod: "shop/db", Labels: []string{"k8s:app=db", "k8s:io.kubernetes.pod.namespace=shop"}}
	client := gen.EventPeer{IP: "10.1.1.2", Labels: []string{"reserved:unknown-pod"}}

	for age, want := range map[time.Duration]int{time.Minute: 1, 2 * time.Hour: 0} {
		event := gen.Event{Time: now.Add(-age), Verdict: gen.VerdictDeny, Direction: gen.DirectionIngress, Proto: "TCP", Source: client, Destination: db}
		row, ok := history.RowOf(&event, nil)
		require.True(t, ok)
		record := &history.Record{Until: now}
		record.Add(row)

		open := openDenialsOf(record, Query{}, "--live")
		require.Empty(t, open.Denials)
		require.Equal(t, want, open.Unknown, age)
	}
}
