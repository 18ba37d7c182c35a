package lbipam

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// A lasting problem gets one Event in each period, because a server keeps an Event for only an hour.
const eventPeriod = 30 * time.Minute

// warn repeats each false condition as an Event, which is where users look for the cause of <pending>.
func (c *Controller) warn(ctx context.Context, services []lbconfig.Service) {
	var writes errgroup.Group
	writes.SetLimit(parallelWrites)

	warned := map[string]bool{}
	for i := range services {
		s := &services[i]
		condition := meta.FindStatusCondition(s.Status.Conditions, lbconfig.ConditionAssigned)
		if condition == nil || condition.Status != metav1.ConditionFalse {
			continue
		}

		e := newEvent(s, condition.Reason, condition.Message, c.period.UTC().String())
		warned[e.Name] = true
		if !c.warned[e.Name] {
			writes.Go(func() error { c.create(ctx, e); return nil })
		}
	}

	_ = writes.Wait() // create logs its errors
	c.warned = warned
}

// describeMove returns the text of the Event about a lost address; empty: none is lost.
func describeMove(former []netip.Addr, a Assignment) string {
	if a.Moved == "" {
		return ""
	}
	return fmt.Sprintf("the Service's addresses changed from %v to %v, because %s", former, a.Addrs, a.Moved)
}

// newEvent gives the same occasion the same name, so that a restarted operator repeats nothing.
func newEvent(s *lbconfig.Service, reason, message, occasion string) corev1.Event {
	return k8s.Event{
		Key:     fmt.Sprintln(s.UID, reason, message, occasion),
		About:   corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: s.Namespace, Name: s.Name, UID: s.UID},
		Type:    corev1.EventTypeWarning,
		Reason:  reason,
		Message: message,
		Source:  corev1.EventSource{Component: "weir-operator"},
	}.Object()
}

// create only logs a failure, because a namespace that takes no Events must not stop the assignments.
func (c *Controller) create(ctx context.Context, e corev1.Event) {
	if err := c.IgnoreRace(c.Event(ctx, e)); err != nil {
		c.Log.Warn("cannot write an Event of a Service; check that the operator may create events",
			"service", e.Namespace+"/"+e.InvolvedObject.Name, "event", e.Message, "error", err)
	}
}
