package ruleset

import (
	"context"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	statusConfirmed = 0x08 // netfilter has stored the connection, so the packet is not its first
	calledSet       = "called"
)

// NodeCalls says which calls of pods to other nodes leave beside the tunnel, with this node's address.
// The routes lead all others into the tunnel, as they do the answers to the calls of those nodes.
type NodeCalls struct {
	Nodes     []netip.Addr        // empty: none; each needs an end in Tunnel.Local of its family
	HostPorts []workload.Frontend // of those nodes; they stay in the tunnel, so that their pods know the client
}

// calledSets adds the sets of NodeCalls.Nodes, and returns the lookups in them; nil: there is no such node.
func (b *builder) calledSets(calls NodeCalls) map[nft.Family]nft.Exprs {
	if len(calls.Nodes) == 0 {
		return nil
	}

	lookups := map[nft.Family]nft.Exprs{}
	for _, f := range nft.Families {
		lookups[f] = b.addressSet(calledSet, f, calls.Nodes)
	}
	return lookups
}

// markNodeCalls adds the rules that choose the way to the chain c, which runs before the routing.
//
// The first packet chooses, and the others follow its translation. So a connection that began in the tunnel stays there.
// The low TTL tells the other node that a pod has called, in case this one does not know of a host port yet.
func (b *builder) markNodeCalls(r Rules, c *nftables.Chain, pools, called map[nft.Family]nft.Exprs) {
	const (
		original    = 0
		flagsOffset = 13
		syn, ack    = 0x02, 0x10
	)

	choose := b.Chain(table, "node_calls")
	fromPod := nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.PodLinks)...)
	isRequest := nft.Exprs{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}}.Is(original)
	isTranslated := connectionStatus(statusSNAT).IsNot(0, 0, 0, 0)
	for _, f := range nft.Families {
		b.Append(c, "", fromPod, destination(f), called[f], source(f), pools[f], isRequest, nft.Exprs{nft.JumpTo(choose)})
	}

	beside := b.Chain(table, "as_node")
	b.Append(choose, "", isTranslated, nft.Exprs{nft.JumpTo(beside)})
	b.Append(choose, "", connectionStatus(statusConfirmed).IsNot(0, 0, 0, 0), nft.Accept)

	// After netfilter has lost a connection, the pod's next segment may be an answer.
	isTCP := nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_TCP)
	b.Append(choose, "", isTCP, nft.Payload(expr.PayloadBaseTransportHeader, flagsOffset, 1).And([]byte{syn | ack}).IsNot(syn), nft.Accept)
	for _, f := range nft.Families {
		b.Append(choose, "", b.toAnyOf("host_ports", f, r.NodeCalls.HostPorts), nft.Accept)
	}
	b.Append(choose, "", nft.Exprs{nft.JumpTo(beside)})

	for _, f := range nft.Families {
		b.Append(beside, "", limitTTL(f))
	}
	b.Append(beside, "", nft.SetMark(route.MainMark, route.MainMark), nft.Accept)
}

// translateNodeCalls gives the marked calls the node's end of the tunnel as their source. Netfilter would end a
// masqueraded connection when its device changes, as it does under an agent that leads all calls into the tunnel.
func (b *builder) translateNodeCalls(r Rules, c *nftables.Chain, pools, called map[nft.Family]nft.Exprs) {
	marked := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(route.MainMark)...)
	besideTunnel := nft.Meta(expr.MetaKeyOIFNAME).IsNot([]byte(r.Tunnel.Device)...) // the table main may lack a route

	translate := b.Chain(table, "node_source")
	for _, a := range r.Tunnel.Local {
		f := nft.FamilyOf(a)
		b.Append(c, "", marked, besideTunnel, destination(f), called[f], nft.Exprs{nft.JumpTo(translate)})
		b.translateByClass(translate, slices.Concat(source(f), pools[f]), func(t translation) nft.Exprs { return t.to(a) })
	}
}

// CalledNodes returns NodeCalls.Nodes of the table in the kernel.
func CalledNodes(ctx context.Context) []netip.Addr { return readAddressSet(ctx, calledSet) }
