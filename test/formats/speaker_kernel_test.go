package formats

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const loadBalancerKinds = "ciliumloadbalancerippools,ciliuml2announcementpolicies,ciliumbgpclusterconfigs,ciliumbgppeerconfigs,ciliumbgpadvertisements"

var loadBalancerFlags = []string{"--load-balancer", "--speaker-secret=weir-speaker", "--leader-elect=false", "--webhook-addr=", "--health-addr="}

// useSpeaker lets an operator assign an address, and the first node's speaker announce it by L2 and BGP.
func (s *scene) useSpeaker(bin string) {
	kubeconfig := "--kubeconfig=" + s.lab.Kubeconfig()
	s.kubectl("", "-n", "kube-system", "create", "secret", "generic", "weir-speaker")
	operator := s.start(append([]string{filepath.Join(bin, "weir-operator"), kubeconfig}, loadBalancerFlags...)...)
	defer operator.Kill()

	s.await("the CRDs", func() []byte { return s.kubectl("", "api-resources", "-o", "name") }, strings.Split(loadBalancerKinds, ",")...)
	s.kubectl("", "create", "--validate=false", "-f", "testdata/load-balancer.yaml")

	keyFile := filepath.Join(s.t.TempDir(), "key")
	require.NoError(s.t, os.WriteFile(keyFile, []byte("the key of the scene's speaker"), 0o600))
	dir := filepath.Join(filepath.Dir(s.node.Socket()), "speaker")
	s.restart(s.node, "--speaker")
	speaker := s.start(filepath.Join(bin, "weir-speaker"), kubeconfig, "--node-name=n1", "--dir="+dir, "--gossip-key-file="+keyFile)
	defer speaker.Kill()

	// The address alone does not show that a file is complete: the plan also has it as the start of the pool.
	for name, words := range map[string][]string{
		"served.json": {"198.19.0.80", "10.77.1.0/24"},
		"plan.json":   {`"policies":["lan"]`, `"addresses":["198.19.0.80"]`},
		"status.json": {`"protocol":"L2"`, `"protocol":"BGP","withheld"`, "the BGP session with", `"problems"`},
	} {
		s.files["run/speaker/"+name] = s.awaitFile(filepath.Join(dir, name), words...)
	}

	get := func(args ...string) func() []byte {
		return func() []byte { return s.kubectl("", append([]string{"get", "-o", "json"}, args...)...) }
	}
	crds := strings.Split(strings.ReplaceAll(loadBalancerKinds, ",", ".cilium.io,")+".cilium.io", ",")
	s.files["load-balancer/crds.json"] = get(append([]string{"crd"}, crds...)...)()
	s.files["load-balancer/secret.json"] = s.await("the key", get("-n", "kube-system", "secret", "weir-speaker"), `"key"`)
	s.files["load-balancer/objects.json"] = s.await("the last good specs", func() []byte {
		text := get(loadBalancerKinds)()
		if strings.Count(string(text), "last-good-spec") < len(crds) {
			return nil
		}
		return text
	}, "last-good-spec")
}

func TestAnOperatorTakesOverTheReleasedLoadBalancerObjects(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	formats.EachWith(t, "load-balancer/objects.json", func(t *testing.T, f formats.Fixture) {
		server := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
		create := func(name string) {
			storetest.Retry(t, "create "+name, func(context.Context) error {
				_, err := server.Kubectl(withoutServerFields(t, f.Original(name)), "apply", "--server-side", "-f", "-")
				return err
			})
		}
		get := func(args ...string) json.RawMessage {
			text, err := server.Kubectl("", append([]string{"get", "-o", "json"}, args...)...)
			require.NoError(t, err)
			return json.RawMessage(text)
		}
		create("load-balancer/crds.json")
		create("load-balancer/secret.json")
		create("load-balancer/objects.json")

		flags := append([]string{"--kubeconfig=" + server.Admin}, loadBalancerFlags...)
		box.Daemon(t, env.Path(), filepath.Join(t.TempDir(), "log"), box.Binary(t, "weir-operator"), flags...)
		server.Apply(`{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, ports: [{port: 80}]}}`)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			assert.Contains(c, string(get("service", "web")), "198.19.0.80", "an address of the released pool")
			assert.Equal(c, 5, strings.Count(string(get(loadBalancerKinds)), `"type": "Valid"`))
		}, time.Minute, 200*time.Millisecond)

		var released, now struct {
			Items []struct{ Spec any }
			Data  map[string]string
		}
		f.Decode("load-balancer/objects.json", &released)
		f.Decode("load-balancer/secret.json", &released)
		require.NoError(t, json.Unmarshal(get(loadBalancerKinds), &now))
		require.NoError(t, json.Unmarshal(get("-n", "kube-system", "secret", "weir-speaker"), &now))
		require.Equal(t, released, now)
	})
}

// withoutServerFields makes an object, or a list of objects, fit for another API server.
func withoutServerFields(t *testing.T, text []byte) string {
	var top map[string]any
	require.NoError(t, json.Unmarshal(text, &top))

	objects, _ := top["items"].([]any)
	for _, object := range append(objects, top) {
		metadata := object.(map[string]any)["metadata"].(map[string]any)
		for _, field := range []string{"uid", "resourceVersion", "creationTimestamp", "generation"} {
			delete(metadata, field)
		}
	}

	text, err := json.Marshal(top)
	require.NoError(t, err)
	return string(text)
}
