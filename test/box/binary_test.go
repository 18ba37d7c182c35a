package box

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAProgramOlderThanOneOfItsSourcesIsRefused(t *testing.T) {
	tree := fstest.MapFS{
		"go.mod":            {},
		"bin/weir-agent":    {},
		"daemon/main.go":    {Data: []byte(`package main; import _ "` + modulePrefix + `bpf"`)},
		"bpf/embed.go":      {Data: []byte("package bpf\nimport \"embed\"\n//go:embed *.c lib\nvar files embed.FS")},
		"bpf/embed_test.go": {Data: []byte("package bpf")},
		"bpf/pod.c":         {},
		"bpf/lib/nat.h":     {},
		"relay/main.go":     {Data: []byte("package main")},
	}
	for edited, refused := range map[string]bool{
		"go.mod": true, "daemon/main.go": true, "bpf/embed.go": true, "bpf/pod.c": true, "bpf/lib/nat.h": true,
		"bpf/embed_test.go": false, "relay/main.go": false,
	} {
		root, built := t.TempDir(), time.Now().Add(time.Hour)
		require.NoError(t, os.CopyFS(root, tree))
		require.NoError(t, os.Chtimes(filepath.Join(root, "bin/weir-agent"), built, built))
		require.NoError(t, os.Chtimes(filepath.Join(root, edited), built, built.Add(time.Second)))
		if refused {
			require.EqualError(t, checkPrograms(root), "bin/weir-agent is older than "+edited)
		} else {
			require.NoError(t, checkPrograms(root), edited)
		}
	}
}
