package ingest

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// rows holds pointers to types of pkg/workload by id; nil: the object is gone.
type rows map[string]any

// workloads turns pods, Namespaces, Nodes, Services and slices into rows of the tables.
type workloads struct {
	tables *tables.Tables

	mu sync.Mutex // is never held during a wait, and guards what follows
	claims
	problems problemSet
	servers  servers

	serverPods map[string]map[string]*objects.Object // of the API server by namespace and id, also those that wait for it
	unreadable problemSet                            // objects of the API server

	unwritten  rows              // not in the tables yet
	leftFiles  map[string]string // the former files of pods in unwritten, for the trail
	references rows              // that the policies have not taken yet
}

func newWorkloads(t *tables.Tables, o objects.Options) *workloads {
	return &workloads{
		tables:     t,
		claims:     newClaims(o),
		serverPods: map[string]map[string]*objects.Object{},
		unwritten:  rows{},
		leftFiles:  map[string]string{},
		references: rows{},
	}
}

func splitID(id string) (kind, key string) {
	kind, key, _ = strings.Cut(id, "/")
	return kind, key
}

func isWorkload(id string) bool {
	kind, _ := splitID(id)
	return kind == kinds.Pod || kind == kinds.EndpointSlice || isReference(id)
}

// isReference reports whether the policies need the row of an object.
func isReference(id string) bool {
	kind, _ := splitID(id)
	return id != apiServerID && (kind == kinds.Service || kind == kinds.Node || kind == kinds.Namespace)
}

// apply changes the objects of some files. stored is as for registry.resolve.
func (w *workloads) apply(files []File, stored map[string]string) {
	w.set(w.resolve(files, isWorkload, stored), func(id string, old, now *objects.Object) {
		if old != nil && old.File != "" && now == nil {
			w.leftFiles[id] = old.File
		}
		w.replace(id, old, now)
	})
}

// preview returns the references and the shared objects as they would be after apply.
func (w *workloads) preview(files []File) (references rows, shared map[string]string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	next := w.resolve(files, isWorkload, nil)
	shared = w.shared(next)

	undo := w.set(next, w.replace)
	references = rows{}
	for id := range w.dirty {
		if isReference(id) {
			references[id], _ = w.row(id)
		}
	}
	w.set(undo, w.replace)
	return references, shared
}

// row returns the row of an object, or nil, and the problems with its addresses.
func (w *workloads) row(id string) (any, []source.Problem) {
	if id == apiServerID {
		all, last := w.slicesOf(workload.APIServerService)
		addresses, draining := w.serversOf(workload.APIServerService, all)
		addresses, problems := objects.CheckAPIServer(addresses, last, w)
		if len(addresses) == 0 {
			return nil, problems
		}
		return &workload.Node{Name: workload.APIServerService, Addresses: addresses, Leaving: draining, APIServer: true}, problems
	}

	o := w.owners[id]
	if o == nil {
		return nil, nil
	}
	switch v := o.Value.(type) {
	case *workload.Pod:
		setOrDelete(w.strays, o, w.isStray(v))
		return objects.CheckPod(v, o.Place(), w, w.options)
	case *workload.Namespace:
		return v, objects.Contradiction(v, o.Place())
	case *workload.Node:
		row, problems := objects.CheckNode(v, o.Place(), w)
		row, more := objects.CheckTunnels(row, o.Place(), w)
		return objects.WithoutPodAddresses(row, w), append(problems, more...)
	case *workload.Service:
		row := *v
		row.Slices, _ = w.slicesOf(v.Key())
		row.Addresses, _ = w.serversOf(v.Key(), row.Slices)
		return &row, nil
	case *workload.EndpointSlice:
		if _, problems := objects.CheckSlice(v, o.Place()); v.Service != "" {
			return nil, problems
		}
	}
	return nil, nil
}

// slicesOf returns the slices of a Service in the order of their places, and the last place.
func (w *workloads) slicesOf(service string) (all []*workload.EndpointSlice, last objects.Place) {
	for _, o := range slices.SortedFunc(slices.Values(w.slices[service]), objects.Compare) {
		last = o.Place()
		s, _ := objects.CheckSlice(valueOf[workload.EndpointSlice](o), last)
		all = append(all, s)
	}
	return all, last
}

// settle makes the rows of the dirty objects.
func (w *workloads) settle() {
	for id := range w.dirty {
		if kind, key := splitID(id); kind == kinds.Service {
			w.rememberServers(key)
		}

		row, problems := w.row(id)
		w.problems.set(id, append(w.problemsOf(id), problems...))
		w.unwritten[id] = row
		if isReference(id) {
			w.references[id] = row
		}
	}
	w.dirty = map[string]bool{} // a cleared map would keep the room of a whole list
}

// flush writes the changed rows in one transaction, and returns the changes for the trail. first
// marks the tables as synced.
func (w *workloads) flush(first bool) (trail []trailEntry) {
	w.settle()
	if len(w.unwritten) == 0 && !first {
		return nil
	}

	t := w.tables
	before := t.DB.ReadTxn()
	txn := t.Write()
	defer txn.Abort()

	for id, row := range w.unwritten {
		kind, key := splitID(id)
		entry := trailEntry{gone: row == nil}
		var listed bool
		switch kind {
		case kinds.Pod:
			entry.file = w.leftFiles[id]
			if row != nil {
				entry.file = w.owners[id].File
			}
			remove := func(p *workload.Pod) { txn.DeletePod(p.Namespace, p.Name) }
			changed := writeRow(before, t.Pods, tables.PodByKey.Query(key), row, txn.PutPod, remove)
			listed = changed && (first || entry.file != "") // every node would log every pod of the cluster
		case kinds.Namespace:
			remove := func(*workload.Namespace) { txn.DeleteNamespace(key) }
			listed = writeRow(before, t.Namespaces, tables.NamespaceByName.Query(key), row, txn.PutNamespace, remove)
		case kinds.Node:
			remove := func(*workload.Node) { txn.DeleteNode(key) }
			changed := writeRow(before, t.Nodes, tables.NodeByName.Query(key), row, txn.PutNode, remove)
			listed = changed && id != apiServerID
		case kinds.Service:
			remove := func(s *workload.Service) { txn.DeleteService(s.Namespace, s.Name) }
			writeRow(before, t.Services, tables.ServiceByKey.Query(key), row, txn.PutService, remove)
		}

		if listed {
			entry.object = kind + " " + key
			trail = append(trail, entry)
		}
	}

	if first {
		txn.MarkSynced()
	}
	txn.Commit()
	w.unwritten = rows{}
	w.leftFiles = map[string]string{}
	return trail
}

// writeRow puts a row, or deletes the former one for nil. It reports whether that is a change.
func writeRow[T any](txn statedb.ReadTxn, table statedb.Table[*T], key statedb.Query[*T], row any, put, remove func(*T)) bool {
	old, _, existed := table.Get(txn, key)
	switch now, _ := row.(*T); {
	case now == nil && existed:
		remove(old)
	case now != nil && !reflect.DeepEqual(old, now):
		put(now)
	default:
		return false
	}
	return true
}

// takeReferences returns the references that have changed since the last call.
func (w *workloads) takeReferences() (changed rows) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settle()
	changed = w.references
	w.references = rows{}
	return changed
}
