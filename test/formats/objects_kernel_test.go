package formats

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The objects pass through an API server, which drops the fields that the present CRDs lack.
func TestReleasedObjectsOpenWhole(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	server := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	kubectl := func(t *testing.T, args ...string) {
		_, err := server.Kubectl("", args...)
		require.NoError(t, err)
	}
	kubectl(t, "create", "-f", box.Tree(t, "operator/crds"))
	storetest.Retry(t, "the CRDs are served", func(context.Context) error {
		_, err := server.Kubectl("", "get", ownKinds)
		return err
	})
	formats.EachWith(t, "objects.json", func(t *testing.T, f formats.Fixture) {
		defer kubectl(t, "delete", "--all", "--wait=false", ownKinds)
		var list struct{ Items []map[string]any }
		f.Decode("objects.json", &list)
		kinds := map[any]bool{}
		for _, object := range list.Items {
			kinds[object["kind"]] = true
			createWhole(t, server, object)
		}
		require.Len(t, kinds, 5)

		client, err := k8s.NewClient(k8s.Access{Kubeconfig: server.Admin, Dial: server.Dial})
		require.NoError(t, err)
		node := storetest.Start(t, k8s.NewStore(client, "n3"))
		defer node.Stop()
		// The scene has stored the same pods in etcd.
		var keys map[string]string
		f.Decode("etcd.json", &keys)
		var pods []store.Endpoint
		for key, value := range keys {
			if strings.Contains(key, "/state/endpoint/") {
				var pod store.Endpoint
				require.NoError(t, json.Unmarshal([]byte(value), &pod))
				pods = append(pods, pod)
			}
		}
		require.Len(t, pods, 3)
		node.Sees(t, pods...)
		for _, pod := range pods {
			node.Await(t, "the labels of "+pod.Pod, func(v storetest.View) bool { return store.SetName(v.Identities[pod.Identity]) == pod.Set })
			kubectl(t, "get", "weirclaim", v1alpha1.NumberClaim(uint32(pod.Identity)))
		}
		kubectl(t, "get", "weirclaim", v1alpha1.PrefixClaim(netip.MustParsePrefix("10.77.1.0/24")), v1alpha1.PrefixClaim(netip.MustParsePrefix("fd00:77:1::/112")))
	})
}

// createWhole creates an object, and compares it with the server's answer as the Go type holds it.
func createWhole(t *testing.T, server *apiserver.Server, object map[string]any) {
	kind := map[any]struct {
		plural string
		value  any
	}{
		"WeirPool":          {"weirpools", &v1alpha1.WeirPool{}},
		"WeirNode":          {"weirnodes", &v1alpha1.WeirNode{}},
		"WeirClaim":         {"weirclaims", &v1alpha1.WeirClaim{}},
		"WeirIdentity":      {"weiridentities", &v1alpha1.WeirIdentity{}},
		"WeirEndpointSlice": {"weirendpointslices", &v1alpha1.WeirEndpointSlice{}},
	}[object["kind"]]
	metadata := object["metadata"].(map[string]any)
	for _, ofServer := range []string{"uid", "resourceVersion", "creationTimestamp", "generation"} {
		delete(metadata, ofServer)
	}
	text, err := json.Marshal(object)
	require.NoError(t, err)
	path := fmt.Sprintf("/apis/%s/%s", object["apiVersion"], kind.plural)
	code, answer := server.Do("POST", path, string(text))
	require.Equal(t, 201, code, answer)
	if object["status"] != nil {
		code, answer = server.Do("PATCH", fmt.Sprintf("%s/%s/status", path, metadata["name"]), string(text))
		require.Equal(t, 200, code, answer)
	}
	require.NoError(t, json.Unmarshal([]byte(answer), kind.value))
	formats.RequireWhole(t, text, kind.value)
}
