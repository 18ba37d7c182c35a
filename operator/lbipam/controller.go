package lbipam

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

const parallelWrites = 16

// Resource reads and writes objects, as that of pkg/k8s does.
type Resource[T any] interface {
	List(ctx context.Context) ([]T, error)
	Patch(ctx context.Context, unchanged T, field string, value any) (T, error)
}

// Controller writes the addresses of Services and the conditions of the objects that configure them.
type Controller struct {
	Watcher    *lbconfig.Watcher
	Services   Resource[lbconfig.Service]
	Objects    func(path string) Resource[lbconfig.Object]
	Event      func(context.Context, corev1.Event) error // creates one
	IgnoreRace func(error) error                         // drops the error of a write to a changed or missing object
	Log        *slog.Logger

	synced   uint64          // the watcher's revision at the last success
	reported map[string]bool // objects that are up to date, by UID and resource version

	period time.Time       // of the Events; see eventPeriod
	warned map[string]bool // the names of this period's Events about problems
}

// Sync does one round.
func (c *Controller) Sync(ctx context.Context) error {
	revision := c.Watcher.Revision()
	period := time.Now().Truncate(eventPeriod)
	if revision == c.synced && period.Equal(c.period) {
		return nil
	}

	cluster, err := c.Watcher.Cluster()
	if errors.Is(err, lbconfig.ErrNotListed) {
		return nil
	}
	if err != nil {
		return err
	}

	if err = errors.Join(c.reportAll(ctx, cluster.Objects), c.assign(ctx, cluster)); err == nil {
		c.synced = revision
	}

	c.period = period
	c.warn(ctx, cluster.Services)
	return err
}

func (c *Controller) assign(ctx context.Context, cluster lbconfig.Cluster) (err error) {
	if len(changedServices(cluster)) == 0 {
		return nil
	}

	// The cache may lack the writes of the last round, whose addresses would then seem free.
	if cluster.Services, err = c.Services.List(ctx); err != nil {
		return err
	}
	cluster.Services = lbconfig.Relevant(cluster.Services)

	// The pools must not be older than the Services. A label that was renamed in both would look like a move.
	poolKind := lbconfig.Kinds[0]
	pools, err := c.Objects(c.Watcher.Path(poolKind)).List(ctx)
	if err != nil {
		return err
	}
	cluster.Objects = c.Watcher.Resolve(poolKind, pools)

	var writes errgroup.Group
	writes.SetLimit(parallelWrites)
	for _, s := range changedServices(cluster) {
		writes.Go(func() error {
			_, err := c.Services.Patch(ctx, s.Service, "status", fields{
				"loadBalancer": fields{"ingress": s.Status.LoadBalancer.Ingress},
				"conditions":   s.Status.Conditions,
			})
			if err == nil {
				c.Log.Info("wrote the status of a Service", "service", s.Key(), "addresses", s.Assigned())
				if s.move != "" {
					c.create(ctx, newEvent(&s.Service, "AddressChanged", s.move, s.ResourceVersion))
				}
			}
			return c.IgnoreRace(err) // the other write causes a new round
		})
	}
	return writes.Wait()
}

type fields = map[string]any

// change is a Service with its new status.
type change struct {
	lbconfig.Service
	move string // how and why it loses an address; empty: it loses none
}

// changedServices returns the Services whose status must be written.
func changedServices(cluster lbconfig.Cluster) (out []change) {
	assignments := Assign(cluster)
	for _, s := range cluster.Services {
		s.Status.Conditions = slices.Clone(s.Status.Conditions)
		a, managed := assignments[s.Key()]
		move := describeMove(s.Assigned(), a)

		var changed bool
		if managed {
			changed = setStatus(&s, a)
		} else {
			changed = meta.RemoveStatusCondition(&s.Status.Conditions, lbconfig.ConditionAssigned)
		}
		if setRecord(&s, a.Record) || changed {
			out = append(out, change{s, move})
		}
	}
	return out
}

func setRecord(s *lbconfig.Service, record metav1.Condition) (changed bool) {
	if record.Type == "" {
		return meta.RemoveStatusCondition(&s.Status.Conditions, lbconfig.ConditionLabels)
	}
	return meta.SetStatusCondition(&s.Status.Conditions, record)
}

func setStatus(s *lbconfig.Service, a Assignment) (changed bool) {
	changed = !slices.Equal(a.Addrs, s.Assigned())
	if changed {
		s.Status.LoadBalancer.Ingress = nil
		for _, addr := range a.Addrs {
			s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: addr.String()})
		}
	}

	condition := metav1.Condition{Type: lbconfig.ConditionAssigned, Status: metav1.ConditionTrue, Reason: "Assigned"}
	if a.Reason != "" {
		condition.Status = metav1.ConditionFalse
		condition.Reason = a.Reason
		condition.Message = a.Message
	}
	return meta.SetStatusCondition(&s.Status.Conditions, condition) || changed
}
