package cell

import (
	"context"
	"net/netip"
	"time"

	"github.com/cilium/hive/cell"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/source/ingest"
)

type draining struct {
	cell.In
	Pipeline *ingest.Pipeline
	Maps     *pinned.Maps
}

func runDrains(ctx context.Context, m draining) error {
	m.Pipeline.RunDrains(ctx, m.oldestConnections)
	return nil
}

// oldestConnections implements ingest.OldestConnections.
func (m draining) oldestConnections(addresses []netip.Addr) (map[netip.Addr]time.Time, error) {
	wanted := map[netip.Addr]bool{}
	tables := map[*ctmap.Map]bool{}
	for _, a := range addresses {
		wanted[a] = true
		if a.Is4() {
			tables[m.Maps.CT4] = true
		} else {
			tables[m.Maps.CT6] = true
		}
	}

	uptime := bpf.FlowTime()
	boot := time.Now().Add(-uptime)
	oldest := map[netip.Addr]time.Time{}
	visit := func(f ctmap.Flow) bool {
		for _, a := range [...]netip.Addr{f.Initiator.Addr(), f.Responder.Addr()} {
			if !wanted[a] || !isOpenConnection(f, uptime) {
				continue
			}
			opened := boot.Add(time.Duration(f.Opened) * time.Second)
			if known, ok := oldest[a]; !ok || opened.Before(known) {
				oldest[a] = opened
			}
		}
		return true
	}

	for table := range tables {
		if err := table.Each(visit); err != nil {
			return nil, err
		}
	}
	return oldest, nil
}

// isOpenConnection reports whether a flow is an allowed TCP connection that an end has still to close.
func isOpenConnection(f ctmap.Flow, uptime time.Duration) bool {
	isAllowed := f.EgressRevision != 0 || f.IngressRevision != 0
	how, _ := f.Ending(uint32(uptime/time.Second), ctmap.DefaultUDPIdle)
	return f.Protocol == unix.IPPROTO_TCP && f.SeenReply && isAllowed && how == "purged" // it is not closed, reset or expired
}
