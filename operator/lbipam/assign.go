package lbipam

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// Assignment is what the status of a Service should say.
type Assignment struct {
	Addrs           []netip.Addr
	Reason, Message string // of the first problem; empty: there is none
	Moved           string // why an address of the status is not in Addrs; empty: all stay
	// Record has the labels, by which a later call tells a relabelled Service from an edited pool. It may be zero.
	Record metav1.Condition
}

// claim is a Service during one call of Assign.
type claim struct {
	*lbconfig.Service
	Assignment
	pools     []*lbconfig.Pool // that select it, also disabled ones
	requested []netip.Addr
	malformed bool // its request

	relabelled bool   // other pools select it than by its recorded labels
	leaves     string // why it gives up its addresses outside the pools once it has others; empty: it keeps them
}

func (c *claim) fail(reason, format string, args ...any) {
	if c.Reason == "" {
		c.Reason = reason
		c.Message = fmt.Sprintf(format, args...)
	}
}

func (c *claim) inPool(a netip.Addr) bool {
	return slices.ContainsFunc(c.pools, func(p *lbconfig.Pool) bool { return p.Contains(a) })
}

func (c *claim) isLeaving(a netip.Addr) bool { return c.leaves != "" && !c.inPool(a) }

// isSettled reports whether the Service has an address of a family that it will keep.
func (c *claim) isSettled(family corev1.IPFamily) bool {
	return slices.ContainsFunc(c.Addrs, func(a netip.Addr) bool { return lbconfig.FamilyOf(a) == family && !c.isLeaving(a) })
}

// release takes some addresses from the Service.
func (c *claim) release(why string, goes func(netip.Addr) bool) {
	if slices.ContainsFunc(c.Addrs, goes) {
		c.Addrs = slices.DeleteFunc(slices.Clone(c.Addrs), goes) // goes may read the list
		c.Moved = why
	}
}

func (c *claim) mayGet(a netip.Addr) bool {
	return slices.ContainsFunc(c.pools, func(p *lbconfig.Pool) bool { return !p.Disabled && p.Contains(a) })
}

type allocator struct {
	nodes map[netip.Addr]string
	// holders only grows. A released address stays taken until the next call, because the write
	// that releases it may fail.
	holders   map[netip.Addr][]*lbconfig.Service
	requested map[netip.Addr]bool
	external  map[netip.Addr]bool
	shared    map[string][]netip.Addr       // by sharing key
	next      map[netipx.IPRange]netip.Addr // no address below it is free
}

// Assign returns the assignments of the Services that the pools are responsible for, by NAMESPACE/NAME.
func Assign(cluster lbconfig.Cluster) map[string]Assignment {
	al := &allocator{
		nodes:     cluster.NodeAddresses(),
		holders:   map[netip.Addr][]*lbconfig.Service{},
		requested: map[netip.Addr]bool{},
		external:  map[netip.Addr]bool{},
		shared:    map[string][]netip.Addr{},
		next:      map[netipx.IPRange]netip.Addr{},
	}

	claims := al.collect(cluster)
	for _, step := range []func(*claim){al.keep, al.grantRequests, al.fillFamilies, (*claim).finishMove} {
		for _, c := range claims {
			step(c)
		}
	}

	sharers := map[netip.Addr][]*lbconfig.Service{}
	for _, c := range claims {
		for _, a := range c.Addrs {
			sharers[a] = append(sharers[a], c.Service)
		}
	}

	out := map[string]Assignment{}
	for _, c := range claims {
		c.warn(sharers)
		c.recordLabels()
		out[c.Key()] = c.Assignment
	}
	return out
}

// warn names what is wrong with the addresses that a Service keeps.
func (c *claim) warn(sharers map[netip.Addr][]*lbconfig.Service) {
	for _, a := range c.Addrs {
		if c.isLeaving(a) {
			c.fail("WaitingToMove", "the Service keeps %s until a pool that selects it has a free address, although %s; add or extend a pool", a, c.leaves)
		} else if !c.inPool(a) {
			c.fail("OutsidePool", "the Service keeps %s, which lies in no pool that selects it; extend a pool, or request another address", a)
		}
	}

	if theirs, ours := ignoredAnnotation(c.Service); theirs != "" {
		c.fail("IgnoredAnnotation", "Weir does not obey %s, although it keeps an address that MetalLB gave; give the same value to %s", theirs, ours)
	}

	for _, a := range c.Addrs {
		for _, other := range sharers[a] {
			if c.Reason != "" || other == c.Service {
				continue
			}
			if obstacle := sharingObstacle(c.Service, other); obstacle != "" {
				c.fail("SharingConflict", "the Service keeps %s together with %s, but %s; make them agree, or request another address", a, other.Key(), obstacle)
			}
		}
	}
}

func (al *allocator) collect(cluster lbconfig.Cluster) (claims []*claim) {
	for i := range cluster.Services {
		s := &cluster.Services[i]
		for _, a := range s.External() {
			al.external[a] = true
		}
		if !isManaged(s) {
			for _, a := range s.Assigned() {
				al.holders[a] = append(al.holders[a], s)
			}
			continue
		}

		requested, err := requestedAddresses(s)
		c := &claim{Service: s, requested: requested, malformed: err != nil}
		if err != nil {
			c.fail("InvalidRequest", "%v", err)
		}

		c.pools = poolsOf(cluster, s)
		c.relabelled = isRelabelled(cluster, s, c.pools)
		if c.relabelled {
			c.leaves = "its new labels choose other pools"
		} else if slices.ContainsFunc(s.Assigned(), func(a netip.Addr) bool { return al.nodes[a] != "" }) {
			c.leaves = "the addresses of nodes are never announced"
		}

		for _, a := range requested {
			al.requested[a] = al.requested[a] || c.mayGet(a)
		}
		claims = append(claims, c)
	}
	return claims
}

func (al *allocator) give(c *claim, a netip.Addr) {
	c.Addrs = append(c.Addrs, a)
	al.holders[a] = append(al.holders[a], c.Service)
	if key := annotation(c.Service, "sharing-key"); key != "" && !slices.Contains(al.shared[key], a) {
		al.shared[key] = append(al.shared[key], a)
	}
}

// conflict says who keeps a Service from an address; empty: nobody does.
func (al *allocator) conflict(c *claim, a netip.Addr) string {
	if node := al.nodes[a]; node != "" {
		return "it belongs to the node " + node
	}

	has := slices.Contains(c.Assigned(), a)
	for _, other := range al.holders[a] {
		if obstacle := sharingObstacle(c.Service, other); obstacle != "" && (!has || !mayStayTogether(c.Service, other)) {
			return "the Service " + other.Key() + " has it, and " + obstacle
		}
	}
	return ""
}

// keep takes over the status. An address of a pool goes only if a node or an older Service has
// it too, or if the Service has lost its family.
func (al *allocator) keep(c *claim) {
	for _, a := range c.Assigned() {
		if !c.inPool(a) {
			al.give(c, a)
			continue
		}

		switch conflict := al.conflict(c, a); {
		case !slices.Contains(c.Spec.IPFamilies, lbconfig.FamilyOf(a)) && !slices.Contains(c.requested, a):
			c.Moved = "it no longer has that family"
		case conflict != "":
			c.Moved = fmt.Sprintf("%s is in use: %s", a, conflict)
		default:
			al.give(c, a)
		}
	}
}

func (al *allocator) grantRequests(c *claim) {
	if len(c.requested) == 0 {
		return
	}

	for _, a := range c.requested {
		switch conflict := al.conflict(c, a); {
		case slices.Contains(c.Addrs, a):
		case !slices.Contains(c.Spec.IPFamilies, lbconfig.FamilyOf(a)):
			c.fail("InvalidRequest", "the Service lacks the family of the requested %s; set ipFamilyPolicy to PreferDualStack", a)
		case !c.mayGet(a) && slices.ContainsFunc(c.pools, func(p *lbconfig.Pool) bool { return slices.Contains(p.Reserved, a) }):
			c.fail("Reserved", "the requested %s is the first or last address of its block; "+
				`request another, or set the pool's allowFirstLastIPs to "Yes"`, a)
		case !c.mayGet(a):
			c.fail("NoPool", "the requested %s lies in no enabled pool that selects the Service; request another, or extend a pool", a)
		case conflict != "":
			c.fail("InUse", "the requested %s is in use: %s; request another", a, conflict)
		default:
			al.give(c, a)
		}
	}

	// A wrong request does not cost the former address, unless another Service waits for it, as in a swap.
	c.release("it requests other addresses", func(a netip.Addr) bool {
		return !slices.Contains(c.requested, a) && (c.Reason == "" || al.requested[a])
	})
}

func (al *allocator) fillFamilies(c *claim) {
	if len(c.requested) > 0 || c.malformed {
		return
	}

	var missing corev1.IPFamily
	for _, family := range c.Spec.IPFamilies {
		if c.isSettled(family) {
			continue
		}
		if a, ok := al.choose(c, family); ok {
			al.give(c, a)
		} else if !slices.ContainsFunc(c.Addrs, func(a netip.Addr) bool { return lbconfig.FamilyOf(a) == family }) {
			missing = family
		}
	}

	if missing != "" && (len(c.Addrs) == 0 || c.Spec.IPFamilyPolicy != corev1.IPFamilyPolicyPreferDualStack) {
		c.fail("NoFreeAddress", "no enabled pool that selects the Service has a free %s address; "+
			"add or extend a CiliumLoadBalancerIPPool", missing)
	}
}

// finishMove releases the addresses that have got a successor. One of a family that the Service
// lacks needs none, and goes with the others.
func (c *claim) finishMove() {
	c.release(c.leaves, func(a netip.Addr) bool {
		if !c.isLeaving(a) || len(c.requested) > 0 {
			return false
		}
		if family := lbconfig.FamilyOf(a); slices.Contains(c.Spec.IPFamilies, family) {
			return c.isSettled(family)
		}
		return slices.ContainsFunc(c.Spec.IPFamilies, c.isSettled)
	})
}

// choose prefers an address of the Service's sharing key to the lowest free one.
func (al *allocator) choose(c *claim, family corev1.IPFamily) (netip.Addr, bool) {
	for _, a := range al.shared[annotation(c.Service, "sharing-key")] {
		if lbconfig.FamilyOf(a) == family && c.mayGet(a) && al.conflict(c, a) == "" {
			return a, true
		}
	}

	for _, pool := range c.pools {
		for _, r := range pool.Ranges {
			if pool.Disabled || lbconfig.FamilyOf(r.From()) != family {
				continue
			}
			if a := al.lowestFree(r); r.Contains(a) {
				return a, true
			}
		}
	}
	return netip.Addr{}, false
}

// lowestFree returns an address beyond the range if that is full.
func (al *allocator) lowestFree(r netipx.IPRange) netip.Addr {
	a, begun := al.next[r]
	if !begun {
		a = r.From()
	}
	for r.Contains(a) && (al.holders[a] != nil || al.nodes[a] != "" || al.requested[a] || al.external[a]) {
		a = a.Next()
	}
	al.next[r] = a
	return a
}
