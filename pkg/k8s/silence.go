package k8s

import (
	"context"
	"math/rand/v2"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// Time limits of watches.
//
// Bookmarks are no heartbeat. The watch cache sends them only after its resource version has passed
// that of the watch, and a server without the cache sends none. But every server ends a watch at the
// time that the client asks for. So watches are short, and a healthy one is never silent for silentAfter.
const (
	watchFor     = 90 * time.Second // a watch is renewed after this, and up to a third more
	silentAfter  = 140 * time.Second
	openWithin   = time.Minute      // for the headers of the answer
	longestWatch = 11 * time.Minute // for a streaming list, or a reader that is far behind
)

const reasonSilent metav1.StatusReason = "SilentWatch"

// errSilent has a status, so that it concerns only its own kind and can pass client-go as an event.
var errSilent = &apierrors.StatusError{ErrStatus: metav1.Status{
	Status:  metav1.StatusFailure,
	Code:    http.StatusGatewayTimeout,
	Reason:  reasonSilent,
	Message: "its watch has fallen silent, as behind a stuck proxy",
}}

func isSilent(err error) bool { return apierrors.ReasonForError(err) == reasonSilent }

// watchSeconds returns the timeoutSeconds for a watch.
func watchSeconds() int64 { return int64((watchFor + rand.N(watchFor/3)).Seconds()) }

// silenceGuard ends the context of a watch that lets its reader wait for too long.
type silenceGuard struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

// newSilenceGuard begins the wait for the headers.
func newSilenceGuard(ctx context.Context) *silenceGuard {
	g := &silenceGuard{}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	g.timer = time.AfterFunc(openWithin, func() { g.cancel(errSilent) })
	return g
}

// await runs a function that waits for the next event. The time between two calls does not count,
// because a busy reader says nothing about the server.
func (g *silenceGuard) await(read func()) {
	g.timer.Reset(silentAfter)
	defer g.timer.Stop()
	read()
}

// explain returns errSilent if the guard has ended the watch, and otherwise err.
func (g *silenceGuard) explain(err error) error {
	if isSilent(context.Cause(g.ctx)) {
		return errSilent
	}
	return err
}

func (g *silenceGuard) stop() {
	g.timer.Stop()
	g.cancel(nil)
}

// GuardedWatch opens a watch for a reflector of client-go. If the watch falls silent, it ends with an
// error, after which the reflector lists again. open must send the options that it gets.
func GuardedWatch(ctx context.Context, o metav1.ListOptions, open func(context.Context, metav1.ListOptions) (watch.Interface, error)) (watch.Interface, error) {
	seconds := watchSeconds()
	if o.SendInitialEvents != nil {
		seconds = int64(longestWatch.Seconds())
	}
	o.TimeoutSeconds = &seconds

	guard := newSilenceGuard(ctx)
	in, err := open(guard.ctx, o)
	if err != nil {
		defer guard.stop()
		return nil, guard.explain(err)
	}

	out := make(chan watch.Event)
	proxy := watch.NewProxyWatcher(out)
	go func() {
		defer close(out)
		defer guard.stop()
		defer in.Stop()
		guard.forward(in.ResultChan(), out, proxy.StopChan())
	}()
	return proxy, nil
}

// forward passes events on until the watch ends or falls silent.
func (g *silenceGuard) forward(in <-chan watch.Event, out chan<- watch.Event, stop <-chan struct{}) {
	send := func(e watch.Event) bool {
		select {
		case out <- e:
			return true
		case <-stop:
			return false
		}
	}

	for {
		var e watch.Event
		var open bool
		g.await(func() {
			select {
			case e, open = <-in:
			case <-g.ctx.Done():
			case <-stop:
			}
		})
		if g.explain(nil) != nil {
			send(watch.Event{Type: watch.Error, Object: errSilent.ErrStatus.DeepCopy()})
			return
		}
		if !open || !send(e) {
			return
		}

		// A streaming list has a long time limit, so a short watch must follow it. The bookmark
		// comes twice, because the reflector lists again after a watch that has had no event.
		if endsInitialEvents(e) {
			again := e.Object.DeepCopyObject()
			again.(metav1.Object).SetAnnotations(nil)
			send(watch.Event{Type: watch.Bookmark, Object: again})
			return
		}
	}
}

func endsInitialEvents(e watch.Event) bool {
	object, ok := e.Object.(metav1.Object)
	return ok && e.Type == watch.Bookmark && object.GetAnnotations()[metav1.InitialEventsAnnotationKey] != ""
}

// watchOpened ends the warning about a kind, unless its last watch fell silent. A stuck proxy may
// still send headers, so then only watchWorks ends it.
func (m *Mirror) watchOpened(r *reflection) {
	m.update(func() {
		if !isSilent(r.unread.err) {
			r.unread = trouble{}
		}
	})
}

// watchWorks ends the warning about a kind whose watch has brought an event, or has ended in time.
func (m *Mirror) watchWorks(r *reflection) {
	m.update(func() { r.unread = trouble{} })
}

// wasSilent reports whether the last watch of a kind fell silent.
func (m *Mirror) wasSilent(r *reflection) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return isSilent(r.unread.err)
}
