package cmd

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/neighbor"
)

// maxMissing bounds the missing networks of a member, because gossip carries few bytes.
const maxMissing = 8

// devicesFor returns the devices on which this node would answer for an address.
func (r *round) devicesFor(addr netip.Addr) (devices []neighbor.Device) {
	for _, policy := range r.Addresses[addr].Policies {
		devices = append(devices, neighbor.Nearest(r.selected[policy], addr)...)
	}
	return devices
}

func networksOf(devices []neighbor.Device) (networks []netip.Prefix) {
	for _, d := range devices {
		networks = append(networks, d.Networks...)
	}
	return networks
}

// attachedNetworks returns this node's networks that contain an L2 address.
func (r *round) attachedNetworks() []netip.Prefix {
	attached := map[netip.Prefix]bool{}
	for addr := range r.Addresses {
		for _, network := range networksOf(r.devicesFor(addr)) {
			if network.Contains(addr) && !network.IsSingleIP() {
				attached[network] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(attached), netipx.ComparePrefix)
}

// missingNetworks returns the networks of L2 addresses that other members have, and this node lacks.
// By itself, a node cannot tell such an address from one that lies in no network, for which any device will do.
func (r *round) missingNetworks(members map[string]speaker.Member) []netip.Prefix {
	known := map[netip.Prefix]bool{}
	for _, m := range members {
		for _, network := range m.Networks {
			known[network] = true
		}
	}

	// A wider mask on another node must not cost this one the addresses of its own networks.
	listed := slices.Concat(r.own.Networks, r.own.Unplugged)
	maps.DeleteFunc(known, func(network netip.Prefix, _ bool) bool { return slices.ContainsFunc(listed, network.Overlaps) })

	var missing []netip.Prefix
	for _, network := range slices.SortedFunc(maps.Keys(known), netipx.ComparePrefix) {
		if len(missing) < maxMissing && r.answersOutside(network) {
			missing = append(missing, network)
		}
	}
	return missing
}

// answersOutside reports whether this node would answer for an address of a network that it lacks
// only on devices of other networks. A device without an address may be in any.
func (r *round) answersOutside(network netip.Prefix) bool {
	isBare := func(d neighbor.Device) bool { return len(d.Networks) == 0 }
	for addr := range r.Addresses {
		if !network.Contains(addr) {
			continue
		}
		if devices := r.devicesFor(addr); len(devices) > 0 && !slices.ContainsFunc(devices, isBare) {
			return true
		}
	}
	return false
}

// isBroadcast reports whether the hosts of the link take an address for their broadcast address.
func (r *round) isBroadcast(addr netip.Addr) bool {
	const pointToPoint = 31 // bits; such a network has none
	return addr.Is4() && slices.ContainsFunc(networksOf(r.devicesFor(addr)), func(network netip.Prefix) bool {
		return network.Bits() < pointToPoint && netipx.PrefixLastIP(network) == addr
	})
}
