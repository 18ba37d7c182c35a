package laptop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/types"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

const (
	learnLog    = "cat learn.log"
	findOpening = "kubectl get ciliumclusterwidenetworkpolicies"
)

// startLearning returns once both nodes enforce the opening.
func (s *enforced) startLearning(t *testing.T, args string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)

	// A test that runs under nohup would pass that on.
	s.run(t, 0, "rm -f learn.log")
	cmd := s.command(ctx, "exec env --default-signal=HUP weir policy learn --live --into policies "+args+" >learn.log 2>&1")
	require.NoError(t, cmd.Start())
	s.await(t, learnLog, "learning has begun")
	return cmd
}

func (s *enforced) settle() {
	for _, b := range s.Boxes {
		b.Settle()
	}
}

func (s *enforced) awaitEndOfOpening(t *testing.T) {
	s.await(t, "weir status --live | grep -c policy-learning", "^0")
	s.settle()
}

func echoes(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	_, errWrite := c.Write([]byte{1})
	_, errRead := c.Read([]byte{0})
	return errors.Join(errWrite, errRead)
}

func (s *enforced) newApplicationLearns(t *testing.T) {
	blog := s.deploy(t, 0, "blog", "blog")
	gateway, intruder := s.deploy(t, 1, "shop", "gateway"), s.deploy(t, 1, "shop", "intruder")
	serve(t, s.Record.Hosts[0].Netns, ":443", func(c net.Conn) { _, _ = io.Copy(c, c) })

	require.False(t, s.reaches(blog, s.db.Addresses[0]))
	require.False(t, s.reaches(gateway, blog.Addresses[0]))
	require.True(t, s.reaches(intruder, blog.Addresses[0]), "no policy isolates it yet")

	const args = "blog/deploy/blog --from shop/deploy/gateway"
	s.run(t, 2, "weir policy learn --live --into policies "+args, "would cut its callers shop/deployment/intruder;")
	s.run(t, 0, "weir policy learn --live --into policies --dry-run "+args+"; "+findOpening, "lose their access", "No resources")

	verdictsAreRight := func() {
		t.Helper()
		require.True(t, s.reaches(blog, s.db.Addresses[0]))
		require.True(t, s.reaches(gateway, blog.Addresses[0]))
		require.False(t, s.reaches(intruder, blog.Addresses[0]))
		require.False(t, s.reaches(intruder, s.db.Addresses[0]))
	}

	learning := s.startLearning(t, args+" --cut-callers")
	verdictsAreRight()
	pooled, err := blog.Netns.Dial(t.Context(), "tcp", s.lookUp(t, blog, "pay.example.test").String()+":443")
	require.NoError(t, err)
	defer func() { _ = pooled.Close() }()

	s.run(t, 2, "weir policy learn --live --into policies shop/gateway", "another session is learning")
	s.await(t, learnLog, `(?s)pay.example.test 443/TCP.*review and apply`)
	assert.NotContains(t, s.run(t, 0, "weir policy suggest --live -n vault", "that last passed by weir policy learn"), "app: blog")

	s.run(t, 0, "kubectl apply -R -f policies")
	err = learning.Wait()
	s.run(t, 0, learnLog, "the rules are in force", "unless you name their client with --from: shop/deployment/intruder")
	require.NoError(t, err)
	s.awaitEndOfOpening(t)

	verdictsAreRight()
	require.NoError(t, echoes(pooled), "an open connection goes on under its new rule")
	require.False(t, s.reaches(blog, payments), "its own policy allows only the port that it has used")
	s.run(t, 0, "cat policies/blog/blog.yaml", "matchName: pay.example.test")
	s.run(t, 0, "kubectl -n blog delete --force pod blog; kubectl -n shop delete --force pod intruder")
}

// deployIsolated starts a pod that may call nothing.
func (s *enforced) deployIsolated(t *testing.T, name string) *lab.AttachedPod {
	s.server.Apply(fmt.Sprintf(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: shop},
  spec: {podSelector: {matchLabels: {app: %[1]s}}, policyTypes: [Ingress, Egress]}}`, name))

	pod := s.deploy(t, 0, "shop", name)
	s.Boxes[0].Eventually(name+" is isolated", func() bool { return !s.reaches(pod, payments) })
	return pod
}

func (s *enforced) linkLocalStaysClosed(t *testing.T) {
	node := s.Boxes[0]
	box.Sh(t, node.Node(), "ip link add metadata up type bridge; ip address add %s dev metadata", onNode)
	nodePort := lab.Port{Proto: types.ProtoTCP, Port: 9100}
	node.Serve(node.Node(), tcp80, nodePort)
	s.awaitAddress(t, 0, onNode)

	worker, control := s.deployIsolated(t, "worker"), s.deploy(t, 0, "shop", "control")
	learning := s.startLearning(t, "shop/worker")

	require.True(t, s.reaches(worker, payments))
	require.NoError(t, node.Try(worker.Netns, worker.Addresses[0], s.nodes[0].Uplink[0], nodePort), "the node's own address is open")
	names := []string{"beyond.example.test", "node.example.test"}
	for _, name := range names {
		require.True(t, s.reaches(control, zone[name+"."]), name)
		require.False(t, s.reaches(worker, zone[name+"."]), name)
		require.False(t, s.reaches(worker, s.lookUp(t, worker, name)), name)
	}

	require.NoError(t, learning.Process.Signal(os.Interrupt))
	require.ErrorContains(t, learning.Wait(), "exit status 1")
	s.run(t, 0, learnLog+"; "+findOpening, "you have stopped it", "learning opens no link-local address", "still lacks", "No resources")

	s.awaitEndOfOpening(t)
	require.False(t, s.reaches(worker, payments))

	s.run(t, 0, "kubectl apply -R -f policies")
	node.Eventually("the rules are in force", func() bool { return s.reaches(worker, payments) })
	for _, name := range names {
		require.False(t, s.reaches(worker, s.lookUp(t, worker, name)), name)
	}
}

func (s *enforced) deadlineHolds(t *testing.T) {
	forgotten := s.deployIsolated(t, "forgotten")
	learning := s.startLearning(t, "shop/forgotten --duration 20s")
	require.NoError(t, learning.Process.Kill())
	_ = learning.Wait()
	require.True(t, s.reaches(forgotten, s.db.Addresses[0]))

	s.awaitEndOfOpening(t)
	require.False(t, s.reaches(forgotten, s.db.Addresses[0]))

	s.restartAgent(t, s.Boxes[0])
	s.settle()
	require.False(t, s.reaches(forgotten, payments))
	s.run(t, 0, findOpening, "weir-learn")

	box.Daemon(t, s.netns, filepath.Join(t.TempDir(), "operator.log"), box.Binary(t, "weir-operator"),
		"--kubeconfig="+s.server.Admin, "--webhook-addr=", "--health-addr=")
	s.await(t, findOpening, "No resources")
}

func (s *enforced) deniedCallFailsLearning(t *testing.T) {
	uploader := s.deploy(t, 0, "shop", "uploader")
	s.server.Apply(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: uploader, namespace: shop},
  spec: {podSelector: {matchLabels: {app: uploader}}, egress: [{to: [{ipBlock: {cidr: 203.0.113.0/24}}]}]}}`)

	// A probe to any other address could be learned, if learning begins within the same second.
	s.Boxes[0].Eventually("it is isolated", func() bool { return !s.reaches(uploader, beyondNode) })

	learning := s.startLearning(t, "shop/uploader")
	require.True(t, s.reaches(uploader, payments))
	require.False(t, s.reaches(uploader, beyondNode))

	require.NoError(t, learning.Process.Signal(syscall.SIGHUP))
	assert.ErrorContains(t, learning.Wait(), "exit status 1")
	s.run(t, 0, learnLog, "no rule was written for 1 call")

	s.awaitEndOfOpening(t)
	s.run(t, 0, "kubectl -n shop delete --force pod uploader")
}
