package ingest

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/wait"
)

// inbox holds the texts of the API server, and the changes of stored kinds until a commit takes them.
type inbox struct {
	mu       sync.Mutex
	texts    map[string]map[string]string // by kind and key
	changes  map[string]*string           // by path; nil: deleted
	versions map[string]string            // by kind
	// The channels close when the commit of the changes has ended: of those above, and of those
	// that were taken last. nil: there are none.
	queued, taken chan struct{}
}

func objectPath(kind, key string) string { return source.Kubernetes + "/" + kind + "/" + key }

// ObjectAt returns kind and key of the object at a path of the API server.
func ObjectAt(path string) (kind, key string) {
	return splitID(strings.TrimPrefix(path, source.Kubernetes+"/"))
}

// ReplaceTexts implements objects.Sink.
func (p *Pipeline) ReplaceTexts(all []source.Kind) {
	defer p.beginChange()()
	p.replaceTexts(all)
}

func (p *Pipeline) replaceTexts(all []source.Kind) {
	p.receive(func(put func(kind, key string, text *string)) {
		for _, k := range all {
			for key := range p.inbox.texts[k.Name] {
				if _, still := k.Objects[key]; !still {
					put(k.Name, key, nil)
				}
			}
			for key, text := range k.Objects {
				put(k.Name, key, &text)
			}
			p.noteVersion(k.Name, k.Version)
		}
	})
}

// UpdateText implements objects.Sink.
func (p *Pipeline) UpdateText(kind, key string, text *string, version string) {
	defer p.beginChange()()
	p.updateText(kind, key, text, version)
}

func (p *Pipeline) updateText(kind, key string, text *string, version string) {
	p.receive(func(put func(kind, key string, text *string)) {
		put(kind, key, text)
		p.noteVersion(kind, version)
	})
}

func (p *Pipeline) noteVersion(kind, version string) {
	if p.inbox.versions[kind] != version {
		setOrDelete(p.inbox.versions, kind, version)
		wait.Signal(p.changed)
	}
}

// receive queues the changed texts of stored kinds, and applies those of other kinds.
func (p *Pipeline) receive(change func(put func(kind, key string, text *string))) {
	in := &p.inbox
	unstored := map[string]*objects.Object{}

	in.mu.Lock()
	change(func(kind, key string, text *string) {
		old, had := in.texts[kind][key]
		switch {
		case text == nil && !had, text != nil && had && old == *text:
			return
		case text == nil:
			delete(in.texts[kind], key)
		default:
			in.texts[kind][key] = *text
		}

		switch {
		case kinds.Named(kind).Stored:
			in.changes[objectPath(kind, key)] = text
			if in.queued == nil {
				in.queued = make(chan struct{})
			}
			wait.Signal(p.changed)
		case text == nil:
			unstored[kind+"/"+key] = nil
		default:
			unstored[kind+"/"+key] = objects.FromServerJSON(kind, key, *text, p.Options)
		}
	})
	in.mu.Unlock()

	if len(unstored) > 0 {
		p.updateWorkloads(func(w *workloads) { w.fromServer(unstored) })
	}
}

// take returns the queued changes, and the versions that they complete. Call done after their commit.
func (in *inbox) take() (changes map[string]*string, versions map[string]string, done func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	changes = in.changes
	in.changes = map[string]*string{}

	done = func() {}
	if taken := in.queued; taken != nil {
		in.queued = nil
		in.taken = taken
		done = func() { close(taken) }
	}
	return changes, maps.Clone(in.versions), done
}

func (in *inbox) hasChanges() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.changes) > 0
}

// Convert implements objects.Sink.
func (p *Pipeline) Convert(object runtime.Object) *objects.Object {
	return objects.FromServer(object, p.Options)
}

// Replace implements objects.Sink.
func (p *Pipeline) Replace(kind string, all []*objects.Object) {
	defer p.beginChange()()
	p.updateWorkloads(func(w *workloads) {
		changes := make(map[string]*objects.Object, len(all))
		for _, ids := range slices.Concat(slices.Collect(maps.Values(w.serverPods)), []map[string]*objects.Object{w.owners}) {
			for id := range ids {
				if strings.HasPrefix(id, kind+"/") {
					changes[id] = nil
				}
			}
		}
		for id := range w.unreadable.byID {
			if strings.HasPrefix(id, kind+"/") {
				changes[id] = nil
			}
		}

		for _, o := range all {
			changes[o.ID] = o
		}
		w.fromServer(changes)
	})
}

// Update implements objects.Sink.
func (p *Pipeline) Update(object *objects.Object, deleted bool) {
	defer p.beginChange()()
	change := map[string]*objects.Object{object.ID: object}
	if deleted {
		change[object.ID] = nil
	}
	p.updateWorkloads(func(w *workloads) { w.fromServer(change) })
}

func (p *Pipeline) updateWorkloads(change func(*workloads)) {
	w := p.workloads
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w)
	if !p.live.Load() {
		return
	}

	p.reportChanges(w.flush(false))
	if len(w.references) > 0 || w.problems.changed || w.unreadable.changed {
		wait.Signal(p.changed)
	}
}

func namespaceOf(id string) string {
	_, key := splitID(id)
	namespace, _, _ := strings.Cut(key, "/")
	return namespace
}

// serverObject returns the last good version of an unstored object of the API server, or nil.
func (w *workloads) serverObject(id string) *objects.Object {
	if strings.HasPrefix(id, kinds.Pod+"/") {
		return w.serverPods[namespaceOf(id)][id]
	}
	all := w.all(id)
	if i := slices.IndexFunc(all, func(o *objects.Object) bool { return o.File == "" }); i >= 0 {
		return all[i]
	}
	return nil
}

// fromServer applies changes of the API server by id; nil deletes an object.
func (w *workloads) fromServer(changes map[string]*objects.Object) {
	var others, pods File
	change := func(f *File, id string, o *objects.Object) {
		f.Former = append(f.Former, id)
		if o != nil {
			f.Objects = append(f.Objects, o)
		}
	}

	touched := map[string]bool{} // pods
	for id, o := range changes {
		if o != nil && o.Value == nil {
			w.unreadable.set(id, []source.Problem{*o.Problem})
			continue
		}
		w.unreadable.set(id, nil)

		old := w.serverObject(id)
		switch kind, key := splitID(id); {
		case reflect.DeepEqual(old, o):
		case kind == kinds.Pod:
			setInner(w.serverPods, namespaceOf(id), id, o)
			touched[id] = true
		default:
			change(&others, id, o)
			if kind == kinds.Namespace && (old == nil || o == nil) {
				for pod := range w.serverPods[key] {
					touched[pod] = true
				}
			}
		}
	}

	w.apply([]File{others}, nil)

	// A pod counts only while its Namespace exists.
	for id := range touched {
		if w.serverObject(kinds.Namespace+"/"+namespaceOf(id)) == nil {
			change(&pods, id, nil)
		} else {
			change(&pods, id, w.serverObject(id))
		}
	}
	w.apply([]File{pods}, nil)
}
