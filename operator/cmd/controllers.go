package cmd

import (
	"context"
	"crypto/rand"
	"os"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/weirnet/weir/operator/gc"
	"github.com/weirnet/weir/operator/ipam"
	"github.com/weirnet/weir/operator/podcopies"
	"github.com/weirnet/weir/operator/status"
	"github.com/weirnet/weir/operator/taints"
	"github.com/weirnet/weir/pkg/k8s"
)

// glance is the time between two looks of a controller at its caches.
const glance = 500 * time.Millisecond

const leaseName = "weir-operator"

// leaseTimeout is the time for the renewal of the Lease; one call gets half of it.
const leaseTimeout = 10 * time.Second

// control runs the controllers while this replica leads, until ctx ends.
func (o *operator) control(ctx context.Context, config *rest.Config) error {
	if !o.elect {
		client, err := k8s.ClientFor(config)
		if err == nil {
			o.controllers(ctx, client)
		}
		return err
	}
	host, _ := os.Hostname() // the random part is enough
	lock, err := resourcelock.NewFromKubeconfig(resourcelock.LeasesResourceLock, o.certificates.Namespace, leaseName,
		resourcelock.ResourceLockConfig{Identity: host + "-" + rand.Text()[:8]}, config, leaseTimeout)
	if err != nil {
		return err
	}
	election := &Election{Lock: lock}
	config = rest.CopyConfig(config)
	config.Wrap(election.Fence)
	fenced, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}
	return election.Run(ctx, func(ctx context.Context) { o.controllers(ctx, fenced) })
}

// controllers runs one term. Nothing is kept from the last one.
func (o *operator) controllers(ctx context.Context, client *k8s.Client) {
	o.metrics.leader.Set(1)
	defer o.metrics.leader.Set(0)
	defer o.metrics.waiting.Set(0)
	var group sync.WaitGroup
	defer group.Wait()
	run := func(part string, every time.Duration, sync func(context.Context) error) {
		group.Go(func() {
			_ = o.keep(ctx, part, every, sync)() // it never fails
			o.metrics.failures.DeleteLabelValues(part)
		})
	}
	if o.ownerRole != "" {
		run("owners", period, func(ctx context.Context) error { return o.setOwners(ctx, client) })
	}
	if o.taints {
		run("taints", glance, o.knowingLabels(taints.New(ctx, &group, client, o.taintConfig()).Sync))
	}
	if o.loadBalancer {
		run("load-balancer", glance, o.newPools(ctx, &group, client).Sync)
	}
	if o.loadBalancer && o.speakerSecret != "" {
		run("speaker-key", period, func(ctx context.Context) error { return o.ensureSpeakerKey(ctx, client) })
	}
	if !o.ownKinds {
		return
	}
	group.Go(func() { o.importPeers(ctx, client) })
	caches := client.Caches(ctx, &group)
	allocator := ipam.New(ctx, &group, client, caches)
	run("ipam", glance, func(ctx context.Context) error {
		all, _ := caches.Agents.Shared() // Sync returns the error
		o.metrics.waiting.Set(float64(len(ipam.Waiting(all))))
		return allocator.Sync(ctx)
	})
	enforced := status.NewEnforced(ctx, &group, client, caches)
	if o.audit {
		enforced.AuditExcept(o.enforced)
	}
	run("enforced", glance, o.knowingLabels(enforced.Sync))
	run("pod-copies", glance, podcopies.New(client, caches).Sync)
	run("gc", o.gcAfter/5, gc.New(ctx, &group, gc.Config{Client: client, Caches: caches, After: o.gcAfter, Now: time.Now, Deleted: func(kind, name string) {
		o.log.Info("deleted", "kind", kind, "name", name)
		o.metrics.deleted.WithLabelValues(kind).Inc()
	}}).Sync)
}
