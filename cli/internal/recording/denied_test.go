package recording

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/internal/history"
)

func TestNothingToAddNeedsTheDenialsOfAllPresentNodes(t *testing.T) {
	recordOf := func(n history.Coverage) *history.Record {
		return &history.Record{Nodes: []history.Coverage{{Node: "n1"}, n}}
	}

	require.ErrorContains(t, missingNode(recordOf(history.Coverage{Node: "n2", Problem: "no answer"})), "node n2 are missing: no answer")
	require.NoError(t, missingNode(recordOf(history.Coverage{Node: "n2", Problem: "no answer", Gone: true})))
	require.NoError(t, missingNode(recordOf(history.Coverage{Node: "(relay's volume)", Problem: "it is full"})))
}
