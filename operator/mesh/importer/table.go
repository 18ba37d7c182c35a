package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// maxObjectBytes is more than an EndpointSlice with 1,000 endpoints has.
const maxObjectBytes = 1 << 20

var errNotWatched = errors.New("not read yet")

// object has only a few fields decoded, so that one bad object cannot fail its list or watch.
type object struct {
	metav1.ObjectMeta
	text []byte
}

func (o *object) UnmarshalJSON(text []byte) error {
	var outer struct {
		Metadata struct {
			Namespace string    `json:"namespace"`
			Name      string    `json:"name"`
			UID       types.UID `json:"uid"`
			Version   string    `json:"resourceVersion"`
		} `json:"metadata"`
	}
	err := utiljson.Unmarshal(text, &outer)

	m := outer.Metadata
	o.ObjectMeta = metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, UID: m.UID, ResourceVersion: m.Version}
	o.text = bytes.Clone(text)
	return err
}

// row is what is kept of an object. It has a value or a problem.
type row[V any] struct {
	name    string // with the namespace, if there is one
	version string
	value   V
	problem string
}

// table has the objects of one kind, as of the last complete list and the events after it.
type table[V any] struct {
	kind string
	peer string // if it is set, the key of a row is the name of its copy
	// parse is called without the lock.
	parse func(text []byte) (V, error)
	// changed is told of each row that came, changed or went by an event.
	changed func(key string, value V)
	// reset is called after a list and after its grace, when any row may have changed.
	reset func()

	rows   map[string]row[V]
	listed bool
	err    error // nil while the watch runs

	grace    time.Duration // see doubts
	graceEnd time.Time
	written  map[string]bool // the keys of the events since the list; nil after the grace
}

// follow keeps the table up to date until ctx ends. Call it with the lock.
func (t *table[V]) follow(ctx context.Context, group *sync.WaitGroup, mu sync.Locker, resource k8s.Resource[object]) {
	locked := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() == nil { // else another follower may have the table
			change()
		}
	}
	replace := func(all []object) {
		rows := make(map[string]row[V], len(all))
		for i := range all {
			key, r := t.read(all[i])
			rows[key], all[i] = r, object{} // frees the text
		}
		locked(func() { t.replace(rows) })
	}
	take := func(o object, deleted bool) {
		key, r := t.read(o)
		locked(func() { t.take(key, r, deleted) })
	}

	t.err = errNotWatched
	group.Go(func() { resource.Follow(ctx, replace, take, func(err error) { locked(func() { t.err = err }) }) })
}

func (t *table[V]) read(o object) (key string, r row[V]) {
	r = row[V]{name: o.Name, version: o.ResourceVersion}
	if o.Namespace != "" {
		r.name = o.Namespace + "/" + o.Name
	}
	key = r.name
	if t.peer != "" {
		key = meshapi.CopyName(t.peer, r.name)
	}

	if len(o.text) > maxObjectBytes {
		r.problem = fmt.Sprintf("it has more than %d bytes", maxObjectBytes)
	} else if value, err := t.parse(o.text); err != nil {
		r.problem = printable(err.Error())
	} else {
		r.value = value
	}
	return key, r
}

func (t *table[V]) replace(rows map[string]row[V]) {
	t.rows, t.listed = rows, true
	if t.grace > 0 {
		t.graceEnd, t.written = time.Now().Add(t.grace), map[string]bool{}
	}
	t.reset()
}

func (t *table[V]) take(key string, r row[V], deleted bool) {
	old, known := t.rows[key]
	same := known && !deleted && old.problem == r.problem && reflect.DeepEqual(old.value, r.value)
	if deleted {
		delete(t.rows, key)
	} else {
		t.rows[key] = r
	}

	if t.written != nil {
		t.written[key], same = true, false // it ends a doubt
	}
	if !same {
		t.changed(key, r.value)
	}
}

// doubts reports whether a copy, which was made from the given version, may be newer than the table.
func (t *table[V]) doubts(key, copied string) bool {
	r, ok := t.rows[key]
	return t.written != nil && !t.written[key] && (!ok || older(r.version, copied))
}

// endGrace ends all doubts when their time is over. The peer's agents cannot write while its
// server is away, so the time then begins again.
func (t *table[V]) endGrace(now time.Time) {
	switch {
	case t.written == nil:
	case t.err != nil:
		t.graceEnd = now.Add(t.grace)
	case now.After(t.graceEnd):
		t.written = nil
		t.reset()
	}
}

// failure says why the table is not up to date.
func (t *table[V]) failure() error {
	if t.err == nil {
		return nil
	}
	return fmt.Errorf("kind %s: %w", t.kind, t.err)
}

// unreadable returns the objects that could not be parsed.
func (t *table[V]) unreadable() (out []meshapi.Refusal) {
	for _, r := range t.rows {
		if r.problem != "" {
			out = append(out, meshapi.Refusal{Kind: t.kind, Name: r.name, Reason: r.problem})
		}
	}
	return out
}

// values returns those of the rows without a problem.
func (t *table[V]) values() []V {
	out := make([]V, 0, len(t.rows))
	for _, r := range t.rows {
		if r.problem == "" {
			out = append(out, r.value)
		}
	}
	return out
}

func older(a, b string) bool {
	order, err := resourceversion.CompareResourceVersion(a, b)
	return err == nil && order < 0
}
