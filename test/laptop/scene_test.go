package laptop

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/fakekubelet"
)

// Only its own egress rules stop batch, and only the ingress rules of db stop the others.
const shop = `
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: batch, namespace: shop},
  spec: {podSelector: {matchLabels: {app: batch}}, policyTypes: [Egress]}}
---
{apiVersion: v1, kind: Service, metadata: {name: backend, namespace: shop}, spec: {clusterIP: None, selector: {tier: back}, ports: [{port: 80}]}}
`

var tcp80 = lab.Port{Proto: types.ProtoTCP, Port: 80}

// scene has frontend and api on n1, and db and batch on n2. Weir's pods are in the namespace network.
type scene struct {
	*box.Cluster
	server      *apiserver.Server
	kubelet     fakekubelet.Kubelet
	netns, home string
}

func newScene(t *testing.T, env *testutils.Env) *scene {
	s := &scene{netns: env.Path(), home: t.TempDir()}
	s.server = apiserver.Start(t, apiserver.Options{Netns: s.netns})
	s.create(t, "namespaces", "{metadata: {name: shop}}")
	s.create(t, "namespaces", "{metadata: {name: network}}")
	s.server.Apply("---" + shop)
	files := map[string]string{"shop.yaml": "---" + shop}
	var pods []lab.Pod
	for i, p := range []struct{ name, tier string }{{"frontend", "front"}, {"db", "back"}, {"api", "back"}, {"batch", "jobs"}} {
		text := fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, labels: {pod: %[1]s, app: %[1]s, tier: %s}},
  spec: {nodeName: n%d, containers: [{name: c, image: c, ports: [{name: http, containerPort: 80}]}]}}`, p.name, p.tier, i%2+1)
		s.create(t, "namespaces/shop/pods", text)
		files[p.name+".yaml"] = box.PodYAML("shop", p.name, "app="+p.name+",tier="+p.tier, "http=80")
		pods = append(pods, lab.Pod{Namespace: "shop", Name: p.name, Ports: []lab.Port{tcp80}})
	}
	files["db.yaml"] = strings.Replace(files["db.yaml"], "containerPort: 80", "containerPort: 80, hostPort: 8080", 1)
	s.Cluster = box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Files: files,
		AgentFlags: []string{"--deny-response=reject", "--host-policy=enforce", "--host-policy-grace=0", "--service-cidrs=10.96.0.0/16"}}, lab.NodeSpecs(2), pods...)
	s.InForce(2)

	for _, node := range []string{"n1", "n2"} {
		s.create(t, "nodes", "{metadata: {name: "+node+"}, status: {addresses: [{type: InternalIP, address: 127.0.0.1}]}}")
	}
	s.connectLaptop(t)
	return s
}

// connectLaptop gives the agents their pods, and the laptop its programs and its kubeconfig.
func (s *scene) connectLaptop(t *testing.T) {
	s.kubelet.Weir, s.kubelet.RelaySocket = box.Binary(t, "weir"), filepath.Join(filepath.Dir(s.Boxes[0].Socket()), "relay.sock")
	s.kubelet.Serve(t, lab.Netns(s.netns))
	for i, b := range s.Boxes {
		node := fmt.Sprint("n", i+1)
		s.addPod(t, "weir-"+node, "weir", node)
		s.kubelet.Sockets.Store("weir-"+node, b.Socket())
	}
	s.addPod(t, "operator", "weir-operator", "n1")
	s.installPrograms(t)
}

func (s *scene) installPrograms(t testing.TB) {
	weir := box.Binary(t, "weir")
	for link, to := range map[string]string{"bin/weir": weir, "bin/kubectl-weir": weir, "bin/kubectl": apiserver.Program("kubectl"), ".kube/config": s.server.Admin} {
		link = filepath.Join(s.home, link)
		require.NoError(t, os.MkdirAll(filepath.Dir(link), 0o700))
		require.NoError(t, os.Symlink(to, link))
	}
}

func (s *scene) create(t testing.TB, path, object string) {
	t.Helper()
	code, text := s.server.Do("POST", "/api/v1/"+path, "---\n"+object)
	require.Equal(t, http.StatusCreated, code, text)
}

// addPod adds a ready pod of Weir.
func (s *scene) addPod(t testing.TB, name, label, node string) {
	s.create(t, "namespaces/network/pods", fmt.Sprintf(`{metadata: {name: %s, labels: {app.kubernetes.io/name: %s}},
  spec: {nodeName: %s, hostNetwork: true, imagePullSecrets: [{name: login}], containers: [{name: agent, image: weir}]}}`, name, label, node))
	code, text := s.server.Do("PATCH", "/api/v1/namespaces/network/pods/"+name+"/status", `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`)
	require.Equal(t, http.StatusOK, code, text)
}

// command makes a script for the laptop.
func (s *scene) command(ctx context.Context, script string) *exec.Cmd {
	cmd := box.CommandIn(ctx, s.netns, "bash", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.home, []string{"HOME=" + s.home, "PATH=" + s.home + "/bin:/usr/bin:/bin"}, time.Second
	return cmd
}

// run checks the exit code of a script, and that its output matches the patterns.
func (s *scene) run(t testing.TB, code int, script string, patterns ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := s.command(ctx, script)
	out, _ := cmd.CombinedOutput()
	t.Logf("$ %s\n%.1500s", script, out)
	require.Equal(t, code, cmd.ProcessState.ExitCode(), script)
	for _, pattern := range patterns {
		require.Regexp(t, pattern, string(out), script)
	}
	return string(out)
}

// grant gives a user a right in Weir's namespace.
func (s *scene) grant(t *testing.T, user, verb, resource string) {
	kind, part, _ := strings.Cut(resource, "/")
	s.run(t, 0, fmt.Sprintf(`kubectl -n network create role %[1]s-%[2]s --verb=%[2]s --resource=%[3]s
		kubectl -n network create rolebinding %[1]s-%[2]s --role=%[1]s-%[2]s --user=%[1]s
		until kubectl -n network auth can-i --as=%[1]s %[2]s %[4]s --subresource=%[5]s; do sleep 0.1; done`, user, verb, resource, kind, part))
}

// await repeats a script until its output matches, and returns that.
func (s *scene) await(t testing.TB, script, pattern string) string {
	t.Helper()
	var out []byte
	box.Soon(2*time.Minute, 500*time.Millisecond, func() bool {
		out, _ = s.command(t.Context(), script).CombinedOutput()
		return regexp.MustCompile(pattern).Match(out)
	})
	require.Regexp(t, pattern, string(out), script)
	return string(out)
}
