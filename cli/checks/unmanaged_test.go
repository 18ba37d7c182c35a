package checks

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/kubeclient"
)

// test/kube has the test with a real kubectl.
func TestOnlyPodsThatComeBackUnderWeirAreEvicted(t *testing.T) {
	var items []string
	add := func(namespace, name, node, ownerKind string) {
		items = append(items, fmt.Sprintf(`{"metadata": {"namespace": %q, "name": %q, "uid": "u", "labels": {"app.kubernetes.io/name": "weir"},
			"ownerReferences": [{"kind": %q, "controller": %v}]}, "spec": {"nodeName": %q, "hostNetwork": %v}}`, namespace, name, ownerKind, ownerKind != "", node, namespace == "system"))
	}
	for _, node := range []string{"ready", "starting", "silent"} {
		add("system", node, node, "DaemonSet")
		add("x", "on-"+node, node, "ReplicaSet")
	}
	for name, kind := range map[string]string{"ours": "Job", "late": "Job", "never": "Job", "forbidden": "Job", "bare": "", "static": "Node"} {
		add("x", name, "ready", kind)
	}
	add("x", "elsewhere", "other", "ReplicaSet")

	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		c := kubeclient.Cluster{Namespace: "system", Kubectl: func(_ context.Context, stdin string, args ...string) ([]byte, error) {
			switch name := path.Base(path.Dir(args[2])); {
			case args[0] == "get":
				return []byte(`{"items": [` + strings.Join(items, ",") + `]}`), nil
			case args[0] == "exec":
				return []byte(map[string]string{"ready": `{"ready": true} [{"pod": {"namespace": "x", "name": "ours"}}]`, "starting": "{} []"}[args[2]]), nil
			case name == "never" || name == "late" && time.Since(begin) < 30*time.Second:
				return nil, errors.New("Error from server (TooManyRequests)")
			case name == "forbidden":
				return nil, errors.New("Error from server (Forbidden)")
			}
			require.Contains(t, stdin, `"uid": "u"`)
			return nil, nil
		}}
		pods, err := FindUnmanaged(t.Context(), c)
		require.NoError(t, err)
		RestartUnmanaged(t.Context(), c, pods, time.Minute)
		got := map[string]RestartState{}
		for _, p := range pods {
			got[p.Name] = p.State
		}
		require.Equal(t, map[string]RestartState{"on-ready": Evicted, "late": Evicted, "never": EvictionBlocked, "forbidden": EvictionFailed, "bare": Manual, "static": Manual,
			"on-starting": StateUnknown, "on-silent": StateUnknown, "elsewhere": StateUnknown}, got)
	})
}
