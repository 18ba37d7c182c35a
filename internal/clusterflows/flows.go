package clusterflows

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/kubeclient"
	"github.com/weirnet/weir/pkg/hubble/relay"
	"github.com/weirnet/weir/pkg/hubble/transport"
	"github.com/weirnet/weir/pkg/wait"
)

const (
	refreshInterval = 10 * time.Second // of the list of pods
	redialInterval  = 3 * time.Second  // spares the API server, since a relay retries twice a second
)

// source follows the pods of an installation.
type source struct {
	ctx    context.Context // ends all connections
	kube   *kubeclient.Client
	pods   atomic.Pointer[kubeclient.Installation]
	merger *relay.Relay
	agents map[string]transport.Target // by node; only setPods uses it
}

// Open returns a client for the flows of all nodes, which works until ctx ends. It fails if no node answers.
func Open(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation) (*transport.Client, error) {
	s := &source{ctx: ctx, kube: kube, merger: relay.New(kube.Timeout())}
	s.setPods(pods)
	go s.refresh(pods.Namespace)

	var relayErr error
	if pods.Relay.Ready {
		client, err := s.connect(&dialer{dial: s.dialRelay})
		if err == nil {
			return client, nil
		}
		relayErr = fmt.Errorf("the relay cannot be used either: %w", err)
	}
	listener := newPipeListener(ctx)
	go func() {
		_ = transport.Serve(ctx, listener, "", transport.Handler(s.merger), slog.New(slog.DiscardHandler))
	}() // it ends only with ctx
	client, err := s.connect(listener)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("no agent answers: %w", err), relayErr)
	}
	return client, nil
}

// connect returns the client of a relay that reaches at least one node.
func (s *source) connect(d transport.Dialer) (*transport.Client, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.kube.Timeout())
	defer cancel()
	client := transport.NewClient(transport.Target{Address: "the context " + s.kube.Context, Dialer: d})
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

func (s *source) refresh(namespace string) {
	defer s.merger.Set(nil)
	for wait.Sleep(s.ctx, refreshInterval) {
		pods, err := s.kube.Find(s.ctx, namespace)
		if err == nil { // otherwise the streams report the nodes that they lose
			s.setPods(pods)
		}
	}
}

// setPods keeps the target of a node whose pod is replaced, so that its streams resume.
func (s *source) setPods(pods kubeclient.Installation) {
	s.pods.Store(&pods)
	agents := map[string]transport.Target{}
	for node := range pods.Agents {
		target, known := s.agents[node]
		if !known {
			target = transport.Target{Address: node, Dialer: &dialer{dial: func() (net.Conn, error) { return s.dialAgent(node) }}}
		}
		agents[node] = target
	}
	s.agents = agents
	s.merger.Set(agents)
}

func (s *source) dialAgent(node string) (net.Conn, error) {
	pod, err := s.pods.Load().Agent(node)
	if err != nil {
		return nil, err
	}
	return s.kube.DialAgent(s.ctx, pod, kubeclient.FlowsSocket)
}

func (s *source) dialRelay() (net.Conn, error) {
	pod := s.pods.Load().Relay
	if !pod.Ready {
		return nil, errors.New("the relay has stopped; run the command again")
	}
	return s.kube.DialRelay(s.ctx, pod)
}

// dialer repeats its last error for redialInterval.
type dialer struct {
	dial func() (net.Conn, error)
	last atomic.Pointer[failure]
}

type failure struct {
	time time.Time
	err  error
}

func (d *dialer) Dial(context.Context) (net.Conn, error) {
	if last := d.last.Load(); last != nil && time.Since(last.time) < redialInterval {
		return nil, last.err
	}
	conn, err := d.dial()
	if err != nil {
		d.last.Store(&failure{time.Now(), err})
	}
	return conn, err
}
