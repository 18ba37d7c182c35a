package cmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/wait"
)

// enforced returns the namespaces that the agents enforce in spite of audit.
func (o *operator) enforced() []string {
	return chained.Settings{Namespaces: o.enforceNamespaces, Labelled: &o.labelled}.Enforced()
}

// followLabels keeps the labelled namespaces up to date until ctx ends. It returns after the first attempt to list them,
// and a later failure keeps the last list. So neither a restart nor an outage looks like a return to audit.
func (o *operator) followLabels(ctx context.Context, g *errgroup.Group, config *rest.Config) error {
	client, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}

	var watch sync.WaitGroup
	cache := k8s.At[metav1.PartialObjectMetadata](client, "/api/v1/namespaces").Selected(chained.EnforceLabel+"=true").Cache(ctx, &watch)
	g.Go(func() error { watch.Wait(); return nil })
	for !cache.Listed() {
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return nil
		}
	}

	read := func(context.Context) error {
		all, err := cache.All()
		if err != nil {
			return fmt.Errorf("list the namespaces with the label %s: %w", chained.EnforceLabel, err)
		}

		var names []string
		for _, n := range all {
			names = append(names, n.Name)
		}
		o.labelled.Set(names, time.Now())
		return nil
	}
	_ = read(ctx) // keep reports the error
	g.Go(o.keep(ctx, "namespaces", glance, read))
	return nil
}

// knowingLabels keeps a controller from its work until the labels have been read once.
func (o *operator) knowingLabels(sync func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if o.audit && o.labelled.IsUnread() {
			return fmt.Errorf("the namespaces with the label %s are not known yet; check the operator's rights", chained.EnforceLabel)
		}
		return sync(ctx)
	}
}
