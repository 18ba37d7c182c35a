package kernel

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/nft"
)

// PortRange is the source ports of an egress address for one destination.
type PortRange struct {
	Address  netip.Addr
	To       netip.AddrPort
	Protocol uint8
	Size     int
}

// rangeSize returns the number of ports among which netfilter chooses. Each port keeps its class.
func rangeSize(port uint16) int {
	switch {
	case port < 512:
		return 511
	case port < 1024:
		return nft.ReservedPorts.To.Size()
	case port <= nft.RegisteredPorts.To.Last:
		return nft.RegisteredPorts.To.Size()
	}
	return nft.EphemeralPorts.To.Size()
}

// FullRanges returns the ranges in which netfilter may find no port. It tries only some, so that begins before all are taken.
func FullRanges() (full []PortRange, _ error) {
	used := map[PortRange]int{}
	err := nfct.Each(func(e nfct.Entry) {
		owner := e.Mark & markMask
		if sentFrom := e.Reply.To; (owner == ofLocalPod || owner == ofRemotePod) && sentFrom.Addr() != e.Original.From.Addr() {
			used[PortRange{Address: sentFrom.Addr(), To: e.Reply.From, Protocol: e.Reply.Protocol, Size: rangeSize(sentFrom.Port())}]++
		}
	})

	for r, ports := range used {
		if 3*ports > r.Size {
			full = append(full, r)
		}
	}
	return full, err
}
