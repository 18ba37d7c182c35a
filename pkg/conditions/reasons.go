package conditions

import (
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// class says which drops of a reason count.
type class uint8

const (
	asked      class = iota + 1 // none: a policy, a Service or an annotation asks for them
	likeLinux                   // none: plain routing and kube-proxy would not deliver these packets either
	noise                       // none: healthy pods send such packets, or any stranger can
	own                         // all
	transient                   // all, but for each pair of addresses apart: any pod may meet a few as it comes or goes
	fromInside                  // those of packets from a pod or a node
	fromTunnel                  // those with an inner address of the cluster
	withData                    // like transient, but without the last segments of an ended connection
)

var classes = map[drop.Reason]class{
	drop.Policy:      asked,
	drop.PolicyDeny:  asked,
	drop.SourceRange: asked,
	drop.Bandwidth:   asked,
	drop.ProxyLate:   asked,

	drop.NoServiceBackend: likeLinux,
	drop.NoLocalBackend:   likeLinux,
	drop.UnservedPort:     likeLinux,
	drop.TTL:              likeLinux,
	drop.Multicast:        likeLinux,

	drop.UnknownL3:      noise, // such as router solicitations on a node without IPv6
	drop.ForbiddenICMP4: noise,
	drop.ForbiddenICMP6: noise,
	drop.ICMPUnrelated:  noise,
	drop.ForgedPod:      noise,

	drop.MissedTailCall:    own,
	drop.CTCreate:          own,
	drop.ServiceCollision:  own,
	drop.SnatExhausted:     own,
	drop.ProxyDown:         own,
	drop.ProxyPortBusy:     own,
	drop.TunnelDestination: own,
	drop.PrefixClosed:      own,

	drop.NoConfig:        transient,
	drop.IdentityUnknown: transient,
	drop.TunnelIdentity:  transient,

	drop.InvalidSource:   fromInside,
	drop.InvalidPacket:   fromInside,
	drop.InvalidExthdr:   fromInside,
	drop.FragNotFound:    fromInside,
	drop.VLAN:            fromInside,
	drop.ARP:             fromInside,
	drop.ND:              fromInside,
	drop.NotEndpoint:     fromInside,
	drop.Self:            fromInside,
	drop.PartialChecksum: fromInside,

	drop.TunnelSource: fromTunnel,
	drop.ProxyLegLost: withData,
}

func (w *DropWatcher) counts(f *flow.Flow) bool {
	const psh = 1 << 3
	if f.Reason == drop.InvalidSource && f.Flags.Has(flow.Midstream) { // a pod that masquerades leaks the late segments of ended connections
		return false
	}

	switch classes[f.Reason] {
	case own, transient:
		return !isBackground(f)
	case fromInside:
		fromLocalPod := f.Endpoint != 0 && f.Direction == policytypes.Egress
		return !isBackground(f) && (fromLocalPod || w.inCluster(f.Source))
	case fromTunnel:
		return !isBackground(f) && (f.Destination.Endpoint != 0 || w.inCluster(f.Source))
	case withData:
		return f.Protocol == types.ProtoTCP && f.TCPFlags&psh != 0
	}
	return false
}

// isBackground reports whether a packet is one that kernels and discovery protocols send to their link.
// A dropped solicitation is not: the programs report only those for which an application waits.
func isBackground(f *flow.Flow) bool {
	from, to := f.Source.Addr, f.Destination.Addr
	return f.Reason != drop.ND && (to.IsMulticast() || from.IsUnspecified() || (from.Is6() && from.IsLinkLocalUnicast()))
}

// inCluster goes by the address, because an event calls every source that may be forged world.
func (w *DropWatcher) inCluster(p flow.Peer) bool {
	if !p.Addr.IsValid() {
		return false
	}
	e := w.lookup(p.Addr)
	outside := e.Identity == ipcache.WorldOf(p.Addr) || e.Identity == e.PrefixIdentity || e.Identity == identity.ReservedClosed
	return !outside || e.PrefixIdentity.IsForwarded()
}
