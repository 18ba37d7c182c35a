package cell

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node/cluster"
)

func (c Config) newEncryption(log *slog.Logger, warnings *health.Registry) (_ *encryption.Manager, err error) {
	var exchange encryption.Exchange
	if c.Routing.Encryption.Active() {
		if exchange, err = c.OpenKeyExchange(); err != nil {
			return nil, err
		}
	}
	return encryption.New(c.Routing.Encryption, exchange, log, warnings), nil
}

type encrypting struct {
	cell.In
	Log        *slog.Logger
	Encryption *encryption.Manager
	Cluster    *cluster.Cluster
	Keeper     *upkeep.Keeper
	Found      *restorer.Survey
}

func exchangeKeys(ctx context.Context, m encrypting) error {
	m.Encryption.Run(ctx, m.Keeper.Wake)
	return nil
}

// prepareEncryption lowers the MTU of running pods before that of the tunnel. They would else learn it by
// ICMP, which costs a large datagram for each destination, and again every ten minutes.
func prepareEncryption(ctx context.Context, m encrypting) error {
	if err := m.Cluster.CheckEncryption(); err != nil || !m.Encryption.Mode.On() {
		return err
	}
	for _, r := range m.Found.Records {
		if err := link.LowerRouteMTU(ctx, r.NetNS, r.PeerIndex, m.Cluster.RouteMTU()); err != nil {
			m.Log.Warn("Cannot enter the namespace of a pod; if it is older than the encryption, it learns its MTU by ICMP", "endpoint", r.ID, "error", err)
		}
	}
	return nil
}

// closedPrefixes returns the prefixes that get an unreachable route. Without that of all pods, the
// packets for an unknown node would take the default route.
func (c Config) closedPrefixes(pools []upkeep.Pool, nodes *cluster.Cluster) []upkeep.Pool {
	if c.Routing.Encryption.Mode != encryption.WireGuard {
		return pools
	}
	all := append([]upkeep.Pool{}, pools...)
	for _, p := range c.Routing.PodCIDRs {
		all = append(all, upkeep.Pool{Setting: "pod-cidrs", Prefix: p})
	}
	for _, p := range nodes.PeerPodCIDRs() {
		all = append(all, upkeep.Pool{Setting: "podCIDRs of a WeirPeer", Prefix: p})
	}
	return all
}
