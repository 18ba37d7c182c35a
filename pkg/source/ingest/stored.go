package ingest

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// replacedWithin is how close a deletion must be to a policy that waits, to count
// as the same change. The deletion then waits too.
const replacedWithin = time.Second

// version is one text of a policy or CIDR group of the API server.
type version struct {
	lastgood.Version
	object *objects.Object // nil: the text is refused, or cannot be read from the disk
	text   string          // empty if it was read from the disk
	// closed stands in for a refused object. It is stored like a good version, as the text of the
	// object, but never counts as one.
	closed   *k8s.ClosedForm
	problems []source.Problem // for which the text is refused
	err      error            // why it cannot be read from the disk
}

func parseVersion(text, path string, o objects.Options) *version {
	v := &version{Version: lastgood.Version{Sum: lastgood.Sum([]byte(text))}, text: text}
	var err error
	if v.object, err = objects.DecodeStored([]byte(text), path, o); err != nil {
		v.problems = objects.ProblemsOf(err, path)
		v.object, v.closed = objects.DecodeClosed([]byte(text), path, o)
	}

	if v.object != nil {
		Describe(&v.Version, []*objects.Object{v.object})
	}

	// Only a policy with references is translated again. The decoded form is larger than the rules.
	if p := valueOf[objects.Policy](v.object); p != nil && len(p.Uses) == 0 {
		p.Object = k8s.Object{Resource: p.Object.Resource}
	}
	return v
}

// Describe notes in an entry of the index what must be known of the objects if their text is lost.
func Describe(v *lastgood.Version, all []*objects.Object) {
	v.Objects = len(all)
	v.Policies = nil
	v.Gateways = nil
	v.Namespaces = nil
	v.Named = false

	for _, o := range all {
		switch value := o.Value.(type) {
		case *workload.Namespace:
			v.Namespaces = append(v.Namespaces, value.Name)
		case *workload.CIDRGroup, *workload.Service, *workload.EndpointSlice, *workload.Node:
			v.Named = true
		case *objects.Policy:
			known := lastgood.Policy{ID: o.ID}
			for _, p := range value.Policies {
				known.Subjects = append(known.Subjects, append([]labels.Requirement{}, p.Subject.Requirements()...))
			}
			if value.Object.Kind == egress.Kind {
				v.Gateways = append(v.Gateways, known)
			} else {
				v.Policies = append(v.Policies, known)
			}
		}
	}
}

// storedObject is the state of a policy or CIDR group of the API server. A change makes a new one.
type storedObject struct {
	inForce *version // nil: none
	refused *version // the server's present text, if it has a mistake
	state   source.State
	since   time.Time // of the state, unless it is good
	waits   bool      // for label keys or prefixes: the present text, or its deletion

	subjects []labels.Selector // that the text may select, if it stops pods
}

func (s *storedObject) isLost() bool { return s.inForce != nil && s.inForce.object == nil }

// hasGoodVersion reports whether the version in force is a valid one, and not a closed form. A version that is lost counts
// too.
func (s *storedObject) hasGoodVersion() bool { return s.inForce != nil && s.inForce.closed == nil }

// stopsPods reports whether the text has a mistake, no closed form and no good version on this
// node. Other nodes may enforce an earlier version, so a pod must not escape it by starting here.
func (s *storedObject) stopsPods() bool {
	return s.refused != nil && s.refused.object == nil && !s.hasGoodVersion()
}

// in sets the state. While it stays the same, so does its beginning.
func (s *storedObject) in(state source.State, was *storedObject, now time.Time) *storedObject {
	s.state = state
	if s.isLost() && state != source.StateGone {
		s.state = source.StateLost
	}
	switch s.state {
	case source.StateGood:
	case was.state:
		s.since = was.since
	default:
		s.since = now
	}
	return s
}

// pendingText is a change that is not in force yet.
type pendingText struct {
	text   *string // nil: the object was deleted
	parsed *version
}

// storedObjects keeps the versions in force of the policies and CIDR groups of the API server.
// All maps are by path.
type storedObjects struct {
	options  objects.Options
	all      map[string]*storedObject
	troubled map[string]*storedObject // those whose state is not good
	pending  map[string]*pendingText
	unknown  time.Time // see lastgood.Source
}

// restore takes the version that the last agent had in force.
func (so *storedObjects) restore(path string, known lastgood.Version, store *lastgood.Store, now time.Time) (*storedObject, error) {
	text, err := store.Text(known)
	v := &version{err: err}
	if err == nil {
		v = parseVersion(string(text), path, so.options)
		if v.object == nil {
			v.err = errors.New(objects.Summary(v.problems))
		}
	}
	v.Version = known
	v.text = ""
	return (&storedObject{inForce: v}).in(source.StateHeld, &storedObject{}, now), v.err
}

// judge returns the states after the pending changes; nil: the object is gone. A text for which
// mustWait is true does not come into force. accept gives up lost versions.
func (so *storedObjects) judge(mustWait func(*objects.Object) bool, accept bool, now time.Time) map[string]*storedObject {
	next := map[string]*storedObject{}
	former := func(path string) *storedObject {
		if was := so.all[path]; was != nil && (!accept || !was.isLost()) {
			return was
		}
		return &storedObject{}
	}

	for path, p := range so.pending {
		if p.text != nil {
			next[path] = so.judgeText(path, p, former(path), mustWait, now)
		}
	}

	var waiting []time.Time
	for _, s := range next {
		if s != nil && s.waits {
			waiting = append(waiting, s.since)
		}
	}

	// A deletion waits with a policy that may replace the deleted one; see replacedWithin.
	for path, p := range so.pending {
		if p.text != nil {
			continue
		}
		was := former(path)
		gone := (&storedObject{inForce: was.inForce, waits: true}).in(source.StateGone, was, now)
		next[path] = nil
		if was.inForce != nil && !was.isLost() && mustWait(was.inForce.object) {
			next[path] = gone
		}
		for _, since := range waiting {
			if was.inForce != nil && gone.since.Sub(since).Abs() < replacedWithin {
				next[path] = gone
			}
		}
	}
	return next
}

func (so *storedObjects) judgeText(
	path string, p *pendingText, was *storedObject, mustWait func(*objects.Object) bool, now time.Time,
) *storedObject {
	next := &storedObject{inForce: was.inForce}
	if *p.text == source.Held {
		if was.inForce == nil {
			return nil
		}
		return next.in(source.StateHeld, was, now)
	}

	if p.parsed == nil {
		p.parsed = parseVersion(*p.text, path, so.options)
	}
	v := p.parsed
	state := source.StateGood
	same := was.inForce != nil && was.inForce.Sum == v.Sum
	if len(v.problems) > 0 {
		next.refused = v
		state = source.StateNever
	}

	// A node that lost the allow rules of its host policy could be cut off from the API server,
	// and would never get the correction.
	keepsHostRules := v.closed != nil && v.closed.LacksHost && was.hasGoodVersion() && !same

	switch {
	case v.object == nil, keepsHostRules:
		if next.stopsPods() {
			next.subjects = intendedSubjects(path, *p.text, so.options)
		}
		if next.inForce != nil {
			state = source.StateBroken
		}
	case same && !was.isLost():
	case mustWait(v.object):
		next.refused = nil
		next.waits = true
		state = source.StateWaiting
	case v.closed != nil && v.closed.Empty():
		next.inForce = nil
	default:
		v.Good = now.UTC().Round(0)
		next.inForce = v
	}
	return next.in(state, was, now)
}

// files returns the changes for the registry.
func (so *storedObjects) files(next map[string]*storedObject) (out []File) {
	for path, s := range next {
		f := File{Path: path}
		if was := so.all[path]; was != nil && was.inForce != nil && !was.isLost() {
			f.Former = []string{was.inForce.object.ID}
		}
		if s != nil && s.inForce != nil && !s.isLost() {
			o := *s.inForce.object
			o.Held = s.state != source.StateGood
			o.Leftover = s.state == source.StateGone
			f.Objects = []*objects.Object{&o}
		}
		out = append(out, f)
	}
	return out
}

// store writes the new texts, and returns the changed entries of the index; nil deletes one. If the
// index is outdated, it returns all entries.
func (so *storedObjects) store(next map[string]*storedObject, store *lastgood.Store) (map[string]*lastgood.File, error) {
	inForce := func(s *storedObject) *version {
		if s == nil {
			return nil
		}
		return s.inForce
	}

	changed := map[string]*version{}
	if store.Outdated() {
		for _, name := range []string{source.Kubernetes, gatewaySource} {
			for path := range cmp.Or(store.Index().Sources[name], &lastgood.Source{}).Files {
				changed[path] = nil
			}
		}
		for path, s := range so.all {
			changed[path] = s.inForce
		}
	}
	for path, s := range next {
		if v := inForce(s); v != inForce(so.all[path]) {
			changed[path] = v
			if v != nil {
				v.Name = "" // the text of an earlier attempt may have been swept
			}
		}
	}

	entries := map[string]*lastgood.File{}
	for path, v := range changed {
		entries[path] = nil
		if v == nil {
			continue
		}

		if v.Name == "" {
			kept, err := store.Put(path, []byte(v.text))
			if err != nil {
				return nil, err
			}
			v.Name = kept.Name
		}
		entries[path] = &lastgood.File{Versions: []lastgood.Version{v.Version}}
	}
	return entries, nil
}

// troubledAfter returns troubled as it will be after accept.
func (so *storedObjects) troubledAfter(next map[string]*storedObject) map[string]*storedObject {
	out := map[string]*storedObject{}
	maps.Copy(out, so.troubled)
	for path, s := range next {
		out[path] = s
		if s == nil || s.state == source.StateGood {
			delete(out, path)
		}
	}
	return out
}

// accept makes a result of judge the present state.
func (so *storedObjects) accept(next map[string]*storedObject) {
	so.troubled = so.troubledAfter(next)
	for path, s := range next {
		setOrDelete(so.all, path, s)
		if s == nil || !s.waits {
			delete(so.pending, path)
		}
	}
	if len(so.pending) == 0 {
		so.pending = map[string]*pendingText{} // an emptied map keeps its room, and is slow to walk
	}
}
