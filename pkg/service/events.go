package service

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	checkEvery   = time.Second
	renewEvery   = 30 * time.Minute      // a server keeps an Event for an hour
	retryAfter   = 5 * time.Minute       // a failed request
	pausePerNode = 50 * time.Millisecond // after each request, so that all nodes together send 20 a second
	maxRefusals  = 3                     // of one Service, whose author can cause any number
)

// EventRecorder writes Events. All fields are required.
type EventRecorder struct {
	Create func(context.Context, corev1.Event) error // an Event that exists is no error
	Node   string                                    // name of this node
	Plan   func() ([]loadbalancer.Service, bool)
	Nodes  func() int // in the cluster
	Log    *slog.Logger
}

// event is the part of an Event that is the same on all nodes.
type event struct {
	service                   corev1.ObjectReference
	severity, reason, message string
}

func eventsOf(plan []loadbalancer.Service) map[event]bool {
	out := map[event]bool{}
	for _, s := range plan {
		if !s.FromAPIServer {
			continue
		}

		ref := corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: s.Namespace, Name: s.Name, UID: types.UID(s.UID)}
		for _, text := range s.Refusals[:min(len(s.Refusals), maxRefusals)] {
			out[event{service: ref, severity: corev1.EventTypeWarning, reason: "Refused", message: text}] = true
		}
		for _, text := range s.Notices {
			out[event{service: ref, severity: corev1.EventTypeNormal, reason: "Restricted", message: text}] = true
		}
	}
	return out
}

// Run keeps an Event for each refusal and notice of the plan, until ctx ends.
func (r EventRecorder) Run(ctx context.Context) {
	due := map[event]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-wait.Beat(checkEvery):
		}

		plan, _ := r.Plan() // it is empty before the first round
		wanted := eventsOf(plan)
		began := time.Now()
		maps.DeleteFunc(due, func(e event, at time.Time) bool { return !wanted[e] || began.After(at) })

		for e := range wanted { // in random order, so the nodes begin with different ones
			if _, later := due[e]; later {
				continue
			}

			due[e] = began.Add(renewEvery)
			if err := r.create(ctx, e); err != nil && ctx.Err() == nil {
				r.Log.Warn("Cannot write an Event of a Service; check that the agent may create events", "error", err)
				due[e] = began.Add(retryAfter)
			}
			if !wait.Sleep(ctx, time.Duration(r.Nodes())*pausePerNode) || time.Since(began) > checkEvery {
				break // the plan may have changed
			}
		}
	}
}

func (r EventRecorder) create(ctx context.Context, e event) error {
	return r.Create(ctx, k8s.Event{
		Key:     fmt.Sprint(e.service.UID, e.reason, e.message, time.Now().Truncate(renewEvery).Unix()),
		About:   e.service,
		Type:    e.severity,
		Reason:  e.reason,
		Message: e.message,
		Source:  corev1.EventSource{Component: "weir-agent", Host: r.Node},
	}.Object())
}
