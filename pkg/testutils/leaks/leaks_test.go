package leaks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func stuck(until chan struct{}) { <-until }

func TestAGoroutineThatStaysFailsTheTests(t *testing.T) {
	var out strings.Builder
	end := make(chan struct{})
	leak := func() int { go stuck(end); return 0 }
	require.Equal(t, 1, check(leak, 0, &out))
	require.Contains(t, out.String(), "leaks.stuck")
	close(end)
	require.Equal(t, 0, check(leak, patience, &out))
	require.Equal(t, 3, check(func() int { return 3 }, 0, &out))
}
