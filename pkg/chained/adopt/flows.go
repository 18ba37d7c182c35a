package adopt

import (
	"fmt"
	"net/netip"
	"sync"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
)

// Importer imports the connections of audited endpoints. It is safe for concurrent use.
// It never asks an enforced pod, which could turn a denied connection around by listening on its port.
type Importer struct {
	Maps         *pinned.Maps
	Masquerading *connections.MasqueradeWatcher

	mu       sync.Mutex
	imported map[string]bool // by attachment
}

func (i *Importer) beforeAttach(requests map[string]creator.Request) error {
	pods := connections.Pods{}
	for _, r := range requests {
		pods[r.IPv4], pods[r.IPv6] = r.NetNS, r.NetNS
	}
	delete(pods, netip.Addr{})

	i.mu.Lock()
	defer i.mu.Unlock()
	return i.importPods(pods, connections.ImportDatagrams)
}

// afterAttach takes all endpoints. A connection that it does not list begins later, so the programs see its SYN.
func (i *Importer) afterAttach(rows []*endpoint.Row) error {
	i.mu.Lock()
	defer i.mu.Unlock()

	var due []*endpoint.Row
	imported := map[string]bool{}
	for _, r := range rows {
		imported[r.Attachment()] = true
		// Before the first pass, an audited pod may have lost entries, which the programs do not replace.
		if r.Audit && !i.imported[r.Attachment()] && (isAdopted(r) || i.imported == nil) {
			due = append(due, r)
		}
	}

	err := i.importPods(connections.PodsOf(due), i.importAll)
	if err == nil {
		i.imported = imported
	}
	return err
}

// BeforeEnforce takes the Services of audited endpoints over from kube-proxy. First Weir translates their new flows,
// so that none begins after the import of the others.
func (i *Importer) BeforeEnforce(rows []*endpoint.Row) error {
	i.mu.Lock()
	defer i.mu.Unlock()

	pods := connections.PodsOf(rows)
	if err := i.importPods(pods, connections.ImportAffinities); err != nil {
		return err
	}

	for _, r := range rows {
		if err := i.Maps.Config.SetBalanced(r.ID, true); err != nil {
			return err
		}
	}
	if err := connections.AwaitPackets(i.Maps); err != nil {
		return err
	}

	return i.importPods(pods, i.importAll)
}

func (i *Importer) importAll(m *pinned.Maps, pods connections.Pods) error {
	return connections.Import(m, pods, i.Masquerading.HidesPod)
}

func (i *Importer) importPods(pods connections.Pods, write func(*pinned.Maps, connections.Pods) error) error {
	if len(pods) == 0 {
		return nil
	}
	if err := write(i.Maps, pods); err != nil {
		return fmt.Errorf("import open connections: %w", err)
	}
	return nil
}
