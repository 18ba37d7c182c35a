package ipcache

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/labels"
)

// ChangeSharedPrefixes changes P, the prefixes in policies, including excepts. True means that a block that matches
// pods uses the prefix. No prefix may be in both put and gone. leaders has the leader of each prefix that shares an
// identity, and must not be changed afterwards. The worker sees both changes at once.
func (c *IPCache) ChangeSharedPrefixes(put map[netip.Prefix]bool, gone []netip.Prefix, leaders map[netip.Prefix]netip.Prefix) (haveMoved bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changePrefixes(put, gone)

	before := c.changes
	for p, leader := range leaders {
		if c.leaders[p] != leader {
			c.mark(p)
		}
	}
	for p := range c.leaders {
		if _, stays := leaders[p]; !stays {
			c.mark(p)
		}
	}
	c.leaders = leaders

	if c.changes > before {
		c.lastMove = c.changes
	}
	return c.changes > before
}

// outsideLabels returns those of the identity of an outside prefix. c.mu is held.
func (c *IPCache) outsideLabels(p netip.Prefix) labels.LabelArray {
	if leader, isShared := c.leaders[p]; isShared {
		return labels.SharedPrefixLabels(leader)
	}
	return labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr()))
}

// Thaw lets the restored entries get the identities that they should have now. Call it only when the restored
// endpoints are known, so that their maps get each new number before an address does.
func (c *IPCache) Thaw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.thaw()
}

func (c *IPCache) thaw() {
	for p := range c.frozen {
		c.mark(p)
		c.lastMove = c.changes
	}
	c.frozen = nil
}
