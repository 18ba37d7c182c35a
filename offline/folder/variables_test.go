package folder

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAVariableCountsOnlyForTheFieldsAroundIt(t *testing.T) {
	lines := linesIfVariables([]byte(`port: wrong
fromCIDR:
- 192.0.2.0/99
- ${LAN}
name: web`))

	var found []int
	for number := range len(lines) + 2 {
		if hasVariable(lines, number) {
			found = append(found, number)
		}
	}
	require.Equal(t, []int{2, 4}, found)
}
