package repository

import (
	"maps"
	"net/netip"
)

// ObservePrefixes sets a function that gets all prefixes in policies, now and after every
// change; true means that a block that matches pods uses the prefix.
func (r *Repository) ObservePrefixes(f func(map[netip.Prefix]bool)) {
	all := map[netip.Prefix]bool{}
	r.ObservePrefixChanges(func(put map[netip.Prefix]bool, gone []netip.Prefix) {
		for _, p := range gone {
			delete(all, p)
		}
		maps.Copy(all, put)
		f(maps.Clone(all))
	})
}

// ObservePrefixChanges is like ObservePrefixes, for an observer that remembers the
// prefixes: it gets all of them now, and later only the changes.
func (r *Repository) ObservePrefixChanges(f func(put map[netip.Prefix]bool, gone []netip.Prefix)) {
	r.ObserveSharing(0, func(put map[netip.Prefix]bool, gone []netip.Prefix, _ map[netip.Prefix]netip.Prefix) bool {
		f(put, gone)
		return false
	})
}
