package drift

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/test/box"
)

// The web pod takes the ports 1000 to 1999 from the client and the outside host, and may send nothing.
const objects = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: x}
spec:
  podSelector: {matchLabels: {pod: web}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {pod: client}}}, {ipBlock: {cidr: 198.51.100.0/24}}]
    ports: [{protocol: UDP, port: 1000, endPort: 1999}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: x}
spec: {clusterIP: 10.96.0.1, selector: {pod: web}, ports: [{protocol: UDP, port: 1003}]}
---
`

// node is a box with three pods, an outside host, and traffic between them.
type node struct {
	*box.Box
	t                     *testing.T
	web, client, stranger *lab.AttachedPod
	allowed, denied       []*stream
}

func startNode(t *testing.T, root, more string, flags ...string) *node {
	for _, name := range []string{"web", "client", "stranger"} {
		more += box.PodYAML("x", name, "", "http=80")
	}
	n := &node{t: t, Box: box.Start(t, box.Options{BPFRoot: root, Hosts: []lab.Host{outside}, Files: map[string]string{"all.yaml": objects + more},
		AgentFlags: append(flags, "--tcx=false", "--prometheus-serve-addr=9962", "--service-cidrs=10.96.0.0/16", "--conntrack-entries=8192")})}
	add := func(name string) *lab.AttachedPod { return n.Add(lab.Pod{Namespace: "x", Name: name}) }
	n.web, n.client, n.stranger = add("web"), add("client"), add("stranger")
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	require.NoError(n.t, err)
}

func (n *node) restart(flags ...string) {
	n.must(n.KillAgent())
	n.Record.AgentArgs = append(n.Record.AgentArgs, flags...)
	n.start()
}

// start waits by the log, because frequent requests for the status would slow the start down.
func (n *node) start() {
	starts := func() int { return strings.Count(n.log(), "msg=Ready") }
	before := starts()
	n.must(n.StartAgent())
	n.until("the agent is ready", func() bool { return starts() > before })
}

func (n *node) log() string {
	text, err := os.ReadFile(n.LogFile())
	n.must(err)
	return string(text)
}

// soon polls a condition for a minute at most.
func soon(ok func() bool) bool { return box.Soon(time.Minute, 10*time.Millisecond, ok) }

func (n *node) until(what string, ok func() bool) {
	n.t.Helper()
	require.True(n.t, soon(ok), what)
}

// sh runs a script on the node and returns its output.
func (n *node) sh(script string) string {
	n.t.Helper()
	var out []byte
	err := n.Node().Do(func() (err error) { out, err = exec.Command("sh", "-ec", script).CombinedOutput(); return err })
	require.NoError(n.t, err, "%s\n%s", script, out)
	return string(out)
}

// metric returns the sum of the series that begin with prefix.
func (n *node) metric(prefix string) (sum int) {
	var c net.Conn
	n.must(n.Node().Do(func() (err error) { c, err = net.Dial("tcp", "127.0.0.1:9962"); return err }))
	defer c.Close()
	fmt.Fprint(c, "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")
	text, err := io.ReadAll(c)
	n.must(err)
	require.Contains(n.t, string(text), "weir_endpoints")
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); strings.HasPrefix(line, prefix) {
			value, err := strconv.Atoi(words[len(words)-1])
			n.must(err)
			sum += value
		}
	}
	return sum
}

// warning returns a line of the status; the zero value if there is none.
func (n *node) warning(code, subject string) gen.Component {
	s, err := n.Agent.Status(n.t.Context())
	n.must(err)
	for _, c := range s.Components {
		if c.Name == code && c.Subject == subject {
			return c
		}
	}
	return gen.Component{}
}

// endpoints returns all endpoints by the names of their pods.
func (n *node) endpoints() map[string]gen.Endpoint {
	list, err := n.Agent.Endpoints(n.t.Context(), nil, nil)
	n.must(err)
	byName := map[string]gen.Endpoint{}
	for _, e := range list {
		byName[e.Pod.Name] = e
	}
	return byName
}

func (n *node) pin(name string) string { return bpf.Root{Path: n.Record.BPFRoot}.Map(name) }

// open opens a pinned map until the test ends.
func (n *node) open(path string) *ebpf.Map {
	m, err := ebpf.LoadPinnedMap(path, nil)
	n.must(err)
	n.t.Cleanup(func() { m.Close() })
	return m
}
