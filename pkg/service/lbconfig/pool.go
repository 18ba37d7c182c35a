package lbconfig

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Pool is the spec of a CiliumLoadBalancerIPPool.
type Pool struct {
	Blocks            []block   `json:"blocks"`
	AllowFirstLastIPs string    `json:"allowFirstLastIPs"`
	Disabled          bool      `json:"disabled"`
	ServiceSelector   *Selector `json:"serviceSelector"`

	Ranges   []netipx.IPRange `json:"-"` // of the blocks, without Reserved
	Reserved []netip.Addr     `json:"-"` // by allowFirstLastIPs
}

type block struct {
	CIDR  string `json:"cidr"`
	Start string `json:"start"`
	Stop  string `json:"stop"`
}

func (p *Pool) complete() error {
	if !slices.Contains([]string{"", "Yes", "No"}, p.AllowFirstLastIPs) {
		return fmt.Errorf(`allowFirstLastIPs: %q is not known; give "Yes" or "No"`, p.AllowFirstLastIPs)
	}

	for i, b := range p.Blocks {
		r := b.addresses()
		if !r.IsValid() || !r.From().IsGlobalUnicast() || !r.To().IsGlobalUnicast() || r.From().Is4In6() {
			return fmt.Errorf("blocks[%d]: %q begins no range of unicast addresses; "+
				"give either a cidr, or a start and a stop that is not below it", i, cmp.Or(b.CIDR, b.Start))
		}

		inner := netipx.IPRangeFrom(r.From().Next(), r.To().Prev())
		if b.CIDR != "" && p.AllowFirstLastIPs == "No" && inner.IsValid() {
			p.Reserved = append(p.Reserved, r.From(), r.To())
			r = inner
		}
		p.Ranges = append(p.Ranges, r)
	}
	return p.ServiceSelector.compile("serviceSelector")
}

// addresses returns an invalid range for a malformed block.
func (b block) addresses() (r netipx.IPRange) {
	if b.CIDR == "" {
		r, _ = netipx.ParseIPRange(b.Start + "-" + cmp.Or(b.Stop, b.Start))
	} else if prefix, err := netip.ParsePrefix(b.CIDR); err == nil && b.Start+b.Stop == "" {
		r = netipx.RangeOfPrefix(prefix.Masked())
	}
	return r
}

// Contains reports whether the pool may give out an address.
func (p *Pool) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(p.Ranges, func(r netipx.IPRange) bool { return r.Contains(a) })
}
