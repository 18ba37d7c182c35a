package metadata

import (
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/labels"
)

// Assume sets the filter for labels that are read from now on. Until the next Refilter,
// every endpoint also keeps the keys that its identity has.
func (r *Resolver) Assume(f *labels.Filter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.filter, r.keep = f, true
}

// Refilter sets the filter and applies it to the endpoints that list returns. When it
// returns, no endpoint has or gets labels from a former filter; the builds may still run.
func (r *Resolver) Refilter(f *labels.Filter, list func() []*endpoint.Endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.filter, r.keep = f, false
	for _, e := range list() {
		if row := e.Row(); len(row.Labels) > 0 {
			ids, infos := r.split(r.All(row), nil)
			_ = e.SetLabels(ids, infos, row.NamedPorts) // fails only for an endpoint that is being deleted
		}
	}
}

// All returns the labels of an endpoint before the filter: those of its Pod object, or the
// last known ones.
func (r *Resolver) All(row *endpoint.Row) labels.LabelArray {
	if f := r.look(&row.Spec); r.improves(f, row) {
		return f.all
	}
	return row.Labels.With(row.InfoLabels...)
}

// split applies the filter for an endpoint whose identity has the labels former. r.mu is
// held.
func (r *Resolver) split(all, former labels.LabelArray) (ids, infos labels.LabelArray) {
	f := r.filter
	if r.keep {
		f = f.Keeping(former)
	}
	ids, infos = f.Split(all)
	return orInit(ids), infos
}

// orInit replaces the empty set by reserved:init.
func orInit(a labels.LabelArray) labels.LabelArray {
	if len(a) == 0 {
		return initLabels()
	}
	return a
}
