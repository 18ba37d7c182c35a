package metadata

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Patience is how long a new endpoint waits for its pod to appear in the tables.
const Patience = 2 * time.Second

// Resolver reads the labels of pods.
type Resolver struct {
	log     *slog.Logger
	tables  *tables.Tables
	cluster string
	space   string                                      // namespace for pods whose runtime gives none
	admit   func(endpoint.Pod, labels.LabelArray) error // nil: every pod

	// mu is read-locked from the use of the filter until the endpoint has the result.
	mu     sync.RWMutex
	filter *labels.Filter
	keep   bool // endpoints keep the keys that their identities have
}

// New returns a Resolver. cluster is the name of the cluster, which becomes a
// label of every pod; filter splits labels into identity and information.
func New(log *slog.Logger, rows *tables.Tables, filter *labels.Filter, cluster string) *Resolver {
	return &Resolver{log: log, tables: rows, filter: filter, cluster: cluster}
}

// InNamespace sets the namespace for pods whose runtime gives none.
func (r *Resolver) InNamespace(namespace string) *Resolver {
	r.space = namespace
	return r
}

// PodNamespace returns the namespace that the runtime gives, or else the one in its
// labels, or else the configured one. It is never empty.
func (r *Resolver) PodNamespace(given string, request map[string]string) string {
	return cmp.Or(given, request[labels.KeyPodNamespace], r.space)
}

// Admit sets the function that is called before a new endpoint gets its labels. If it
// returns an error, the endpoint is refused. Call Admit before the first Attach.
func (r *Resolver) Admit(f func(endpoint.Pod, labels.LabelArray) error) *Resolver {
	r.admit = f
	return r
}

// source says where labels were found.
type source uint8

const (
	sourceNone    source = iota // nothing is known of the pod
	sourceRequest               // the runtime gave labels and there is no Pod object
	sourcePod
)

// found holds what the tables know about an endpoint's pod at one moment.
type found struct {
	source        source
	all           labels.LabelArray // before the filter
	ports         policytypes.NamedPorts
	podChanged    <-chan struct{} // nil: the endpoint has no pod name
	nsChanged     <-chan struct{}
	bandwidth     workload.Bandwidth // of a Pod object
	otherUID      string             // of a pod of the same name that is not the endpoint's
	podHasEnded   bool
	synced        bool            // the tables are complete
	syncChanged   <-chan struct{} // nil: they are complete
	namespaceSeen bool
}

// look reads pod and namespace from one snapshot of the tables.
func (r *Resolver) look(spec *endpoint.Spec) found {
	var f found
	txn := r.tables.DB.ReadTxn()
	if f.synced, f.syncChanged = r.tables.Synced(txn); f.synced {
		f.syncChanged = nil
	}
	pod := labels.Pod{Namespace: spec.Pod.Namespace, Cluster: r.cluster}
	if spec.Pod.Known() {
		p, changed, ok := r.tables.Pod(txn, spec.Pod.Namespace, spec.Pod.Name)
		f.podChanged = changed
		switch {
		case !ok:
		case spec.Pod.UID != "" && p.UID != "" && p.UID != spec.Pod.UID:
			f.otherUID = p.UID
		case p.Ended():
			f.podHasEnded = true
		default:
			f.source = sourcePod
			pod.Labels, pod.ServiceAccount = p.Labels.Map(), p.ServiceAccount
			f.ports, f.bandwidth = namedPorts(p.NamedPorts), p.Bandwidth
		}
	}
	if f.source == sourceNone && (spec.RequestLabels != nil || spec.Standalone) {
		f.source, pod.Labels = sourceRequest, spec.RequestLabels
	}
	if spec.Pod.Namespace != "" {
		ns, changed, ok := r.tables.Namespace(txn, spec.Pod.Namespace)
		f.nsChanged = changed
		if ok {
			pod.NamespaceLabels, f.namespaceSeen = ns.Labels, true
		}
	}
	if f.source != sourceNone {
		f.all = labels.PodLabels(pod)
	}
	return f
}

func namedPorts(ps []workload.NamedPort) policytypes.NamedPorts {
	if len(ps) == 0 {
		return nil
	}
	m := make(policytypes.NamedPorts, len(ps))
	for _, p := range ps {
		m[policytypes.NamedPort{Name: p.Name, Proto: p.Proto}] = p.Port
	}
	return m
}

func initLabels() labels.LabelArray { return labels.NewLabelArray(labels.Reserved(labels.NameInit)) }

// Attach gives a new endpoint its labels and follows its pod in the background
// until the endpoint goes away. It waits up to Patience for the pod; after that
// the endpoint continues as reserved:init and gets its labels when the pod
// appears. The error is the context's, or says that the endpoint is going away.
func (r *Resolver) Attach(ctx context.Context, e *endpoint.Endpoint) error {
	var f found
	err := e.Pass(regeneration.StationMetadata, "", func() (err error) {
		if f, err = r.await(ctx, e); err != nil {
			return err
		}
		if f.source == sourceNone {
			r.explain(e, f)
		}
		if r.admit != nil && !e.Row().Restored {
			err = r.admit(e.Row().Pod, orInit(f.all))
		}
		if err == nil {
			err = r.set(e, f)
		}
		return err
	})
	if err != nil {
		return err
	}
	go r.follow(e, f)
	return nil
}

// Labels returns the labels that the Pod object gives now; nil: there is no known object.
func (r *Resolver) Labels(p endpoint.Pod) labels.LabelArray {
	f := r.look(&endpoint.Spec{Pod: p})
	if f.source != sourcePod {
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	ids, _ := r.split(f.all, nil)
	return ids
}

// Ports returns the named ports that the Pod object gives now.
func (r *Resolver) Ports(p endpoint.Pod) policytypes.NamedPorts {
	return r.look(&endpoint.Spec{Pod: p}).ports
}

// Resume follows the pod of a restored endpoint in the background. The labels of the
// record, or an identity without known labels, stay until built is closed and the Pod
// object is known. An endpoint whose record has neither gets reserved:init after
// Patience.
func (r *Resolver) Resume(e *endpoint.Endpoint, built <-chan struct{}) {
	go func() {
		if e.Row().Pod.Namespace == "" { // in records of former versions
			_ = e.Update(func(t *endpoint.Turn) { t.Row.Pod.Namespace = r.PodNamespace("", t.Row.RequestLabels) })
		}
		row := e.Row()
		if len(row.Labels) == 0 && row.Identity == 0 {
			_ = r.Attach(e.Alive(), e) // it fails only when the endpoint goes away
			return
		}
		select {
		case <-built:
		case <-e.Alive().Done():
			return
		}
		named := labels.WithNamespaceName(row.Labels) // not in the records of former versions
		if !named.Equal(row.Labels) && !r.improves(r.look(&row.Spec), row) {
			if r.set(e, found{all: named.With(row.InfoLabels...), ports: row.NamedPorts}) != nil {
				return
			}
		}
		r.follow(e, found{})
	}()
}

// await waits until the labels of the pod are known, Patience at most.
func (r *Resolver) await(ctx context.Context, e *endpoint.Endpoint) (found, error) {
	limit := time.NewTimer(Patience)
	defer limit.Stop()
	for {
		f := r.look(&e.Row().Spec)
		if f.source != sourceNone || f.podChanged == nil {
			return f, nil
		}
		select {
		case <-f.podChanged:
		case <-limit.C:
			return f, nil
		case <-e.Alive().Done():
			return f, &endpoint.NotAliveError{ID: e.ID, State: e.Row().State}
		case <-ctx.Done():
			return f, ctx.Err()
		}
	}
}

// explain writes into the logs why an endpoint continues as reserved:init.
func (r *Resolver) explain(e *endpoint.Endpoint, f found) {
	msg := "no Pod object found after " + Patience.String() + "; continuing as reserved:init"
	switch {
	case f.podChanged == nil:
		msg = "the request has neither a pod name nor labels; continuing as reserved:init"
	case f.otherUID != "":
		msg = "after " + Patience.String() + " the Pod object still has the UID " + f.otherUID + ", which is not that of the request; continuing as reserved:init"
	case f.podHasEnded:
		msg = "the Pod object belongs to a pod that has ended; continuing as reserved:init"
	}
	e.Note(endpoint.TopicOther, endpoint.SeverityWarning, "%s", msg)
	e.Logger(regeneration.StationMetadata).Warn("The labels of the pod are not known", "why", msg)
}

// follow sets the labels again after every change of pod or namespace. It ends
// with the endpoint.
func (r *Resolver) follow(e *endpoint.Endpoint, last found) {
	for {
		if last.podChanged != nil || last.nsChanged != nil {
			select {
			case <-last.podChanged:
			case <-last.nsChanged:
			case <-last.syncChanged:
			case <-e.Alive().Done():
				return
			}
		}
		f := r.look(&e.Row().Spec)
		if f.podChanged == nil && f.nsChanged == nil {
			return // nothing that could change
		}
		if r.improves(f, e.Row()) {
			if r.set(e, f) != nil {
				return
			}
		}
		last = f
	}
}

// set gives the endpoint its labels. If they come from a Pod object, it records this, and
// also sets the bandwidth limits of the object.
func (r *Resolver) set(e *endpoint.Endpoint, f found) error {
	if row := e.Row(); f.source == sourcePod {
		limits, problem := bandwidth(f.bandwidth, row)
		if !row.PodSeen || limits != row.Bandwidth || problem != row.BandwidthProblem {
			if err := e.Update(func(t *endpoint.Turn) {
				t.Row.PodSeen, t.Row.Bandwidth, t.Row.BandwidthProblem = true, limits, problem
			}); err != nil {
				return err
			}
		}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	ids, infos := r.split(f.all, e.Row().Labels)
	return e.SetLabels(ids, infos, f.ports)
}

// improves reports whether what was found should replace the labels in force. A pod that
// was deleted or has ended changes nothing. The labels of a request do not replace those
// of a Pod object. The labels of a record stay until the Namespace object is known, or
// known not to exist.
func (r *Resolver) improves(f found, row *endpoint.Row) bool {
	known := f.synced || f.namespaceSeen || !row.Restored
	switch f.source {
	case sourcePod:
		return known
	case sourceRequest:
		return known && !f.podHasEnded && f.otherUID == "" && !row.PodSeen
	}
	return false
}
