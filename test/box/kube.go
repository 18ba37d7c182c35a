package box

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// KubeCluster is a Cluster with an API server in the test's namespace. Each node reaches it on its own
// loopback address, so no policy or route comes between them.
type KubeCluster struct {
	*Cluster
	API *apiserver.Server

	netns lab.Netns
}

// StartKubeCluster starts the server and the nodes; the test needs apiserver.Needs. From its next start on, an agent
// has the server as its only source. So the test first creates the objects that the agent should find, such as its Node.
func StartKubeCluster(t testing.TB, env *testutils.Env, o Options, nodes []lab.NodeSpec) *KubeCluster {
	t.Helper()
	k := &KubeCluster{API: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), netns: lab.Netns(env.Path())}

	o.BPFRoot = env.BPFRoot
	o.Files = map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"} // a lab starts from a folder
	k.Cluster = StartCluster(t, o, nodes)

	for _, b := range k.Boxes {
		Forward(t, k.API, b.Node(), o.Relay)
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--source-dir=", "--kubeconfig="+k.API.Admin)
	}
	return k
}

// AddNode creates a Node, and gives the server's namespace its first address, where the server looks for the kubelet.
func (k *KubeCluster) AddNode(t testing.TB, n lab.NodeSpec) {
	t.Helper()
	if code, answer := k.API.Do(http.MethodPost, "/api/v1/nodes", NodeYAML(n)); code != http.StatusCreated {
		t.Fatalf("creating the Node %s: %s", n.Name, answer)
	}
	Sh(t, k.netns, "ip address add %s dev lo", n.Uplink[0])
}

// NodeYAML is a Node object with the pools and the addresses of a node.
func NodeYAML(n lab.NodeSpec) string {
	var pools, addresses []string
	for _, p := range n.Pools {
		pools = append(pools, strconv.Quote(p.String()))
	}
	for _, a := range n.Uplink {
		addresses = append(addresses, fmt.Sprintf("{type: InternalIP, address: %q}", a))
	}
	return fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDRs: [%s]}, status: {addresses: [%s]}}",
		n.Name, strings.Join(pools, ", "), strings.Join(addresses, ", "))
}

// CreateCRDs creates the CRDs in the files of operator/crds that match a pattern, and waits until the server serves them.
func CreateCRDs(t testing.TB, api *apiserver.Server, pattern string) {
	t.Helper()
	files := "--filename=" + Tree(t, "operator/crds") + "/" + pattern + ".yaml" // kubectl expands it
	_, err := api.Kubectl("", "create", files)
	must(t, err)

	Await(t, func() error { // kubectl does not wait for a CRD that has no conditions yet
		_, err := api.Kubectl("", "wait", "--for=condition=Established", files)
		return err
	})
}

// Relay passes the answers of the API server on to a client, until either has closed the connection.
type Relay func(client net.Conn, server io.Reader)

// Forward offers an API server on the loopback address of another namespace until the test ends. relay may be nil.
func Forward(t testing.TB, api *apiserver.Server, ns lab.Netns, relay Relay) {
	t.Helper()
	if relay == nil {
		relay = func(client net.Conn, server io.Reader) { _, _ = io.Copy(client, server) }
	}

	address := strings.TrimPrefix(api.URL, "https://")
	var listener net.Listener
	must(t, ns.Do(func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	}))
	t.Cleanup(func() { _ = listener.Close() })

	connect := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		server, err := api.Dial(t.Context(), "tcp", address)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		relay(client, server)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go connect(client)
		}
	}()
}
