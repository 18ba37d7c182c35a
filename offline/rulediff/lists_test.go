package rulediff

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEditOfALongListShowsTheChangedItem(t *testing.T) {
	var excepts []string
	for i := range 200 {
		excepts = append(excepts, fmt.Sprintf("198.18.0.%d/32", i))
	}
	world := func(excepts []string) []Clause {
		return []Clause{{Place: "p", Effect: "allow", Direction: "egress", Peer: "0.0.0.0/0 (except " + strings.Join(excepts, ", ") + ")"}}
	}

	changes := Join(world(excepts), world(slices.Delete(slices.Clone(excepts), 77, 78)))
	require.Equal(t, []string{
		"p: adds allow of egress to 0.0.0.0/0 (except 198.18.0.0/32, 197 more, 198.18.0.199/32)",
		"p: removes allow of egress to 0.0.0.0/0 (except 198.18.0.0/32, 198.18.0.77/32, 197 more, 198.18.0.199/32)",
	}, linesFor(changes))
	require.Equal(t, world(excepts)[0].Peer, changes[1].Peers[0], "JSON has the whole list")

	require.Contains(t, linesFor(Join(nil, world(excepts)))[0], "198.18.0.10/32, 188 more, 198.18.0.199/32)")
}
