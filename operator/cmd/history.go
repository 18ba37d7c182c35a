package cmd

import (
	"context"
	"sync"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/operator/crds"
	"github.com/weirnet/weir/operator/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/k8s"
)

// keepHistories looks after the copies of the agents' histories, until ctx ends.
func (o *operator) keepHistories(ctx context.Context, config *rest.Config, untyped dynamic.Interface) error {
	client, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()

	if o.crds {
		install := func(ctx context.Context) error { return o.ensureHistoryCRD(ctx, client, untyped) }

		// Without the CRD, the keeper would begin with warnings. A failure is reported by the next attempt.
		first, cancel := context.WithTimeout(ctx, timeout)
		_ = install(first)
		cancel()
		group.Go(func() { _ = o.keep(ctx, "history-CRD", period, install)() })
	}

	histories := history.New(ctx, &group, client, o.certificates.Namespace, o.historyDays)
	return o.keep(ctx, "history", 2*time.Second, histories.Sync)()
}

func (o *operator) ensureHistoryCRD(ctx context.Context, client *k8s.Client, untyped dynamic.Interface) error {
	if err := crds.EnsureHistory(ctx, untyped); err != nil || o.historyRole == "" {
		return err
	}

	adopt, err := ownedBy(ctx, client, o.historyRole)
	if err != nil {
		return err
	}
	return adopt(crdPath, copies.CRD)
}
