package repo

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWorkloadsWithOneGenerateNameAreAllRecorded(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {generateName: hook-}}"
	create(t, files{"Chart.yaml": chartYAML, "templates/a.yaml": pod, "templates/b.yaml": pod})

	r, err := Read(".", Options{FileName: filepath.ToSlash})
	require.NoError(t, err)
	require.Len(t, r.Opaque, 2)
}
