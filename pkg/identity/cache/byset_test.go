package cache

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
)

func TestSetsWithTheSameHashStayApart(t *testing.T) {
	x, y := labels.New("k8s", "x", "1"), labels.New("k8s", "y", "2")
	both := []*number{{array: labels.LabelArray{x, y}}, {array: labels.LabelArray{y, x}}} // the hash ignores the order
	require.Equal(t, hashOf(both[0].array), hashOf(both[1].array))
	for i, goes := range both {
		var m bySet[*number]
		for _, n := range both {
			require.Nil(t, m.get(n.array))
			m.add(n)
		}
		require.Same(t, goes, m.get(goes.array))
		m.remove(goes.array)
		m.remove(goes.array)
		require.Nil(t, m.get(goes.array))
		stays := both[1-i]
		require.Same(t, stays, m.get(stays.array))
		m.remove(stays.array)
		require.Zero(t, len(m.hashed)+len(m.clashes))
	}
}
