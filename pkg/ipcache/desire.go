package ipcache

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/wait"
)

// tombsMax bounds how many removed owners are remembered.
const tombsMax = 4096

// tomb is an owner that was removed from a prefix. When an address moves to another
// owner, events of the former owner may come late. So an owner that was removed and then
// upserted again loses against one that was never removed.
type tomb struct {
	prefix   netip.Prefix
	resource string
}

type tombs struct {
	set   map[tomb]struct{}
	queue []tomb // oldest first
}

func (t *tombs) add(x tomb) {
	if _, ok := t.set[x]; ok {
		return
	}
	if t.set == nil {
		t.set = map[tomb]struct{}{}
	}
	if len(t.queue) == tombsMax {
		delete(t.set, t.queue[0])
		t.queue = t.queue[1:]
	}
	t.set[x] = struct{}{}
	t.queue = append(t.queue, x)
}

func (t *tombs) has(p netip.Prefix, resource string) bool {
	_, ok := t.set[tomb{p, resource}]
	return ok
}

// strongest returns the winner among the owners of a prefix, or nil. c.mu is held.
func (c *IPCache) strongest(p netip.Prefix, all []*owner) (best *owner) {
	for _, o := range all {
		if !o.metadata.empty() && (best == nil || c.stronger(p, o, best)) {
			best = o
		}
	}
	return best
}

// electOwner stores the owners of a prefix, and finds the winner among them. c.mu is held.
func (c *IPCache) electOwner(p netip.Prefix, all []*owner) {
	best := c.strongest(p, all)
	if c.losers[p] = slices.DeleteFunc(all, func(o *owner) bool { return o == best }); len(c.losers[p]) == 0 {
		delete(c.losers, p)
	}
	if old, _ := c.owners.get(p); old == best {
		return
	}
	if best != nil {
		c.owners.put(p, best)
	} else {
		c.owners.remove(p)
	}
	c.mark(p)
	if !p.IsSingleIP() {
		c.prefixes.under(p, func(q netip.Prefix, _ bool) { c.mark(q) })
	}
}

func (c *IPCache) stronger(p netip.Prefix, a, b *owner) bool {
	if a.source != b.source {
		return a.source > b.source
	}
	if x, y := c.removed.has(p, a.resource), c.removed.has(p, b.resource); x != y {
		return y
	}
	return a.sequence > b.sequence
}

// prefixChanged marks all prefixes that depend on a prefix of P. Before and after say
// whether blocks that match pods use it. c.mu is held.
func (c *IPCache) prefixChanged(p netip.Prefix, before, after bool) {
	c.mark(p)
	if before == after {
		return
	}
	if after {
		c.pods.put(p, struct{}{})
	} else {
		c.pods.remove(p)
	}
	markP := func(q netip.Prefix, _ bool) { c.mark(q) }
	c.owners.under(p, func(q netip.Prefix, _ *owner) {
		c.mark(q)
		if !q.IsSingleIP() {
			c.prefixes.under(q, markP)
		}
	})
	if _, _, ok := c.owners.longest(p); ok {
		c.prefixes.under(p, markP)
	}
}

// mark asks the worker to look at a prefix. c.mu is held.
func (c *IPCache) mark(p netip.Prefix) {
	c.dirty[p] = struct{}{}
	c.changes++
	c.kick()
}

func (c *IPCache) kick() {
	wait.Signal(c.wake)
}

// want is the wanted result for a prefix. A label set is nil if no number is needed.
type want struct {
	exists   bool
	own      bool                     // inside the cluster: it has an owner
	number   identity.NumericIdentity // an existing number; 0: the number of labels is needed
	labels   labels.LabelArray
	prefix   labels.LabelArray        // labels of the prefix identity, for an address inside the cluster
	where    identity.NumericIdentity // a reserved prefix identity, instead of prefix
	pod      labels.LabelArray        // labels whose number must be ready for pods inside this prefix
	source   Source
	resource string
}

// desire computes the wanted result for a prefix from metadata and policy prefixes. c.mu
// is held.
func (c *IPCache) desire(p netip.Prefix) want {
	pods, inP := c.prefixes.get(p)
	q, o, owned := c.owners.longest(p)
	w := want{exists: inP || owned && q == p, own: owned, source: SourceGenerated}
	if !w.exists {
		return want{}
	}
	if pods && c.meetsPods(p) {
		w.pod = labels.NewLabelArray(labels.CIDRLabel(p))
	}
	if !owned {
		w.labels = c.outsideLabels(p)
		return w
	}
	w.number, w.labels, w.source, w.resource = o.metadata.Identity, o.metadata.Labels, o.source, o.resource
	if w.number != 0 {
		w.labels = nil
	}
	switch b, _, inBlock := c.pods.longest(p); {
	case o.metadata.Forwarded:
		w.where = identity.ForwardedOf(p.Addr())
	case w.labels.HasWorld():
		w.prefix = w.labels
	case inBlock:
		w.prefix = labels.NewLabelArray(labels.CIDRLabel(b))
	}
	return w
}

// renumbers reports whether the wanted entry names the same peer as an older version's entry, by
// a number that the policy maps of that version lack.
func (w want) renumbers(old *realized) bool {
	was := identity.NumericIdentity(old.kernel.Identity)
	return w.where != 0 && was == w.number || was == identity.ReservedKubeAPIServer && w.labels.HasReserved(labels.NameKubeAPIServer)
}

func (c *IPCache) meetsPods(p netip.Prefix) bool {
	for _, q := range c.cfg.PodPrefixes {
		if q.Overlaps(p) {
			return true
		}
	}
	return false
}
