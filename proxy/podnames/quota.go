package podnames

import "github.com/weirnet/weir/pkg/maps/podnamesmap"

// class is a kind of record. Each has its own room, so the lookups of other pods never displace
// a pod's own.
type class uint8

const (
	classOwn        class = iota // the pod asked, and a selector matches
	classCopy                    // another pod asked
	classRemembered              // it opens nothing, but a later selector or pod may need it
	classes
)

// With the tombstones, the first two classes fill the kernel's map.
var limits = [classes]struct{ node, pod int }{
	classOwn:        {podnamesmap.MaxEntries / 2, 16384},
	classCopy:       {podnamesmap.MaxEntries / 4, 4096},
	classRemembered: {32768, 4096},
}

const (
	maxTombstones    = podnamesmap.MaxEntries / 4
	maxPodTombstones = 256
)

func classOf(c *client, r *record) class {
	switch {
	case c.deleted || len(r.selectors) == 0:
		return classRemembered
	case r.Copy:
		return classCopy
	}
	return classOwn
}

// weight is 1, and more for a long CNAME chain.
func (r *record) weight() int {
	size := 0
	for _, name := range r.Names {
		size += 64 + len(name)
	}
	return 1 + size/512
}

// quota sums the weights of records.
type quota struct {
	node       [classes]int
	namespaces map[string][classes]int
}

// hasRoom lets a namespace grow while it has less than is free.
func (q *quota) hasRoom(c *client, k class) bool {
	return c.used[k] < limits[k].pod && q.namespaces[c.Namespace][k] < limits[k].node-q.node[k]
}

func (q *quota) charge(c *client, k class, weight int) {
	used := q.namespaces[c.Namespace]
	used[k] += weight
	c.used[k] += weight
	q.node[k] += weight
	q.namespaces[c.Namespace] = used
	if used == [classes]int{} {
		delete(q.namespaces, c.Namespace)
	}
}

// setNamespace moves the charges of a pod that asked before the agent announced it.
func (q *quota) setNamespace(c *client, namespace string) {
	used := c.used
	for k, weight := range used {
		q.charge(c, class(k), -weight)
	}
	c.Namespace = namespace
	for k, weight := range used {
		q.charge(c, class(k), weight)
	}
}
