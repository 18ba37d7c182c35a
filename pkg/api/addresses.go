package api

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
)

// Identities shows the identities in use (identitySource).
type Identities struct{ *cache.Cache }

// Identities lists the identities in use, reserved ones included.
func (i Identities) Identities() []*identity.Identity { return i.List() }

// Identity finds the identity with a number.
func (i Identities) Identity(id identity.NumericIdentity) (*identity.Identity, bool) {
	return i.LookupByID(id)
}

// Addresses shows which identity each address has (ipSource).
type Addresses struct {
	IPCache    *ipcache.IPCache
	Identities *cache.Cache
}

// IPs lists all prefixes.
func (a Addresses) IPs() []IPEntry {
	var out []IPEntry
	for _, e := range a.IPCache.Dump() {
		out = append(out, a.entry(e))
	}
	return out
}

// IPsOf lists the prefixes with an identity or prefix identity.
func (a Addresses) IPsOf(id identity.NumericIdentity) []IPEntry {
	var out []IPEntry
	for _, e := range a.IPCache.LookupByIdentity(id) {
		out = append(out, a.entry(e))
	}
	return out
}

// LookupIP resolves one address; false: no entry covers it.
func (a Addresses) LookupIP(addr netip.Addr) (IPEntry, bool) {
	e := a.IPCache.Lookup(addr)
	return a.entry(e), e.Prefix.IsValid()
}

func (a Addresses) entry(e ipcache.Entry) IPEntry {
	return IPEntry{
		Prefix: e.Prefix, Identity: e.Identity, PrefixIdentity: e.PrefixIdentity,
		Labels: a.Identities.LabelsOf(e.Identity).Unshared(e.Prefix), Source: e.Source.String(),
	}
}
