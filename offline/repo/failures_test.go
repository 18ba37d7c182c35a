package repo

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachFailedSourceOfADeployerKeepsItsFix(t *testing.T) {
	chart := &templateError{error: &fixableError{cause: "a template fails", fix: "give values"}}
	folder := &fixableError{cause: "the folder is empty", fix: "check it out"}
	err := fmt.Errorf("deployer: %w", errors.Join(chart, errors.New("without a fix"), folder, chart))

	require.Equal(t, []string{"check it out", "give values"}, fixesOf(err))
}
