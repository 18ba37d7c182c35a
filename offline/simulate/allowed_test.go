package simulate

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// allowedCells returns the letters of the cells that allow something, by "ROW>COLUMN".
func allowedCells(t Table) map[string]string {
	cells := map[string]string{}
	for _, row := range t.Rows {
		for i, column := range t.Columns {
			if letters := row.Cell(i); strings.ContainsAny(letters, ".R") {
				cells[row.Name+">"+column] = letters
			}
		}
	}
	return cells
}

func TestAnAllowedTableHasTheCellsOfTheWholeOneThatAllow(t *testing.T) {
	for _, s := range []Sketch{village(), town(5)} {
		whole, err := build(t, s).Tables(Query{}, s.Ports())
		require.NoError(t, err)
		allowed, err := build(t, s).AllowedTable(s.Ports())
		require.NoError(t, err)

		require.NotEmpty(t, allowedCells(allowed))
		require.Equal(t, allowedCells(whole[0]), allowedCells(allowed))
	}
}

func TestAPodThatDeniesByDefaultIsOnlyAskedAboutItsPeers(t *testing.T) {
	g := newGrouping(Query{}, false, build(t, town(50)))
	sources := g.sources()

	var asked []string
	for _, from := range newSourceIndex(sources).narrow(sources, sources[7]) {
		asked = append(asked, from.name())
	}
	require.Equal(t, []string{"ns-0/0", NodeName}, asked)
}

func TestATableGivesUpAtItsLimit(t *testing.T) {
	s := town(20)
	_, err := build(t, s).Tables(Query{MaxColumns: 5}, s.Ports())
	require.EqualError(t, err, "the table would have more than 5 columns")
	_, err = build(t, s).allowedTable(s.Ports(), 5)
	require.ErrorContains(t, err, "allow more than 5 combinations")
}
