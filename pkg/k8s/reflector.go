package k8s

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
)

// item is an object as the reflector holds it. It is converted on arrival, because a list of whole
// pods would take ten times the memory.
type item struct {
	metav1.ObjectMeta
	object *objects.Object // for the sink
	text   string          // if there is no object
}

func (*item) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }
func (i *item) DeepCopyObject() runtime.Object { return new(*i) }

// follower connects client-go's reflector for one kind of workloads with the mirror: it is the
// reflector's source and its store. Requests wait for a session of the mirror, whose probe has shown
// that the server answers and has the same store.
type follower struct {
	m      *Mirror
	r      *reflection
	client *rest.RESTClient
	done   <-chan struct{}

	isNarrow bool // it follows the Pods of Config.PodsOf

	pause     backoff
	watchEnds time.Time // at which the server will end the last watch; an earlier end is a failure
}

// followWorkloads lists and watches a kind until ctx ends.
func (m *Mirror) followWorkloads(ctx context.Context, r *reflection, isNarrow bool) {
	client, err := m.cfg.Client.protobuf(r.kind)
	if err != nil {
		m.update(func() { r.unread.set(err) })
		return
	}

	for pause := (backoff{}); ctx.Err() == nil; pause.waitAfter(ctx, err) {
		f := &follower{m: m, r: r, client: client, done: ctx.Done(), isNarrow: isNarrow}
		source := &cache.ListWatch{ListWithContextFunc: f.list, WatchFuncWithContext: f.watch}
		options := cache.ReflectorOptions{Name: r.name}
		err = cache.NewReflectorWithOptions(source, &item{}, f, options).ListAndWatchWithContext(ctx)
		if err != nil && ctx.Err() == nil && statusOf(err) != http.StatusGone { // an expired resource version is normal
			m.update(func() { r.unread.set(err) })
		}
	}
}

// retry repeats a request in each session while the server is away, and while mayRepeat is true of its answer.
func (f *follower) retry(ctx context.Context, mayRepeat func(status int) bool, request func(session context.Context) error) error {
	for {
		s, err := f.m.awaitSession(ctx)
		if err != nil {
			return err
		}

		switch err = request(s.ctx); {
		case err != nil && ctx.Err() != nil: // the session outlives a change of the scope
			return err
		case disconnected(err):
			s.end(err)
			continue // the next session comes after a pause; a further one would let it look healthy
		case isSilent(err): // the reflector lists next
			f.m.update(func() { f.r.unread.set(err) })
			return err
		case err != nil && mayRepeat(statusOf(err)):
			f.m.update(func() { f.r.unread.set(err) })
		default:
			return err
		}
		f.pause.waitAfter(ctx, err)
	}
}

func isThrottled(status int) bool { return status == http.StatusTooManyRequests }

func isTransient(status int) bool {
	return isThrottled(status) || status >= http.StatusInternalServerError
}

// list makes a consistent read in pages, whatever the reflector asks for. A failed page is asked
// for again, so a slow server does not get the whole list twice.
func (f *follower) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	out := &metav1.List{}
	for o := (metav1.ListOptions{Limit: pageSize}); ; {
		var page runtime.Object
		err := f.retry(ctx, isThrottled, func(context.Context) (err error) {
			limited, cancel := context.WithTimeout(ctx, pageTimeout)
			defer cancel()
			page, err = f.request(o).Do(limited).Get()
			return err
		})
		if err != nil {
			return nil, err
		}

		list, err := apimeta.ListAccessor(page)
		if err == nil {
			err = apimeta.EachListItem(page, func(object runtime.Object) error {
				out.Items = append(out.Items, runtime.RawExtension{Object: f.convert(object)})
				return nil
			})
		}
		if err != nil || list.GetResourceVersion() == "" {
			return nil, errors.Join(errors.New("the answer is not a list"), err)
		}

		out.ResourceVersion = list.GetResourceVersion()
		o.Continue = list.GetContinue()
		if o.Continue == "" {
			return out, nil
		}
	}
}

func (f *follower) request(o metav1.ListOptions) *rest.Request {
	if f.isNarrow {
		o.FieldSelector = "spec.nodeName=" + f.m.cfg.PodsOf
	}
	return f.client.Get().
		Resource(f.r.resource).
		VersionedParams(&o, parameterCodec).
		MaxRetries(0).
		WarningHandlerWithContext(rest.NoWarnings{})
}

// watch opens a watch, or a streaming list. The reflector would list again after most failures,
// so only those reach it that need a list.
func (f *follower) watch(ctx context.Context, o metav1.ListOptions) (w watch.Interface, err error) {
	streaming := o.SendInitialEvents != nil
	if streaming && f.m.wasSilent(f.r) { // it is a watch too; the reflector then asks for a plain list
		return nil, errSilent
	}

	interrupted := time.Now().Before(f.watchEnds)
	mayRepeat := isTransient
	if streaming { // a server without streaming lists may say so by an internal error
		mayRepeat = isThrottled
	}
	if interrupted {
		f.pause.wait(ctx)
	}

	o.Watch = true
	err = f.retry(ctx, mayRepeat, func(session context.Context) error {
		if !streaming {
			if err := f.checkResumable(session, interrupted); err != nil {
				return err
			}
		}

		interrupted = true // for a further attempt
		limited, cancel := context.WithTimeout(session, longestWatch+pageTimeout)
		events, err := GuardedWatch(limited, o, func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			f.watchEnds = time.Now().Add(time.Duration(*o.TimeoutSeconds) * time.Second)
			return f.request(o).Watch(ctx)
		})
		if err != nil {
			cancel()
			return err
		}

		f.m.watchOpened(f.r)
		out := make(chan watch.Event)
		proxy := watch.NewProxyWatcher(out)
		go func() {
			defer close(out)
			defer cancel()
			defer events.Stop()
			f.relay(session, o, events, out, proxy.StopChan())
		}()
		w = proxy
		return nil
	})
	return w, err
}

// checkResumable fails with 410 if the events after the last one may not lead to the server's
// present objects. A server accepts a watch from a version that its restored store has not reached.
func (f *follower) checkResumable(ctx context.Context, interrupted bool) error {
	var version string
	if interrupted {
		path := f.r.path(f.r.versions[0])
		if k := f.r.info(); k.Namespaced { // so that the server looks up one key
			path = k.GroupPath(k.Versions[0]) + "/namespaces/" + metav1.NamespaceSystem + "/" + k.Resource
		}
		var err error
		if version, err = f.m.cfg.Client.list(ctx, path, "none", func([]byte) error { return nil }); err != nil {
			return err
		}
	}

	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if older(version, f.r.Version) {
		f.m.storeReplaced()
	}
	if f.r.Replaced || f.r.mustList {
		return apierrors.NewResourceExpired("the store may have changed")
	}
	return nil
}

// relay converts the events of a watch. It ends the watch at an error, and hides those after which it can be resumed.
func (f *follower) relay(session context.Context, o metav1.ListOptions, in watch.Interface, out chan<- watch.Event, stop <-chan struct{}) {
	listing := o.SendInitialEvents != nil
	works := sync.OnceFunc(func() { f.m.watchWorks(f.r) })
	// The reflector lists again after a watch that has ended at once without an event.
	e := watch.Event{Type: watch.Bookmark, Object: &item{ObjectMeta: metav1.ObjectMeta{ResourceVersion: o.ResourceVersion}}}
	for send := !listing; ; send = true {
		if send {
			select {
			case out <- e:
			case <-stop:
				return
			}
		}

		var open bool
		select {
		case e, open = <-in.ResultChan():
		case <-stop:
			return
		}
		if session.Err() != nil {
			return
		}
		if !open {
			works()
			return
		}

		if e.Type == watch.Error {
			err := apierrors.FromObject(e.Object)
			resumes := !listing && statusOf(err) != http.StatusGone && !isSilent(err)
			if resumes || isSilent(err) {
				f.m.update(func() { f.r.unread.set(err) })
			}
			if !resumes {
				select {
				case out <- e:
				case <-stop:
				}
			}
			return
		}

		works()
		if observe := f.m.cfg.Client.OnEvent; observe != nil && !listing {
			observe(f.r.name, string(e.Type))
		}
		if m := e.Object.(metav1.Object); e.Type == watch.Bookmark {
			listing = listing && !endsInitialEvents(e)
			e.Object = &item{ObjectMeta: metav1.ObjectMeta{ResourceVersion: m.GetResourceVersion(), Annotations: m.GetAnnotations()}}
		} else {
			e.Object = f.convert(e.Object)
		}
	}
}

// byKey reports whether the objects go to the sink without a text. The mirror keeps Nodes, because
// it may hold them or change their prefixes.
func (f *follower) byKey() bool { return f.m.sink != nil && f.r.name != table.Node }

func (f *follower) convert(object runtime.Object) *item {
	m := object.(metav1.Object)
	out := &item{ObjectMeta: metav1.ObjectMeta{
		Namespace:       m.GetNamespace(),
		Name:            m.GetName(),
		ResourceVersion: m.GetResourceVersion(),
	}}

	trim(object)
	if f.byKey() {
		out.object = f.m.sink.Convert(object)
	} else {
		out.text = f.r.encode(object)
	}
	return out
}

func (i *item) metadata() metadata {
	return metadata{Namespace: i.Namespace, Name: i.Name, ResourceVersion: i.ResourceVersion}
}

func (f *follower) apply(event watch.EventType, object any) error {
	switch i := object.(*item); {
	case f.isNarrow:
		f.m.pods.updateOwnPod(i.object, event == watch.Deleted)
	case f.byKey():
		f.m.sink.Update(i.object, event == watch.Deleted)
	default:
		f.m.apply(f.r, string(event), i.metadata(), i.text)
	}
	return nil
}

// The methods of cache.ReflectorStore and cache.ResourceVersionUpdater.
func (f *follower) Add(object any) error    { return f.apply(watch.Added, object) }
func (f *follower) Update(object any) error { return f.apply(watch.Modified, object) }
func (f *follower) Delete(object any) error { return f.apply(watch.Deleted, object) }
func (f *follower) Resync() error           { return nil }

func (f *follower) UpdateResourceVersion(version string) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.r.advance(version)
}

// Replace waits for the first lists of the other kinds. An agent that has started without the server could
// else get a new pod before its policies, or a Node without the prefixes of its WeirNode.
func (f *follower) Replace(list []any, version string) error {
	select {
	case <-f.m.listed:
	case <-f.done:
		return context.Canceled
	}

	f.watchEnds = time.Time{} // the next watch follows no failure
	l := listing{of: f.r, version: version, objects: map[string]string{}}
	var converted []*objects.Object
	for _, object := range list {
		if i := object.(*item); f.byKey() {
			converted = append(converted, i.object)
		} else {
			l.objects[i.metadata().key()] = i.text
		}
	}

	if f.r.name == table.Pod && f.m.pods != nil {
		f.m.pods.replacePods(converted, f.isNarrow)
	} else if f.byKey() {
		f.m.sink.Replace(f.r.name, converted)
	}
	f.m.update(func() { f.m.take(l) })
	return nil
}
