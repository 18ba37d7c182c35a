package denialevents

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/history/opendenials"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	window = 30 * time.Minute // a server keeps an Event for an hour

	// Numbers of Events.
	perWorkload = 3  // in a window
	perRuns     = 30 // of one namespace, in a window
	perReport   = 20

	reportTimeout = 10 * time.Second
	retryAfter    = time.Minute
)

// Writer is for one goroutine. All exported fields are required.
type Writer struct {
	Create func(context.Context, corev1.Event) error // an Event that exists is no error
	Log    *slog.Logger

	written []written            // within the window
	failed  map[string]time.Time // by namespace
}

// written is an Event that counts towards the limits.
type written struct {
	at          time.Time
	client      history.Workload
	podUID      string
	isRun       bool
	connections map[string]bool
}

// Report writes an Event for each client that has a denial of which its recent Events do not tell.
func (w *Writer) Report(ctx context.Context, open []opendenials.Denial) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	w.written = slices.DeleteFunc(w.written, func(e written) bool { return time.Since(e.at) >= window })
	maps.DeleteFunc(w.failed, func(_ string, at time.Time) bool { return time.Since(at) >= retryAfter })

	byClient := map[history.Workload][]opendenials.Denial{}
	for _, d := range open {
		if d.Pod != nil && d.Pod.UID != "" && time.Since(d.Last) < window {
			byClient[d.Client()] = append(byClient[d.Client()], d)
		}
	}

	requests := 0
	for _, denials := range byClient { // in random order, so that no client is always the last
		news := w.newAmong(denials)
		if len(news) > 0 && requests < perReport && ctx.Err() == nil {
			requests++
			w.write(ctx, forOneMessage(news))
		}
	}
}

// newAmong returns the denials of a client that its next Event would tell; none if it may not get one now.
func (w *Writer) newAmong(denials []opendenials.Denial) []opendenials.Denial {
	client, isRun := denials[0].Client(), denials[0].From.IsRun()

	var own []written
	ofRuns := 0
	for _, e := range w.written {
		if e.client == client {
			own = append(own, e)
		}
		if isRun && e.isRun && e.client.Namespace == client.Namespace {
			ofRuns++
		}
	}

	if _, waits := w.failed[client.Namespace]; waits || len(own) >= perWorkload || ofRuns >= perRuns {
		return nil
	}

	// "kubectl describe" shows only a pod's own Events, so another pod gets one too. But the last is kept for a new connection.
	isLast := len(own) == perWorkload-1
	for _, e := range own {
		denials = slices.DeleteFunc(denials, func(d opendenials.Denial) bool {
			return e.connections[d.Connection()] && (isLast || e.podUID == d.Pod.UID)
		})
	}
	return denials
}

func (w *Writer) write(ctx context.Context, denials []opendenials.Denial) {
	first := denials[0]

	// A namespace that is being deleted, or has a quota, refuses Events. The others need not wait for it.
	if err := w.Create(ctx, newEvent(first.Pod, message(denials))); err != nil {
		w.Log.Warn("Cannot write the Event of a denial; check that the agent may create events", "error", err)
		if w.failed == nil {
			w.failed = map[string]time.Time{}
		}
		w.failed[first.Pod.Namespace] = time.Now()
		return
	}

	connections := map[string]bool{}
	for _, d := range denials {
		connections[d.Connection()] = true
	}
	w.written = append(w.written, written{
		at:          time.Now(),
		client:      first.Client(),
		podUID:      first.Pod.UID,
		isRun:       first.From.IsRun(),
		connections: connections,
	})
}

func newEvent(pod *workload.Pod, text string) corev1.Event {
	now := metav1.Now()
	hash := sha256.Sum256(fmt.Append(nil, pod.UID, text, now.Truncate(window).Unix()))

	return corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: pod.Namespace, Name: fmt.Sprintf("weir-%x", hash[:12])},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: types.UID(pod.UID)},
		Type:           corev1.EventTypeWarning,
		Reason:         "PolicyDenied",
		Message:        text,
		Source:         corev1.EventSource{Component: "weir-agent"},
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}
}
