package kernel

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/types"
)

var addr = netip.MustParseAddr

func setOf(prefix string) *netipx.IPSet {
	var b netipx.IPSetBuilder
	b.AddPrefix(netip.MustParsePrefix(prefix))
	set, _ := b.IPSet() // the prefix is valid
	return set
}

func TestWhichConnectionsAreStale(t *testing.T) {
	const (
		pod, otherPod       = "10.0.1.5", "10.0.1.6"
		node, egress        = "192.0.2.1", "192.0.2.80"
		bank, shop, another = "203.0.113.1", "198.51.100.1", "198.18.0.1"
		nodeBesideBank      = "203.0.113.200"
	)
	mac := types.MAC{3, 1, 2, 3, 4, 5}
	s := &State{
		Network:      Network{Inside: setOf(nodeBesideBank + "/32")},
		Translations: []Translation{{MAC: mac, Addresses: []netip.Addr{addr(egress)}}},
		Groups: []Group{{Pods: []netip.Addr{addr(pod)}, Routes: []Route{
			{Destinations: setOf("203.0.113.0/24"), Path: Path{addr(node), addr("192.0.2.2")}},
			{Destinations: setOf("198.51.100.0/24"), MAC: mac, Own: true},
		}}},
	}

	for _, c := range []struct {
		name, from, as, to string
		mark               uint32
		stale              bool
	}{
		{name: "through another node", from: pod, as: pod, to: bank, mark: ofLocalPod},
		{name: "masqueraded before the policy", from: pod, as: node, to: bank, stale: true},
		{name: "translated while this node was the gateway", from: pod, as: egress, to: bank, mark: ofLocalPod, stale: true},
		{name: "through this node", from: pod, as: egress, to: shop, mark: ofLocalPod},
		{name: "sent while another node was the gateway", from: pod, as: pod, to: shop, mark: ofLocalPod, stale: true},
		{name: "to a former destination", from: pod, as: pod, to: another, mark: ofLocalPod | 0x80, stale: true},
		{name: "of a former pod", from: otherPod, as: pod, to: bank, mark: ofLocalPod, stale: true},
		{name: "to another destination", from: pod, as: node, to: another},
		{name: "to a node", from: pod, as: node, to: nodeBesideBank},
		{name: "of another pod", from: otherPod, as: node, to: bank},
		{name: "of a pod on another node", from: "10.0.2.5", as: egress, to: bank, mark: ofRemotePod},
		{name: "from outside", from: bank, as: bank, to: pod},
	} {
		end := func(a string) netip.AddrPort { return netip.AddrPortFrom(addr(a), 80) }
		e := nfct.Entry{Original: nfct.Tuple{From: end(c.from), To: end("10.96.0.1")}, Reply: nfct.Tuple{From: end(c.to), To: end(c.as)}, Mark: c.mark}
		assert.Equal(t, c.stale, s.isStale(e, s.groupsByPod()), c.name)
	}
}
