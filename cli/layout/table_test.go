package layout

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATableLosesNoValueOnANarrowTerminal(t *testing.T) {
	head := []string{"POD", "AUDIT", "STATE", "REASON"}
	rows := [][]string{{"shop/web", "-", "ready", "-"}, {"shop/db", "-", "degraded", "the map is full"}}

	for width, want := range map[int]string{
		42: `
POD       AUDIT  STATE     REASON
shop/web  -      ready     -
shop/db   -      degraded  the map is full
`,
		41: `
POD       STATE     REASON
shop/web  ready     -
shop/db   degraded  the map is full
`,
		34: `
POD       STATE
shop/web  ready
shop/db   degraded
  REASON: the map is full
`,
	} {
		require.Equal(t, want, "\n"+Table(head, rows, width), "width %d", width)
	}
}

func TestEveryCellOfAGridStandsBelowTheNameOfItsColumn(t *testing.T) {
	grid := Grid{
		Corner:  "FROM",
		Columns: []string{"web:80", "db:5432", "world"},
		Rows:    [][]string{{"web", "-", "./I", "E"}, {"db", "B", "-", "."}},
	}

	for width, want := range map[int]string{
		28: `
FROM  web:80  db:5432  world
web   -       ./I      E
db    B       -        .
`,
		19: `
      web:80
      |  db:5432
      |  |    world
FROM  |  |    |
web   -  ./I  E
db    B  -    .
`,
		15: `
     web:80
     | db:5432
FROM | |
web  - ./I
db   B -

     world
FROM |
web  E
db   .
`,
	} {
		require.Equal(t, want, "\n"+strings.Join(grid.Blocks(width), "\n"), "width %d", width)
	}
}
