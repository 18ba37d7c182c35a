package cluster

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// tunnelsNodeCalls reports whether all calls of pods to other nodes must take the tunnel, with the pod's address.
func (s Settings) tunnelsNodeCalls() bool {
	return !s.Masquerade || s.HostPolicy || s.Encryption.Mode.On()
}

// nodeCalls returns the nodes that pods call as their own node does. It leaves out those
// that must see the addresses of pods: the nodes of a peer, and those in NonMasquerade.
func (c *Cluster) nodeCalls() (calls ruleset.NodeCalls) {
	if c.cfg.tunnelsNodeCalls() {
		return calls
	}

	addressesOf := map[string][]netip.Addr{}
	for _, p := range paths(c.nodes) {
		node, isTunnelled := p.nodeInTunnel()
		a := node.Addr()
		if isTunnelled && !p.ofPeer && firstOf(c.kernel.local, a.Is6()).IsValid() && !anyContains(c.cfg.NonMasquerade, a) {
			calls.Nodes = append(calls.Nodes, a)
			addressesOf[p.node] = append(addressesOf[p.node], a)
		}
	}
	slices.SortFunc(calls.Nodes, netip.Addr.Compare)
	calls.Nodes = slices.Compact(calls.Nodes)

	pods, _ := c.tables.PodsWithHostPorts(c.tables.DB.ReadTxn())
	for pod := range pods {
		for _, h := range pod.HostPorts {
			for _, a := range addressesOf[pod.Node] {
				if h.ListensAt(a) {
					calls.HostPorts = append(calls.HostPorts, workload.Frontend{Addr: netip.AddrPortFrom(a, h.Port), Proto: h.Proto})
				}
			}
		}
	}
	slices.SortFunc(calls.HostPorts, workload.Frontend.Compare)
	calls.HostPorts = slices.Compact(calls.HostPorts)
	return calls
}

func anyContains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// nodeCallStep ends the open calls to other nodes that the nftables table would no longer translate so.
// Netfilter keeps a translation for as long as packets come, so such a call would stay unencrypted, or hang.
func (c *Cluster) nodeCallStep() upkeep.Step {
	const code = "node-calls"
	return upkeep.Step{Name: "Calls to other nodes", Codes: []string{code},
		Ensure: func(context.Context) (r upkeep.Result, _ error) {
			if c.table == nil || c.openCalls == nil {
				return r, nil
			}

			if err := c.endOutdatedCalls(*c.openCalls, c.table.rules); err != nil {
				r.Warnings = []health.Warning{{
					Code: code,
					Text: "some open calls of pods to other nodes still pass beside the tunnel: " + err.Error(),
					Next: "remove the cause, or restart the pods that call nodes",
				}}
				return r, nil
			}
			c.openCalls = &c.table.rules
			return r, nil
		}}
}

// endOutdatedCalls reads netfilter's connections only if the change of the rules can concern one.
func (c *Cluster) endOutdatedCalls(was, now ruleset.Rules) error {
	returned := c.returnedToTunnel(was.NodeCalls, now.NodeCalls)
	newPorts := newUDPHostPorts(was.NodeCalls, now.NodeCalls)

	// The former ends are not known after a start, so the node may have lost one meanwhile.
	mayHaveMoved := len(was.NodeCalls.Nodes) > 0 && !slices.Equal(was.Tunnel.Local, now.Tunnel.Local)
	if len(returned) == 0 && len(newPorts) == 0 && !mayHaveMoved {
		return nil
	}

	return nfct.DeleteIf(func(e nfct.Entry) bool {
		pod, source := e.Original.From.Addr(), e.Reply.To.Addr()
		if source == pod || !anyContains(c.cfg.Pools, pod) {
			return false
		}

		server := workload.Frontend{Addr: e.Reply.From, Proto: types.Proto(e.Reply.Protocol)}
		node := server.Addr.Addr()
		hasLostSource := !c.kernel.has(source) && slices.Contains(was.NodeCalls.Nodes, node)
		return returned[node] || newPorts[server] || hasLostSource
	})
}

// returnedToTunnel returns the nodes whose calls take the tunnel again. A deleted Node is not among them,
// because its machine is outside now, and its calls can go on.
func (c *Cluster) returnedToTunnel(was, now ruleset.NodeCalls) map[netip.Addr]bool {
	returned := map[netip.Addr]bool{}
	for _, a := range was.Nodes {
		_, isTunnelled := c.nodeRoutes[netip.PrefixFrom(a, a.BitLen())]
		_, stays := slices.BinarySearchFunc(now.Nodes, a, netip.Addr.Compare)
		if isTunnelled && !stays {
			returned[a] = true
		}
	}
	return returned
}

// newUDPHostPorts leaves out TCP, because such a connection stays with the process that has accepted it.
func newUDPHostPorts(was, now ruleset.NodeCalls) map[workload.Frontend]bool {
	added := map[workload.Frontend]bool{}
	for _, h := range now.HostPorts {
		_, isKnown := slices.BinarySearchFunc(was.HostPorts, h, workload.Frontend.Compare)
		if !isKnown && h.Proto == types.ProtoUDP {
			added[h] = true
		}
	}
	return added
}
