package cell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/dropin"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/otlp"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// recordedNode implements recorder.Node.
type recordedNode struct {
	*recorder.ConnectionLister
	config   Config
	m        sources
	rows     *tables.Tables
	warnings *health.Registry
	events   *monitor.Source // set by newEvents
	ended    chan struct{}   // closed after the last event

	mu       sync.Mutex
	revision uint64
	keys     map[string]bool // of the policies at revision
}

func (c Config) newRecorder(m sources, names *parser.Parser, rows *tables.Tables, addresses *ipcache.IPCache, balancer *service.Balancer,
	warnings *health.Registry) (*recorder.Recorder, *recordedNode) {
	n := &recordedNode{
		config:   c,
		m:        m,
		rows:     rows,
		warnings: warnings,
		ended:    make(chan struct{}),
		ConnectionLister: &recorder.ConnectionLister{
			Maps:            m.Maps,
			Endpoints:       m.Endpoints,
			Addresses:       addresses,
			Names:           names,
			Chained:         c.Chained,
			BackendsOf:      balancer.BackendsOf,
			Exposes:         balancer.Exposes,
			RuleAfterLookup: m.ruleAfterLookup,
		},
	}

	r := recorder.New(n, c.HistoryDays, c.DataDir, warnings, m.Log)
	r.IsAudited = func(id uint16) bool {
		e := m.Endpoints.ByID(id)
		return e != nil && e.Row().SettingsInForce().Audit
	}
	if c.Chained {
		r.IsPod = func(a netip.Addr) bool { return identity.IsPod(addresses.Lookup(a).Identity) }
		r.StartedPods = n.startedPods
	}
	return r, n
}

type recording struct {
	cell.In
	Recorder *recorder.Recorder
	Node     *recordedNode
	Warnings *health.Registry
}

func (c Config) record(ctx context.Context, m recording) error {
	var exporting sync.WaitGroup
	defer exporting.Wait()
	if c.HistoryOTLP != "" {
		e := otlp.Exporter{URL: c.HistoryOTLP, Cluster: c.Cluster, Node: c.Node, Rows: m.Recorder.Rows, Warnings: m.Warnings}
		exporting.Go(func() { e.Run(ctx) })
	}
	m.Recorder.Run(m.Node.ended)
	return nil
}

func (c Config) lossesFile() string { return filepath.Join(c.StateDir, "lost-events.json") }

func (n *recordedNode) Sync(ctx context.Context) error {
	if err := n.m.Maps.Events.Sync(ctx); err != nil {
		return err
	}
	return errors.Join(n.events.PublishLosses(), n.m.Proxy.SyncLog(ctx))
}

// missesPods reports whether a pod can start, and end again, while no agent runs. It has no programs then, and leaves no event.
func (n *recordedNode) missesPods() bool {
	bypassed := func(w health.Warning) bool { return w.Code == dropin.CodeFolders || w.Code == adopt.CodeWithoutAdd }
	return n.config.Chained && (!n.config.HoldsPods || slices.ContainsFunc(n.warnings.List(), bypassed))
}

func (n *recordedNode) startedPods() []string {
	byNamespace := map[string]string{}
	for pod := range n.rows.Pods.All(n.rows.DB.ReadTxn()) {
		hasStarted := len(pod.IPs) > 0 || pod.Ended()
		if pod.Node == n.config.Node && !pod.HostNetwork && hasStarted {
			byNamespace[pod.Namespace] = pod.Key()
		}
	}
	return slices.Sorted(maps.Values(byNamespace))
}

// Position relies on the file of losses, which agents of all versions write before they read an event.
func (n *recordedNode) Position() string {
	if n.missesPods() {
		return ""
	}

	file, errFile := os.Stat(n.config.lossesFile())
	ring, errRing := n.m.Maps.Events.Map().Info()
	if errFile != nil || errRing != nil {
		return ""
	}
	id, _ := ring.ID()
	return fmt.Sprintf("%s/%d/%d", n.config.Boot, id, file.ModTime().UnixNano())
}

// leavePosition changes the Position, so that the next agent reports a gap unless this one saves the history.
func (n *recordedNode) leavePosition() {
	_ = os.Chtimes(n.config.lossesFile(), time.Time{}, time.Now()) // without the file there is no position
}

func (n *recordedNode) SelectedKeys() map[string]bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	revision, policies := n.m.Policies.Policies()
	if n.keys != nil && revision == n.revision {
		return n.keys
	}

	n.revision = revision
	n.keys = map[string]bool{}
	add := func(s *labels.Selector) {
		if s != nil {
			for r := range s.All() {
				n.keys[r.Key] = true
			}
		}
	}
	for _, p := range policies {
		add(&p.Subject)
		for _, rule := range p.Rules {
			for _, peer := range rule.Peers {
				add(peer.Labels)
			}
		}
	}
	return n.keys
}

func (n *recordedNode) Coverage() history.Coverage {
	c := history.Coverage{Node: n.config.Node, Modes: map[string]string{}, HidesClients: n.m.Masquerading.Masquerades()}
	managed := map[string]bool{}
	for _, row := range n.m.Endpoints.Rows() {
		if !row.Pod.Known() {
			continue
		}

		settings := row.SettingsInForce()
		mode := "enforce"
		if settings.Audit {
			mode = "audit"
		}
		if other, known := c.Modes[row.Pod.Namespace]; known && other != mode {
			mode = "mixed"
		}
		c.Modes[row.Pod.Namespace] = mode

		managed[row.Pod.String()] = true
		if settings.Quiet {
			c.Unseen = append(c.Unseen, row.Pod.String())
		}
	}

	txn := n.rows.DB.ReadTxn()
	for pod := range n.rows.Pods.All(txn) {
		if pod.Node == c.Node && pod.Phase == "Running" && pod.OwnsAddresses() && !managed[pod.Key()] {
			c.Unseen = append(c.Unseen, pod.Key())
		}
	}
	slices.Sort(c.Unseen)

	c.HostNetwork = hostNetworkWorkloads(n.rows.Pods.All(txn), c.Node)
	return c
}

// hostNetworkWorkloads returns the workloads that run in the network of a node, as namespace/name.
func hostNetworkWorkloads(pods iter.Seq2[*workload.Pod, statedb.Revision], node string) []string {
	names := map[string]bool{}
	for pod := range pods {
		if pod.Node == node && pod.HostNetwork && !pod.Ended() {
			names[pod.Namespace+"/"+path.Base(cmp.Or(pod.Workload, pod.Name))] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
