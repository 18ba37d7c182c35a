package pinned

import (
	"log/slog"
	"net/netip"

	policytypes "github.com/weirnet/weir/pkg/policy/types"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
)

// Identities are the numbers that the kernel holds in any map. What cannot be read
// holds none.
func (m *Maps) Identities(log *slog.Logger) []identity.NumericIdentity {
	seen := map[uint32]bool{}
	err := m.IPCache.Each(func(p netip.Prefix, e ipcachemap.Entry) {
		if p.IsValid() {
			seen[e.Identity], seen[e.PrefixIdentity] = true, true
		}
	})
	if err != nil {
		log.Warn("Identities of prefixes in the kernel are not all known", "error", err)
	}
	endpoints, err := m.LXC.Dump()
	if err != nil {
		log.Warn("Identities of endpoints in the kernel are not all known", "error", err)
	}
	for _, i := range endpoints {
		seen[i.Identity], seen[i.PrefixIdentity] = true, true
	}
	m.eachLine(log, func(k policymap.Key, _ policymap.Entry) { seen[k.Identity] = true })
	named, err := m.NamesInUse()
	if err != nil {
		log.Warn("Identities of DNS names in the kernel are not all known", "error", err)
	}
	for id := range named {
		seen[uint32(id)] = true
	}
	var out []identity.NumericIdentity
	for id := range seen {
		if id != 0 {
			out = append(out, identity.NumericIdentity(id))
		}
	}
	return out
}

// GreatestRule is the greatest rule number in any map.
func (m *Maps) GreatestRule(log *slog.Logger) policytypes.RuleID {
	greatest := uint32(0)
	m.eachLine(log, func(_ policymap.Key, e policymap.Entry) { greatest = max(greatest, e.Rule) })
	for _, ct := range []*ctmap.Map{m.CT4, m.CT6} {
		_, rule, err := ct.Newest()
		greatest = max(greatest, rule)
		if err != nil {
			log.Warn("Rule numbers of connections in the kernel are not all known", "error", err)
		}
	}
	return policytypes.RuleID(greatest)
}

// eachLine reads the policies in force.
func (m *Maps) eachLine(log *slog.Logger, fn func(policymap.Key, policymap.Entry)) {
	seen := map[uint32]bool{0: true}
	for id := range uint16(lxcmap.MaxEndpoints) {
		slot, _, err := m.Config.Policy(id)
		if err != nil || seen[slot] {
			continue
		}
		seen[slot] = true
		lines, err := m.Slots.Dump(slot)
		if err != nil {
			log.Warn("A policy in force cannot be read", "endpoint", id, "slot", slot, "error", err)
		}
		for k, e := range lines {
			fn(k, e)
		}
	}
}
