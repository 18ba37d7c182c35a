package tables

import (
	"fmt"
	"iter"
	"net/netip"
	"reflect"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"

	"github.com/weirnet/weir/pkg/workload"
)

// Primary keys of the tables.
var (
	PodByKey = statedb.Index[*workload.Pod, string]{
		Name:       "key",
		FromObject: func(p *workload.Pod) index.KeySet { return index.NewKeySet(index.String(p.Key())) },
		FromKey:    index.String, FromString: index.FromString, Unique: true,
	}
	NamespaceByName = statedb.Index[*workload.Namespace, string]{
		Name:       "name",
		FromObject: func(n *workload.Namespace) index.KeySet { return index.NewKeySet(index.String(n.Name)) },
		FromKey:    index.String, FromString: index.FromString, Unique: true,
	}
	ServiceByKey = statedb.Index[*workload.Service, string]{
		Name:       "key",
		FromObject: func(s *workload.Service) index.KeySet { return index.NewKeySet(index.String(s.Key())) },
		FromKey:    index.String, FromString: index.FromString, Unique: true,
	}
	NodeByName = statedb.Index[*workload.Node, string]{
		Name:       "name",
		FromObject: func(n *workload.Node) index.KeySet { return index.NewKeySet(index.String(n.Name)) },
		FromKey:    index.String, FromString: index.FromString, Unique: true,
	}
)

// Tables are the tables of one database. Readers use the tables, the writer
// uses Write.
type Tables struct {
	DB         *statedb.DB
	Pods       statedb.Table[*workload.Pod]
	Namespaces statedb.Table[*workload.Namespace]
	Nodes      statedb.Table[*workload.Node]
	Services   statedb.Table[*workload.Service] // each with all its slices

	// Published returns the pod that another node has published in a shared store, by its name
	// as an owner in the ipcache, or nil. It is set before the start; nil: there is no store.
	Published func(resource string) *workload.Pod

	pods       statedb.RWTable[*workload.Pod]
	namespaces statedb.RWTable[*workload.Namespace]
	nodes      statedb.RWTable[*workload.Node]
	services   statedb.RWTable[*workload.Service]
	networks   statedb.RWTable[*workload.Node] // the nodes as of their last change that NodeNetworks reports
	peers      statedb.RWTable[*workload.Peer]
	pooled     poolIndex
	synced     []func(statedb.WriteTxn)
}

// New registers the tables "pods", "namespaces", "nodes" and "services" in db. It
// fails if the database has tables of these names.
// PodsIn is fast for pools, the prefixes from which the node leases addresses.
func New(db *statedb.DB, pools []netip.Prefix) (*Tables, error) {
	pooled := newPoolIndex(pools)
	pods, err := statedb.NewTable(db, "pods", PodByKey, pooled.index, podsWithHostPorts)
	if err != nil {
		return nil, fmt.Errorf("register the table pods: %w", err)
	}
	namespaces, err := statedb.NewTable(db, "namespaces", NamespaceByName)
	if err != nil {
		return nil, fmt.Errorf("register the table namespaces: %w", err)
	}
	nodes, err := statedb.NewTable(db, "nodes", NodeByName)
	if err != nil {
		return nil, fmt.Errorf("register the table nodes: %w", err)
	}
	services, err := statedb.NewTable(db, "services", ServiceByKey)
	if err != nil {
		return nil, fmt.Errorf("register the table services: %w", err)
	}
	networks, err := statedb.NewTable(db, "node-networks", NodeByName)
	if err != nil {
		return nil, fmt.Errorf("register the table node-networks: %w", err)
	}
	peers, err := statedb.NewTable(db, "peers", peerByName)
	if err != nil {
		return nil, fmt.Errorf("register the table peers: %w", err)
	}
	t := &Tables{pooled: pooled, networks: networks, peers: peers, DB: db, Pods: pods, Namespaces: namespaces, Nodes: nodes, Services: services, pods: pods, namespaces: namespaces, nodes: nodes, services: services}
	txn := db.WriteTxn(pods, namespaces, nodes, services)
	defer txn.Commit()
	t.synced = []func(statedb.WriteTxn){
		pods.RegisterInitializer(txn, "source"), namespaces.RegisterInitializer(txn, "source"), nodes.RegisterInitializer(txn, "source"),
		services.RegisterInitializer(txn, "source"),
	}
	return t, nil
}

// Pod returns the row of a pod, and a channel that closes when it changes,
// appears or goes.
func (t *Tables) Pod(txn statedb.ReadTxn, namespace, name string) (*workload.Pod, <-chan struct{}, bool) {
	p, _, watch, ok := t.Pods.GetWatch(txn, PodByKey.Query(workload.PodKey(namespace, name)))
	return p, watch, ok
}

// Namespace returns the row of a namespace, and a channel that closes when it
// changes, appears or goes.
func (t *Tables) Namespace(txn statedb.ReadTxn, name string) (*workload.Namespace, <-chan struct{}, bool) {
	n, _, watch, ok := t.Namespaces.GetWatch(txn, NamespaceByName.Query(name))
	return n, watch, ok
}

// PodsOf returns the pods of a namespace.
func (t *Tables) PodsOf(txn statedb.ReadTxn, namespace string) iter.Seq2[*workload.Pod, statedb.Revision] {
	return t.Pods.Prefix(txn, PodByKey.Query(workload.PodKey(namespace, "")))
}

// LocalNode returns the row of the node that this agent runs on.
func (t *Tables) LocalNode(txn statedb.ReadTxn) (*workload.Node, bool) {
	for n := range t.Nodes.All(txn) {
		if n.Local {
			return n, true
		}
	}
	return nil, false
}

// NodeNetworks returns a revision that grows when a node comes, goes, or changes in more than its labels,
// Draining and Cordoned, and when a peer changes. The channel closes at the next such change.
func (t *Tables) NodeNetworks(txn statedb.ReadTxn) (statedb.Revision, <-chan struct{}) {
	_, changed := t.networks.AllWatch(txn)
	return t.networks.Revision(txn), changed
}

// Synced reports whether the source has written all its objects once. The channel closes
// when it has.
func (t *Tables) Synced(txn statedb.ReadTxn) (bool, <-chan struct{}) {
	// MarkSynced initialises all tables in one transaction.
	return t.Nodes.Initialized(txn)
}

// Write opens a transaction over the tables. It holds the writers' lock
// until Commit or Abort.
func (t *Tables) Write() *Txn {
	return &Txn{t: t, txn: t.DB.WriteTxn(t.pods, t.namespaces, t.nodes, t.services, t.networks)}
}

// Txn is a set of changes that readers see all at once.
type Txn struct {
	t   *Tables
	txn statedb.WriteTxn
}

// PutPod inserts or replaces a pod. The row must not be changed afterwards.
func (w *Txn) PutPod(p *workload.Pod) { must(w.t.pods.Insert(w.txn, p)) }

// DeletePod removes a pod; false if there was none.
func (w *Txn) DeletePod(namespace, name string) bool {
	return must(w.t.pods.Delete(w.txn, &workload.Pod{Namespace: namespace, Name: name}))
}

// PutNamespace inserts or replaces a namespace.
func (w *Txn) PutNamespace(n *workload.Namespace) { must(w.t.namespaces.Insert(w.txn, n)) }

// DeleteNamespace removes a namespace; false if there was none.
func (w *Txn) DeleteNamespace(name string) bool {
	return must(w.t.namespaces.Delete(w.txn, &workload.Namespace{Name: name}))
}

// PutNode inserts or replaces a node.
func (w *Txn) PutNode(n *workload.Node) {
	must(w.t.nodes.Insert(w.txn, n))
	network := *n
	network.Labels, network.Draining = nil, false
	network.Cordoned = false
	if old, _, _ := w.t.networks.Get(w.txn, NodeByName.Query(n.Name)); !reflect.DeepEqual(old, &network) {
		must(w.t.networks.Insert(w.txn, &network))
	}
}

// DeleteNode removes a node; false if there was none.
func (w *Txn) DeleteNode(name string) bool {
	must(w.t.networks.Delete(w.txn, &workload.Node{Name: name}))
	return must(w.t.nodes.Delete(w.txn, &workload.Node{Name: name}))
}

// PutService inserts or replaces a Service.
func (w *Txn) PutService(s *workload.Service) { must(w.t.services.Insert(w.txn, s)) }

// DeleteService removes a Service; false if there was none.
func (w *Txn) DeleteService(namespace, name string) bool {
	return must(w.t.services.Delete(w.txn, &workload.Service{Namespace: namespace, Name: name}))
}

// MarkSynced says that the source has written all its objects.
func (w *Txn) MarkSynced() {
	for _, done := range w.t.synced {
		done(w.txn)
	}
}

// Commit makes the changes visible.
func (w *Txn) Commit() { w.txn.Commit() }

// Abort drops the changes. After Commit it does nothing, so it can be deferred.
func (w *Txn) Abort() { w.txn.Abort() }

// must drops the error of a table write. Its only causes are a table that the
// transaction did not lock, which Write rules out, and a transaction used after
// Commit or Abort, which changes nothing.
func must[T any](_ T, existed bool, _ error) bool { return existed }
