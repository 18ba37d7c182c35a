package opendenials

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/k8s"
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

// EventWriter is for one goroutine. All exported fields are required.
type EventWriter struct {
	Create func(context.Context, corev1.Event) error // an Event that exists is no error
	Secret history.Secret
	Log    *slog.Logger

	written []written            // within the window
	failed  map[string]time.Time // by namespace
}

// recipient is a workload as a client or as a server. Each role has its own limits, so callers cannot use up the Events about its own calls.
type recipient struct {
	history.Workload
	isServer bool
	isRun    bool
}

func (n notice) recipient() recipient {
	if n.forServer {
		return recipient{Workload: n.Server(), isServer: true, isRun: n.To.IsRun()}
	}
	return recipient{Workload: n.Client(), isRun: n.From.IsRun()}
}

// written is an Event that counts towards the limits.
type written struct {
	at        time.Time
	recipient recipient
	podUID    string
	topics    map[string]bool
}

// Report writes an Event for each recipient that has a denial of which its recent Events do not tell.
func (w *EventWriter) Report(ctx context.Context, open []Denial) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	w.written = slices.DeleteFunc(w.written, func(e written) bool { return time.Since(e.at) >= window })
	maps.DeleteFunc(w.failed, func(_ string, at time.Time) bool { return time.Since(at) >= retryAfter })

	byRecipient := map[recipient][]notice{}
	for _, d := range open {
		for _, n := range noticesOf(d) {
			if n.pod != nil && n.pod.UID != "" && time.Since(n.Last) < window {
				byRecipient[n.recipient()] = append(byRecipient[n.recipient()], n)
			}
		}
	}

	// The clients come first, because one scan has many servers.
	requests := 0
	for _, isServer := range []bool{false, true} {
		for to, notices := range byRecipient { // in random order, so that none is always the last
			if to.isServer != isServer || requests >= perReport || ctx.Err() != nil {
				continue
			}
			if news := w.newAmong(to, notices); len(news) > 0 {
				requests++
				w.write(ctx, forOneMessage(news))
			}
		}
	}
}

// newAmong returns the notices that the next Event of a recipient would tell; none if it may not get one now.
func (w *EventWriter) newAmong(to recipient, notices []notice) []notice {
	var own []written
	ofRuns := 0
	for _, e := range w.written {
		other := e.recipient
		if other == to {
			own = append(own, e)
		}
		if to.isRun && other.isRun && other.Namespace == to.Namespace && other.isServer == to.isServer {
			ofRuns++
		}
	}

	if _, waits := w.failed[to.Namespace]; waits || len(own) >= perWorkload || ofRuns >= perRuns {
		return nil
	}

	// "kubectl describe" shows only a pod's own Events, so another pod gets one too. But the last is kept for a new connection.
	isLast := len(own) == perWorkload-1
	for _, e := range own {
		notices = slices.DeleteFunc(notices, func(n notice) bool {
			return e.topics[n.topic()] && (isLast || e.podUID == n.pod.UID)
		})
	}
	return notices
}

// topic is equal for the notices that would make the same Event. For a server, like clients count as one.
func (n notice) topic() string {
	if n.forServer {
		return n.CallerKey() + " " + n.CallName()
	}
	return n.Connection()
}

func (w *EventWriter) write(ctx context.Context, notices []notice) {
	first := notices[0]

	// A namespace that is being deleted, or has a quota, refuses Events. The others need not wait for it.
	if err := w.Create(ctx, newEvent(first.pod, message(notices, w.Secret))); err != nil {
		w.Log.Warn("Cannot write the Event of a denial; check that the agent may create events", "error", err)
		if w.failed == nil {
			w.failed = map[string]time.Time{}
		}
		w.failed[first.pod.Namespace] = time.Now()
		return
	}

	topics := map[string]bool{}
	for _, n := range notices {
		topics[n.topic()] = true
	}
	w.written = append(w.written, written{
		at:        time.Now(),
		recipient: first.recipient(),
		podUID:    first.pod.UID,
		topics:    topics,
	})
}

func newEvent(pod *workload.Pod, text string) corev1.Event {
	return k8s.Event{
		Key:     fmt.Sprint(pod.UID, text, time.Now().Truncate(window).Unix()),
		About:   corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: types.UID(pod.UID)},
		Type:    corev1.EventTypeWarning,
		Reason:  "PolicyDenied",
		Message: text,
		Source:  corev1.EventSource{Component: "weir-agent"},
	}.Object()
}
