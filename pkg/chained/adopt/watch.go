package adopt

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	codeUnfinished = "adoption-unfinished"

	shortestPause = 200 * time.Millisecond
	longestPause  = 15 * time.Second
)

// Start makes the first pass. A failure is a warning, because Run tries again.
func (a *Adopter) Start(ctx context.Context) error {
	a.warnUnfinished(a.adoptAll(ctx))
	return ctx.Err()
}

// Run adopts pods whenever the node's links or Pods or a Namespace change, until ctx ends. After each pass it calls
// applyModes. It must start when the runtime has been told to call weir-cni.
func (a *Adopter) Run(ctx context.Context, applyModes func(context.Context) error) (err error) {
	if a.earlyLinks, err = connections.HostIndexes(); err != nil {
		return err
	}

	changed := make(chan struct{}, 1)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return connections.WatchLinks(ctx, func() { wait.Signal(changed) }) })
	group.Go(func() error {
		return a.Tables.FollowPods(ctx, func(p *workload.Pod, _ bool) {
			if p.Node == a.Node {
				wait.Signal(changed)
			}
		})
	})

	// An endpoint may have been admitted before a label changed, and be listed only afterwards.
	a.Endpoints.Observe(func(e endpointmanager.Event) {
		if e.Kind == endpointmanager.EventCreated {
			wait.Signal(changed)
		}
	})

	pauses := wait.Backoff{First: shortestPause, Limit: longestPause}
	for wait.Sleep(ctx, shortestPause) {
		_, namespacesChanged := a.Tables.Namespaces.AllWatch(a.Tables.DB.ReadTxn())
		err := a.adoptAll(ctx)
		_ = applyModes(ctx) // it warns and retries by itself
		a.warnUnfinished(err)

		var retry <-chan time.Time
		if err != nil || len(a.unmanagedSince) > 0 {
			retry = time.After(pauses.Next())
		}
		select {
		case <-ctx.Done():
		case <-changed:
			pauses.Reset()
		case <-namespacesChanged:
		case <-retry:
		}
	}
	return group.Wait()
}

func (a *Adopter) warnUnfinished(err error) {
	if err == nil {
		a.Warnings.Replace(codeUnfinished)
		return
	}
	a.Warnings.Set(health.Warning{
		Code:   codeUnfinished,
		Breaks: health.BreaksEnforcement,
		Text:   "running pods may stay in audit: " + err.Error(),
		Next:   "the agent keeps trying; weir endpoint list shows the audited pods",
	})
}
