package lab

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/folder"
)

func TestTheCopyOfAFolderSaysWhereEachPodRuns(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(from, "all.yaml"), []byte(`# nothing
---
apiVersion: v1
kind: PodList
items:
- metadata: {name: a}
  spec: &spec {containers: [{name: c, image: i, ports: [{name: http, containerPort: 80}]}]}
  status:
- metadata: {name: b}
  <<: {spec: *spec}
---
---
{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "c", "namespace": "x"}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, labels: {zone: west}}}
`), 0o644))
	asks := Pod{Namespace: "x", Name: "c", IPs: []netip.Addr{netip.MustParseAddr("10.77.2.2")}}
	pods, err := schedule([]Pod{{Namespace: "default", Name: "a"}, {Namespace: "default", Name: "b"}, asks}, NodeSpecs(2))
	require.NoError(t, err)
	require.NoError(t, copyObjects(from, to, pods, NodeSpecs(2)))
	snap, problems, err := folder.Load([]string{to}, folder.Options{ClusterName: "default"})
	require.NoError(t, err)
	require.Empty(t, problems)
	for key, want := range map[string]string{"default/a": "n1[10.77.1.2 fd00:77:1::2]", "default/b": "n2[10.77.2.3 fd00:77:2::2]", "x/c": "n2[10.77.2.2 fd00:77:2::3]"} {
		require.Equal(t, want, fmt.Sprint(snap.Pods[key].Node, snap.Pods[key].IPs))
	}
	require.Len(t, snap.Pods["default/b"].NamedPorts, 1)
	require.Equal(t, "west", snap.Nodes["n2"].Labels["zone"])
	for _, n := range NodeSpecs(2) {
		require.Equal(t, n, NodeSpec{n.Name, snap.Nodes[n.Name].PodCIDRs, snap.Nodes[n.Name].Addresses})
	}

	asks.Node = "n1"
	_, err = schedule([]Pod{asks}, NodeSpecs(2))
	require.ErrorContains(t, err, `pod x/c: no node of the lab fits spec.nodeName "n1"`)
	_, err = schedule(make([]Pod, 254), NodeSpecs(1))
	require.ErrorContains(t, err, "is full")
}
