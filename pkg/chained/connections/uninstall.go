package connections

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Short connections end in the first pause. Proxied ones get all of them.
const (
	drainPause  = time.Second
	drainPauses = 5
)

// Proxy is the process weir-proxy.
type Proxy interface {
	Netns() string
	Stop() error
}

// Uninstaller detaches Weir from a node on which no agent runs.
type Uninstaller struct {
	Links []int // indexes of the links that have Weir's programs
	Root  bpf.Root
	Sizes pinned.Sizes
	Proxy Proxy
	Out   io.Writer // for people
}

// Detach takes Weir out of the way of the pods' packets.
func (n Uninstaller) Detach(ctx context.Context) error {
	if len(n.Links) > 0 {
		if err := n.releaseConnections(ctx); err != nil {
			return fmt.Errorf("%w; some connections to Services may wait until you run the command again", err)
		}
	}
	for _, index := range n.Links {
		if err := attach.Detach(index); err != nil {
			return err
		}
	}
	return nfct.UnblockAll(ctx)
}

func (n Uninstaller) releaseConnections(ctx context.Context) (err error) {
	m, err := pinned.Open(n.Root, n.Sizes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()

	if err := markLeaving(m); err != nil {
		return err
	}
	if err := n.drainProxy(ctx, m); err != nil {
		return err
	}

	count, err := handOverServices(ctx, m, n.Out)
	if err == nil {
		_, err = fmt.Fprintf(n.Out, "connections to Services that netfilter now translates: %d\n", count)
	}
	return err
}

// markLeaving ends all drops, and the translation and redirection of new flows.
func markLeaving(m *pinned.Maps) error {
	endpoints, err := m.LXC.Dump()
	for _, e := range endpoints {
		err = errors.Join(err, m.Config.SetFlags(e.ID, lxcmap.FlagAudit))
	}
	if err != nil {
		return err
	}
	return errors.Join(m.Config.SetLeaving(), m.Config.BumpRevisions())
}

// drainProxy waits for the proxied connections, and resets the remaining ones while the programs still
// carry the proxy's packets. Otherwise both ends would go on with sequence numbers that do not fit.
func (n Uninstaller) drainProxy(ctx context.Context, m *pinned.Maps) error {
	var open []nfct.Tuple
	for range drainPauses {
		if !wait.Sleep(ctx, drainPause) {
			return ctx.Err()
		}
		tracked, err := Tracked(m, func(_ nfct.Tuple, f ctmap.Flow) bool { return IsProxied(f) })
		if err != nil {
			return err
		}
		open = slices.Collect(maps.Keys(tracked))
		if len(open) == 0 {
			break
		}
	}

	for _, t := range open {
		_, _ = fmt.Fprintf(n.Out, "reset: the proxied connection from %s to %s\n", t.From, t.To)
	}
	if err := InNetns(n.Proxy.Netns(), resetAll); err != nil && !IsGone(err) {
		_, _ = fmt.Fprintf(n.Out, "warning: %v; the connections end with the proxy, or by their timeouts\n", err)
	}
	return n.Proxy.Stop()
}

func resetAll() error {
	sockets, err := nfct.Sockets()
	for _, s := range sockets {
		if err := s.Reset(); err != nil {
			return err
		}
	}
	return err
}
