package changes

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachGuessMatchesItsExampleButNotItsNearMiss(t *testing.T) {
	require.NotEmpty(t, guesses)
	for _, g := range guesses {
		t.Run(g.example, func(t *testing.T) {
			require.NotEmpty(t, g.reason)
			require.NotEmpty(t, g.nearMiss)
			require.Regexp(t, g.pattern, g.example, g.reason)
			require.NotRegexp(t, g.pattern, g.nearMiss, g.reason)
		})
	}
}
