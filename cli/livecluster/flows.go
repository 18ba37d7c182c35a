package livecluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/flow/relay"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	refreshInterval = 10 * time.Second // of the list of pods
	redialInterval  = 3 * time.Second  // spares the API server, since a relay retries twice a second
)

// FlowsAddress names the clients of OpenFlows in messages.
const FlowsAddress = "the cluster"

type dialFunc = func() (net.Conn, error)

// flowSource follows the pods of an installation.
type flowSource struct {
	ctx    context.Context // ends all connections
	kube   *kubeclient.Client
	pods   atomic.Pointer[kubeclient.Installation]
	merger *relay.Relay
}

// OpenFlows returns a client for the flows of all nodes, which works until ctx ends. It fails if no node answers.
func OpenFlows(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation) (*transport.Client, error) {
	s := &flowSource{ctx: ctx, kube: kube, merger: relay.New(kube.Timeout())}
	s.merger.NewClient = func(node transport.Target) *transport.Client {
		return transport.NewClientOver(node.Address, paced(func() (net.Conn, error) { return s.dialAgent(node.Address) }))
	}
	s.setPods(pods)
	go s.refresh(pods.Namespace)

	var relayErr error
	if pods.Relay.Ready {
		client, err := s.connect(paced(s.dialRelay))
		if err == nil {
			return client, nil
		}
		relayErr = fmt.Errorf("the relay cannot be used either: %w", err)
	}

	listener := newPipeListener(ctx)
	go func() {
		_ = transport.Serve(ctx, listener, "", transport.Handler(s.merger), slog.New(slog.DiscardHandler))
	}() // it ends only with ctx
	client, err := s.connect(listener.dial)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("no agent answers: %w", err), relayErr)
	}
	return client, nil
}

// connect returns the client of a relay that reaches at least one node.
func (s *flowSource) connect(dial dialFunc) (*transport.Client, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.kube.Timeout())
	defer cancel()

	client := transport.NewClientOver(FlowsAddress, dial)
	client.SetHistoryCopies(DepartedReader{Server: s.kube})
	status, err := client.GetStatus(ctx, &flowv1.GetStatusRequest{})
	nodes := status.GetNodes()
	if len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *flowv1.NodeStatus) bool { return n.State != "unavailable" }) {
		err = errors.New(nodes[0].Summary)
	}

	if err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

func (s *flowSource) refresh(namespace string) {
	defer s.merger.Set(nil)
	for wait.Sleep(s.ctx, refreshInterval) {
		pods, err := s.kube.Find(s.ctx, namespace)
		if err == nil { // otherwise the streams report the nodes that they lose
			s.setPods(pods)
		}
	}
}

// setPods keeps the target of a node whose pod is replaced, so that its streams resume.
func (s *flowSource) setPods(pods kubeclient.Installation) {
	s.pods.Store(&pods)
	agents := map[string]transport.Target{}
	for node := range pods.Agents {
		agents[node] = transport.Target{Address: node}
	}
	s.merger.Set(agents)
}

func (s *flowSource) dialAgent(node string) (net.Conn, error) {
	pod, err := s.pods.Load().Agent(node)
	if err != nil {
		return nil, err
	}
	return s.kube.DialAgent(s.ctx, pod, kubeclient.FlowsSocket)
}

func (s *flowSource) dialRelay() (net.Conn, error) {
	pod := s.pods.Load().Relay
	if !pod.Ready {
		return nil, errors.New("the relay has stopped; run the command again")
	}
	return s.kube.DialRelay(s.ctx, pod)
}

// paced repeats the last error of dial for redialInterval.
func paced(dial dialFunc) dialFunc {
	type failure struct {
		time time.Time
		err  error
	}
	var last atomic.Pointer[failure]
	return func() (net.Conn, error) {
		if f := last.Load(); f != nil && time.Since(f.time) < redialInterval {
			return nil, f.err
		}

		conn, err := dial()
		if err != nil {
			last.Store(&failure{time.Now(), err})
		}
		return conn, err
	}
}
