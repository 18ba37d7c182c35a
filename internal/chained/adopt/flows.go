package adopt

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"github.com/weirnet/weir/internal/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
)

// Importer imports the connections of each audited endpoint once. It is safe for concurrent use.
// It never asks an enforced pod, which could turn a denied connection around by listening on its port.
type Importer struct {
	Maps *pinned.Maps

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
	err := i.importPods(connections.PodsOf(due), connections.Import)
	if err == nil {
		i.imported = imported
	}
	return err
}

// BeforeEnforce fails unless the connections of an endpoint are imported.
func (i *Importer) BeforeEnforce(_ context.Context, r *endpoint.Row) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.imported[r.Attachment()] {
		return nil
	}
	return i.importPods(connections.PodsOf([]*endpoint.Row{r}), connections.Import)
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
