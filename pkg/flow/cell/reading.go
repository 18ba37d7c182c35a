package cell

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/workload"
)

// namesWait bounds the wait for names, so that an agent without its API server still reports drops.
const namesWait = 15 * time.Second

// podsKnown is closed once the agent knows the pods at the addresses of other nodes.
type podsKnown chan struct{}

func newPodsKnown() podsKnown { return make(podsKnown) }

func announcePods(_ context.Context, known podsKnown) error {
	close(known)
	return nil
}

type reading struct {
	cell.In
	Events    *monitor.Source
	Maps      *pinned.Maps
	Known     podsKnown
	Addresses *ipcache.IPCache
	Recorded  *recordedNode
	Recorder  *recorder.Recorder
}

// readEvents lets the events wait until their pods can be named, because a flow gets its names only once.
func readEvents(ctx context.Context, m reading) error {
	defer close(m.Recorded.ended)

	isLate, err := m.awaitNames(ctx)
	if err != nil || ctx.Err() != nil {
		return err
	}

	var naming sync.WaitGroup
	defer naming.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if isLate {
		naming.Go(func() { m.nameRowsLater(ctx) })
	}
	return m.Events.Run(ctx)
}

// awaitNames waits for at most namesWait, and keeps the ring from overflowing meanwhile.
func (m reading) awaitNames(ctx context.Context) (isLate bool, _ error) {
	waiting, cancel := context.WithTimeout(ctx, namesWait)
	defer cancel()
	var spilling errgroup.Group
	spilling.Go(func() error { return m.Maps.Events.Spill(waiting, m.Recorded.leavePosition) })

	select {
	case <-m.Known:
		_ = m.Addresses.WaitSynced(waiting) // its entries have no pods before its first round; it reports its own faults
	case <-waiting.Done():
	}

	isLate = waiting.Err() != nil
	cancel()
	return isLate, spilling.Wait()
}

// nameRowsLater completes the rows of the history once the pods are known.
func (m reading) nameRowsLater(ctx context.Context) {
	select {
	case <-m.Known:
	case <-ctx.Done():
		return
	}
	_ = m.Addresses.WaitSynced(ctx) // as in awaitNames

	rows := m.Recorded.rows
	m.Recorder.NamePods(ctx, func(name string, addr netip.Addr) *workload.Pod {
		if namespace, name, isNamed := strings.Cut(name, "/"); isNamed {
			pod, _, _ := rows.Pod(rows.DB.ReadTxn(), namespace, name)
			return pod
		}
		return node.PodOf(rows, m.Addresses.Lookup(addr))
	})
}
