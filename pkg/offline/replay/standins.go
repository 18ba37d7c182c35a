package replay

import (
	"net/netip"

	"github.com/weirnet/weir/internal/offline/frontends"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/workload"
)

// standInKind says whether the destination of a connection may stand for a Service. The record decides
// that, because an older agent or a setting may know no such addresses.
type standInKind uint8

const (
	noStandIn standInKind = iota
	dnsCache
	loadBalancer
)

func standInKindOf(asksDNSCache bool, service, backend string) standInKind {
	switch {
	case asksDNSCache:
		return dnsCache
	case service != "" && backend == "":
		return loadBalancer
	}
	return noStandIn
}

// withStandIn adds the rules that allow the destination for the backends of its Service. It may replace the cluster's Index.
func (j *judge) withStandIn(q explain.Question, c connection) explain.Question {
	if c.standIn == noStandIn {
		return q
	}

	sketch := j.sketch
	var cache netip.Addr
	if c.standIn == dnsCache {
		cache = c.to.addr
		sketch.Setup.DNSCache = []netip.Addr{cache}
	}
	if j.standIns[cache] == nil {
		j.standIns[cache] = sketch.StandIns()
	}

	if f := j.standIns[cache].At(workload.Frontend{Addr: netip.AddrPortFrom(c.to.addr, c.port), Proto: c.proto}); f != nil {
		j.cluster.Index, q = frontends.AsWeir(j.cluster.Index, q, f)
	}
	return q
}
