package ipcache

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
)

// Change holds the arguments of UpsertMetadata, or, without metadata, those of RemoveMetadata.
type Change struct {
	Prefix   netip.Prefix
	Source   Source
	Resource string
	Metadata Metadata
}

// Apply makes a change.
func (c *IPCache) Apply(change Change) {
	if change.Metadata.empty() {
		c.RemoveMetadata(change.Prefix, change.Resource)
	} else {
		c.UpsertMetadata(change.Prefix, change.Source, change.Resource, change.Metadata)
	}
}

// Preview returns the owner that a prefix would have after some changes of it; false: none.
func (c *IPCache) Preview(prefix netip.Prefix, changes []Change) (Change, bool) {
	prefix = labels.CanonicalPrefix(prefix)
	c.mu.Lock()
	defer c.mu.Unlock()

	all := c.ownersOf(prefix)
	for i, change := range changes {
		all = slices.DeleteFunc(all, func(o *owner) bool { return o.resource == change.Resource })
		all = append(all, &owner{change.Resource, info{change.Source, change.Metadata, c.sequence + uint64(i) + 1}})
	}

	best := c.strongest(prefix, all)
	if best == nil {
		return Change{}, false
	}
	return Change{Prefix: prefix, Source: best.source, Resource: best.resource, Metadata: best.metadata}, true
}
