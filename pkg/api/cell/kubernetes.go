package cell

import (
	"context"
	"log/slog"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/version"
)

// podWait is how long a CNI ADD waits for the Pod object. The kubelet repeats a failed ADD.
const podWait = 5 * time.Second

// awaitPod lets a pod of a kubelet wait for its object, so that its labels and annotations
// count from the first packet, and for the policies that came before it. Other runtimes give no UID.
func (m asked) awaitPod(ctx context.Context, pod gen.PodRef) error {
	if !m.Pipeline.HasMirror() || pod.UID == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, podWait)
	defer cancel()
	for {
		p, changed, ok := m.Tables.Pod(m.Tables.DB.ReadTxn(), pod.Namespace, pod.Name)
		if ok && (p.UID == pod.UID || p.UID == "") {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return v1.Errorf(v1.CodeNotReady, "weir status shows whether the API server can be read",
				"the API server has not sent Pod %s/%s with UID %s, so its labels are not known", pod.Namespace, pod.Name, pod.UID)
		}
	}
	if err := m.Pipeline.AwaitPolicies(ctx); err != nil {
		return v1.Errorf(v1.CodeNotReady, "weir status shows what the change waits for", "pod %s/%s waits: %v", pod.Namespace, pod.Name, err)
	}
	return nil
}

// ServeStatus answers requests for the status, and no others, until ctx ends. It is for an agent
// that cannot make its modules yet; doing returns the reason.
func (c Config) ServeStatus(ctx context.Context, log *slog.Logger, doing func() string) error {
	begun := time.Now()
	status := api.Agent{State: func() api.State { return api.State{Started: begun, Doing: doing()} }}
	s := api.NewServer(api.Config{
		Path: c.Socket, Group: c.SocketGroup, Logger: log, Software: version.String(), Starting: true, OnlyStatus: true,
		Handlers: handlers{Handlers: api.NewHandlers(api.Sources{Status: status}, version.String())},
	})
	if err := s.Listen(); err != nil {
		return err
	}
	if err := s.Serve(ctx); ctx.Err() == nil {
		return err
	}
	return nil // a slow client must not fail the start
}
