package chained

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/require"
)

func TestTheAgentWaitsForASupportedPluginAndJoinsItsNetwork(t *testing.T) {
	const list = `{"name": "other", "cniVersion": "0.3.1", "plugins": [
		{"type": "ptp", "ipam": {"type": "static", "addresses": [{"address": "10.78.0.2/24", "gateway": "10.78.0.1"}]}}]}`
	dir := t.TempDir()
	n, path := startNode(t, ptp), filepath.Join(dir, "10-other.conflist")
	awaitLog := func(text string) { n.Eventually(text, func() bool { return strings.Contains(n.LogTail(5), text) }) }
	n.stop()
	n.Record.AgentArgs = append(n.Record.AgentArgs, "--cni-conf-dir="+dir, "--chained-enforce-namespaces=shop", "--cni-wait=1s")
	require.NoError(t, n.StartAgent())
	awaitLog("Waiting for the other network plugin")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(list, "ptp", "ipvlan", 1)), 0o600))
	awaitLog("does not support the plugin ipvlan")
	require.Equal(t, "10-other.conflist", strings.TrimSpace(n.sh("ls -A %s", dir)))

	n.stop()
	require.NoError(t, os.WriteFile(path, []byte(list), 0o600))
	n.start()
	chain, err := libcni.NetworkConfFromFile(path)
	require.NoError(t, err)
	runtime := libcni.NewCNIConfigWithCacheDir([]string{debianPlugins, filepath.Dir(n.Record.Plugin)}, t.TempDir(), nil)
	addAndDelete := func(namespace, name string) error {
		p := n.newPod(namespace, name, "app=web")
		conf := &libcni.RuntimeConf{ContainerID: p.UID, NetNS: string(p.Netns), IfName: "eth0",
			Args: [][2]string{{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", namespace}, {"K8S_POD_NAME", name}, {"K8S_POD_UID", p.UID}}}
		err := n.Node().Do(func() error { _, err := runtime.AddNetworkList(t.Context(), chain, conf); return err })
		require.NoError(t, n.Node().Do(func() error { return runtime.DelNetworkList(t.Context(), chain, conf) }))
		return err
	}
	require.NoError(t, addAndDelete("shop", "first"))
	n.stop()
	require.ErrorContains(t, addAndDelete("shop", "second"), "weir-agent is not running")
	require.NoError(t, addAndDelete("audited", "third"))
}
