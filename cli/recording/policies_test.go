package recording

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/livecluster"
)

func TestACheckedFileWithoutANamespaceGetsThatOfTheContext(t *testing.T) {
	var cluster livecluster.Cluster
	cluster.Options.Kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(cluster.Options.Kubeconfig, []byte(`apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: "http://127.0.0.1:1"}}]
contexts: [{name: c, context: {cluster: c, namespace: shop}}]
current-context: c
`), 0o600))

	var agents Agents
	var files PolicyFiles
	namespace := func() string {
		options, err := agents.readOptions(&gen.Config{PolicyMode: "default"}, files)
		require.NoError(t, err)
		return options.Namespace.Value
	}

	require.Equal(t, "default", namespace(), "the local agent has no context")
	agents.Cluster = &cluster
	require.Equal(t, "shop", namespace())
	files.Namespace.Value = "bank"
	require.Equal(t, "bank", namespace())
}
