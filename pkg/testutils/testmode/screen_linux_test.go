package testmode

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

func TestAnErasedLineDoesNotStayOnTheScreen(t *testing.T) {
	screen := Screen(t, 40, func(terminal *os.File) {
		_, err := terminal.WriteString("first\n\rworking\r       \rsecond\n")
		require.NoError(t, err)
	})

	require.Equal(t, "first\nsecond\n", screen)
}
