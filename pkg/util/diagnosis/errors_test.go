package diagnosis

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWrappedErrorKeepsAllItsWords(t *testing.T) {
	cause := errors.New(`"a; b" is no name`)
	err := Wrap("Ingress www", WithFix(cause, "correct it"))

	require.ErrorIs(t, err, cause)
	require.EqualError(t, err, `Ingress www: "a; b" is no name; correct it`)
	require.Equal(t, Parts{Cause: `Ingress www: "a; b" is no name`, Fix: "correct it"}, Of(err))

	foreign := fmt.Errorf("read: %w", err)
	require.Equal(t, Parts{Cause: foreign.Error()}, Of(foreign))
}
