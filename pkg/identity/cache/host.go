package cache

import (
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// SetHostLabels replaces the labels that look-ups return for the identity host.
func (c *Cache) SetHostLabels(a labels.LabelArray) { c.host.Store(&a) }

func (c *Cache) labelsOfReserved(id identity.NumericIdentity) (labels.LabelArray, bool) {
	if a := c.host.Load(); a != nil && id == identity.ReservedHost {
		return *a, true
	}
	return identity.LabelsOfReserved(id)
}
