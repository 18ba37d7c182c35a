package gc

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// Periods, as multiples of Config.After.
const (
	identityPeriod = 3
	numberPeriod   = 6 // before the claim of a number is marked, and again before it goes
)

const mostWrites = 2500 // of one pass

// Config of a Collector. All fields are required.
type Config struct {
	Client  *k8s.Client
	Caches  k8s.Caches
	After   time.Duration           // how long a Node or a Pod must have been gone
	Now     func() time.Time        // monotonic
	Deleted func(kind, name string) // is told of each deletion
}

// Collector is the controller.
type Collector struct {
	Config
	peers peerWatch
	since map[key]time.Time // from when on something was found unneeded
}

// key names an object by its UID, or with a part one version or entry of it.
type key struct{ uid, part string }

// New returns a collector. If it needs a further cache, that runs in the group until ctx ends.
func New(ctx context.Context, group *sync.WaitGroup, config Config) *Collector {
	return &Collector{Config: config, peers: newPeerWatch(ctx, group, config.Client)}
}

// cache is any k8s.Cache.
type cache interface {
	Listed() bool
	Err() error
	Unwatched() error
	CatchUp(context.Context) error
}

// pass is one look at the cluster.
type pass struct {
	*Collector
	own    k8s.Own
	before map[key]time.Time
	begun  time.Time
	writes int
	errs   []error
	unread error // of a list that has failed during the pass

	deletedSlices set // by UID
}

// write is a request that is due.
type write func(context.Context)

// step collects one sort of things.
type step struct {
	find     func() []write
	evidence []cache // the caches that say whether these things are needed
}

// Sync makes one pass.
func (c *Collector) Sync(ctx context.Context) error {
	p := &pass{Collector: c, own: c.Client.Own(), before: c.since, deletedSlices: set{}}
	c.since = map[key]time.Time{}

	caches := c.Caches
	if err := p.await(ctx, caches.Claims, caches.Identities, caches.Agents, caches.Slices, caches.Nodes); err != nil {
		return err
	}

	// No step deletes what an earlier one reads, so a period does not depend on the speed of a watch.
	steps := []step{
		{p.numberClaims, []cache{caches.Identities, caches.Slices}},
		{p.prefixClaims, []cache{caches.Agents}},
		{p.identities, []cache{caches.Slices}},
		{p.agents, []cache{caches.Nodes}},
		{p.slicesOfNodes, []cache{caches.Nodes}},
	}
	if len(objects(p, caches.Slices)) > 0 {
		if err := p.await(ctx, caches.Pods()); err != nil {
			return err
		}
		steps = append(steps, step{p.entries, []cache{caches.Pods()}})
	}

	p.begun = c.Now()
	for _, s := range steps {
		err := p.take(ctx, s)
		if err == nil {
			continue
		}

		// A pass that has only run out of time says nothing against the periods.
		c.since = nil
		if ctx.Err() != nil {
			c.since = p.before
		}
		return errors.Join(append(p.errs, err)...)
	}
	errCopies := p.collectCopies(ctx)
	return errors.Join(append(p.errs, errCopies)...)
}

// await waits for the first lists, and fails if a last list has failed.
func (p *pass) await(ctx context.Context, caches ...cache) error {
	var errs []error
	for _, c := range caches {
		err := c.Err()
		if !c.Listed() {
			err = c.CatchUp(ctx)
		}
		errs = append(errs, err)
		p.errs = append(p.errs, c.Unwatched())
	}
	return errors.Join(errs...)
}

// take makes the writes of a step that are still due after its evidence has caught up. An object that is due is
// older than that evidence, because an earlier pass has seen it. It fails if the evidence cannot be read.
func (p *pass) take(ctx context.Context, s step) error {
	if len(s.find()) == 0 || p.writes == mostWrites {
		return p.unread
	}
	for _, c := range s.evidence {
		if err := c.CatchUp(ctx); err != nil {
			return err
		}
	}

	writes := s.find()
	if p.unread != nil {
		return p.unread
	}

	for _, w := range writes[:min(len(writes), mostWrites-p.writes)] {
		p.writes++
		w(ctx)
	}
	return nil
}

// objects returns those of a cache. If its last list has failed, the pass may write no more.
func objects[T any](p *pass, c *k8s.Cache[T]) []*T {
	all, err := c.Shared()
	p.unread = cmp.Or(p.unread, err)
	return all
}

type set map[string]bool

// lacks is false for an empty set, which may come from a server that has lost its objects.
func (s set) lacks(key string) bool { return len(s) > 0 && !s[key] }

// due notes whether something is unneeded, and reports whether it has been so for its period.
func (p *pass) due(k key, unneeded bool, period time.Duration) bool {
	if !unneeded {
		delete(p.before, k)
		delete(p.since, k)
		return false
	}
	since, known := p.before[k]
	if !known {
		since = p.Now()
	}
	p.since[k] = since
	return p.begun.Sub(since) >= period*p.After
}

func (p *pass) deleted(kind, name string, err error) {
	if err == nil {
		p.Deleted(kind, name)
	}
	p.errs = append(p.errs, k8s.IgnoreRace(err))
}

func (p *pass) identities() (writes []write) {
	type meaning struct {
		number uint32 // a forged identity may have the number of another
		set    string
	}
	used := map[meaning]bool{}
	for _, s := range objects(p, p.Caches.Slices) {
		for _, e := range s.Spec.Endpoints {
			used[meaning{e.Identity, e.Set}] = true
		}
	}

	for _, id := range objects(p, p.Caches.Identities) {
		hash, isNamedBySet := strings.CutPrefix(id.Name, "i-")
		isUsed := isNamedBySet && used[meaning{id.Spec.Number, hash}]
		if p.due(key{uid: string(id.UID)}, len(used) > 0 && !isUsed, identityPeriod) {
			writes = append(writes, func(ctx context.Context) { p.deleted("WeirIdentity", id.Name, p.own.Identities.Delete(ctx, *id)) })
		}
	}
	return writes
}

func (p *pass) nodeNames() set {
	names := set{}
	for _, n := range objects(p, p.Caches.Nodes) {
		names[n.Name] = true
	}
	return names
}

func (p *pass) agents() (writes []write) {
	nodes := p.nodeNames()
	for _, n := range objects(p, p.Caches.Agents) {
		if p.due(key{uid: string(n.UID)}, nodes.lacks(n.Name), 1) {
			writes = append(writes, func(ctx context.Context) { p.deleted("WeirNode", n.Name, p.own.Nodes.Delete(ctx, *n)) })
		}
	}
	return writes
}

func (p *pass) slicesOfNodes() (writes []write) {
	nodes := p.nodeNames()
	for _, s := range objects(p, p.Caches.Slices) {
		if peerOf(s) == "" && !s.Spec.OfOperator() && p.due(key{uid: string(s.UID)}, nodes.lacks(s.Spec.Node), 1) {
			writes = append(writes, p.deleteSlice(s))
		}
	}
	return writes
}

func (p *pass) deleteSlice(s *v1alpha1.WeirEndpointSlice) write {
	return func(ctx context.Context) {
		p.deletedSlices[string(s.UID)] = true
		p.deleted("WeirEndpointSlice", s.Name, p.own.Slices.Delete(ctx, *s))
	}
}

func (p *pass) entries() (writes []write) {
	all := objects(p, p.Caches.Pods())
	pods := make(set, len(all))
	for _, pod := range all {
		pods[pod.UID] = true
	}

	for _, s := range objects(p, p.Caches.Slices) {
		if peerOf(s) != "" || p.deletedSlices[string(s.UID)] {
			continue
		}
		var gone []v1alpha1.Endpoint
		for _, e := range s.Spec.Endpoints {
			if e.UID != "" && p.due(key{string(s.UID), e.UID}, pods.lacks(e.UID), 1) {
				gone = append(gone, e)
			}
		}
		if len(gone) > 0 {
			writes = append(writes, p.deleteEntries(*s, gone))
		}
	}
	return writes
}

func (p *pass) deleteEntries(s v1alpha1.WeirEndpointSlice, gone []v1alpha1.Endpoint) write {
	return func(ctx context.Context) {
		s.Spec.Endpoints = slices.DeleteFunc(slices.Clone(s.Spec.Endpoints), func(e v1alpha1.Endpoint) bool {
			return slices.ContainsFunc(gone, func(g v1alpha1.Endpoint) bool { return g.UID == e.UID })
		})
		_, err := p.own.Slices.Update(ctx, s)
		for _, e := range gone {
			p.deleted("endpoint", e.Pod, err)
		}
	}
}

func (p *pass) numberClaims() []write {
	identities := objects(p, p.Caches.Identities)
	numbers := map[uint32]bool{}
	for _, id := range identities {
		numbers[id.Spec.Number] = true
	}
	for _, s := range objects(p, p.Caches.Slices) {
		for _, e := range s.Spec.Endpoints {
			numbers[e.Identity] = true
		}
	}
	used := set{}
	for number := range numbers {
		used[v1alpha1.NumberClaim(number)] = true
	}

	return p.claims(false, numberPeriod, func(c *v1alpha1.WeirClaim) bool { return len(identities) > 0 && !used[c.Name] })
}

func (p *pass) prefixClaims() []write {
	agents := objects(p, p.Caches.Agents)
	prefixes, waiting := set{}, set{}
	for _, n := range agents {
		waiting[n.Name] = n.Spec.Pool != "" && len(n.Status.PodCIDRs) == 0
		for _, prefix := range v1alpha1.Prefixes(n.Status.PodCIDRs) {
			prefixes[v1alpha1.PrefixClaim(prefix)] = true
		}
	}

	return p.claims(true, 1, func(c *v1alpha1.WeirClaim) bool {
		return len(agents) > 0 && !prefixes[c.Name] && !waiting[c.Spec.Holder]
	})
}

// claims returns the writes for the claims of prefixes, or for all others.
func (p *pass) claims(ofPrefixes bool, period time.Duration, isUnneeded func(*v1alpha1.WeirClaim) bool) (writes []write) {
	for _, c := range objects(p, p.Caches.Claims) {
		if _, isPrefix := c.Prefix(); isPrefix != ofPrefixes {
			continue
		}

		unneeded := isUnneeded(c)
		switch due := p.due(key{string(c.UID), c.ResourceVersion}, unneeded, period); {
		case due && c.Expiring:
			writes = append(writes, func(ctx context.Context) { p.deleted("WeirClaim", c.Name, p.own.Claims.Delete(ctx, *c)) })
		case due || (c.Expiring && !unneeded):
			writes = append(writes, func(ctx context.Context) {
				marked := *c
				marked.Expiring = due
				_, err := p.own.Claims.Update(ctx, marked)
				p.errs = append(p.errs, k8s.IgnoreRace(err))
			})
		}
	}
	return writes
}
