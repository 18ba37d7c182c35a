package parser

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/types"
)

// revealClient gives an end the address by which policy has judged it, if it is a forwarded client. The port stays that of
// the forwarding node. Without a record the client becomes anonymous, so that no rule is made for the node's address.
func (p *Parser) revealClient(protocol types.Proto, end, other *monitor.Peer) {
	world := ipcache.WorldOf(end.Addr)
	isOutside := end.Identity == world || end.Identity.IsLocal()
	if p.ClientOf == nil || !isOutside || end.PrefixIdentity.IsForwarded() {
		return
	}

	client, forwarded := p.ClientOf(protocol, netip.AddrPortFrom(end.Addr, end.Port), netip.AddrPortFrom(other.Addr, other.Port))
	switch {
	case client.IsValid():
		end.Addr = client
	case forwarded:
		end.Identity, end.PrefixIdentity = world, identity.ForwardedOf(end.Addr)
	}
}
