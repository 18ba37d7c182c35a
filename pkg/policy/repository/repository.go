package repository

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// updater is endpointmanager. wait returns when every affected endpoint enforces the
// revision.
type updater interface {
	PolicyChanged(affected func(labels.LabelArray) bool, revision uint64) (wait func(context.Context))
}

// Config of a Repository.
type Config struct {
	Logger   *slog.Logger // may be nil
	StateDir string       // of rules.json; empty: rule numbers do not survive a restart
	Mode     types.Mode
	// Greatest returns the greatest rule number in the kernel. It is called if rules.json
	// is missing or damaged. Nil: the kernel has none.
	Greatest func() types.RuleID
	// BusySets returns the L7 sets in the kernel. It is called if l7sets.json is missing or
	// damaged; these numbers are then not given again. Nil: the kernel has none.
	BusySets func() map[types.L7SetID]bool
	// UnknownPods says that addresses can have the identity unknown-pod.
	UnknownPods bool
	Cluster     string // see policy.Subject
	// Forwarded says that other nodes forward outside clients to this one.
	Forwarded bool
	// UnknownPeerPods says that the cluster can join a mesh.
	UnknownPeerPods bool
}

// Repository is safe for concurrent use.
type Repository struct {
	log         *slog.Logger
	mode        types.Mode
	unknownPods bool
	cluster     string
	forwarded   bool
	peerPods    bool
	rules       *ruleTable
	sets        *setTable
	progress    Progress
	nodeFailure func() error // see ObserveNode

	// changing is held from the start of a change until all observers know of it, so that
	// they hear of revisions in order. The order matters because an endpoint that a
	// change does not concern takes over the revision at once, and with it all earlier
	// ones.
	changing  sync.Mutex
	names     policy.Names          // of the policies; guarded by changing, like the rest of this block
	apart     map[netip.Prefix]bool // addresses of pods among the announced prefixes
	apartPods apartPods
	told      map[netip.Prefix]bool
	observer  SharingObserver
	shareFrom int                           // see policy.Names.Leaders
	leaders   map[netip.Prefix]netip.Prefix // of names
	placing   []*placement                  // of the holds whose prefixes are not in the kernel yet
	updater   updater
	node      func(affected func(labels.LabelArray) bool)
	objects   []func(old, now []*types.Policy, revision uint64)
	unsettled []*announcement
	moves     map[netip.Addr]Move

	lists       atomic.Pointer[policy.Lists] // of names
	beforeNames atomic.Pointer[func([]types.NameMatch)]

	current atomic.Pointer[state]
	mu      sync.Mutex // one replacement of current at a time
	needs   needs      // guarded by mu
}

// state is the content of the repository at one moment. Immutable.
type state struct {
	revision uint64
	policies uint64          // counts the changes of list, peers and standIns
	list     []*types.Policy // sorted by their resource, then key
	keys     []string        // the key of each policy in list: the resource with which it was replaced
	index    *policy.Index
	peers    policy.PeerRanges
	standIns *standin.Set
}

// New reads the rule numbers of earlier processes; a damaged file is set aside. The
// index knows the reserved identities from the start.
func New(cfg Config) (*Repository, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	rules, damage := openRules(cfg.StateDir, cfg.Greatest)
	if damage != nil {
		cfg.Logger.Warn("The names of former rule numbers are lost; new numbers begin above them", "error", damage, "from", rules.next)
	}
	sets, damage := openSets(cfg.StateDir, cfg.BusySets)
	if damage != nil {
		cfg.Logger.Warn("The former L7 sets are lost; their requests may be refused until the endpoints are built again", "error", damage)
	}
	r := &Repository{log: cfg.Logger, mode: cfg.Mode, unknownPods: cfg.UnknownPods, cluster: cfg.Cluster, forwarded: cfg.Forwarded, peerPods: cfg.UnknownPeerPods, rules: rules, sets: sets, needs: needs{}}
	r.lists.Store(&policy.Lists{})
	r.current.Store(&state{revision: 1, index: policy.NewIndex(identity.ReservedIdentities())})
	return r, nil
}

// Observe sets the observer of changes. Call it before the first change.
func (r *Repository) Observe(u updater) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.updater = u
}

// ObserveNode sets the observer that enforces host policy. changed hears of a change before the
// endpoints do, and may call Resolve. While failure returns an error, the prefixes of former
// policies stay. Call it before the first change.
func (r *Repository) ObserveNode(changed func(affected func(labels.LabelArray) bool), failure func() error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.node, r.nodeFailure = changed, failure
}

// ObserveObjects adds a function that gets the former and the new policies of each changed
// object. It must not block, nor call r.
func (r *Repository) ObserveObjects(f func(old, now []*types.Policy, revision uint64)) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.objects = append(r.objects, f)
}

// SharingObserver gets the changes of the prefixes, and the result of policy.Names.Leaders. It reports whether a leader has changed.
type SharingObserver func(put map[netip.Prefix]bool, gone []netip.Prefix, leaders map[netip.Prefix]netip.Prefix) (haveMoved bool)

// ObserveSharing sets an observer that gets all prefixes in policies at once, and later only the changes; true means that a
// block that matches pods uses the prefix. Prefixes share identities once there are so many; 0: never.
func (r *Repository) ObserveSharing(from int, f SharingObserver) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.observer, r.told, r.apart = f, nil, nil
	r.shareFrom, r.leaders = from, r.names.Leaders(from)
	r.tellPrefixes(slices.Collect(maps.Keys(r.names.Prefixes())), true, false)
}

// BeforeNames sets a function that gets the DNS names among the peers of a policy before
// that policy is in force. The function may change the repository.
func (r *Repository) BeforeNames(f func([]types.NameMatch)) { r.beforeNames.Store(&f) }

// Revision is the number of the current state, from 1.
func (r *Repository) Revision() uint64 { return r.current.Load().revision }

// Policies returns the policies in force, sorted by resource, and the revision.
func (r *Repository) Policies() (revision uint64, policies []*types.Policy) {
	s := r.current.Load()
	return s.revision, s.list
}

// Index returns the present identities and pods.
func (r *Repository) Index() *policy.Index { return r.current.Load().index }

// ReplaceByResource replaces the policies of one object. It returns once all affected
// endpoints know of the change; it does not wait until the change is in the kernel.
func (r *Repository) ReplaceByResource(resource string, ps []*types.Policy) (revision uint64, err error) {
	return r.ReplaceAll(map[string][]*types.Policy{resource: ps})
}

// ReplaceAll is ReplaceByResource for several objects, which change in one revision.
func (r *Repository) ReplaceAll(changes map[string][]*types.Policy) (revision uint64, err error) {
	if _, isUnnamed := changes[""]; isUnnamed {
		return 0, fmt.Errorf("replace policies: the resource has no name")
	}
	resources := slices.Sorted(maps.Keys(changes))
	var added []*types.Policy
	for _, resource := range resources {
		added = append(added, changes[resource]...)
	}
	if f, names := r.beforeNames.Load(), types.NameSelectors(added); f != nil && names != nil {
		(*f)(names)
	}

	r.changing.Lock()
	defer r.changing.Unlock()
	former, revision := r.replace(changes)

	var gone []*types.Policy
	for _, resource := range resources {
		old, now := former[resource], changes[resource]
		if len(old)+len(now) == 0 {
			continue
		}
		gone = append(gone, old...)
		for _, f := range r.objects {
			f(old, now, revision)
		}
		r.log.Debug("Policies replaced", "resource", resource, "policies", len(now), "revision", revision)
	}

	concerned := slices.Concat(gone, added)
	if len(concerned) == 0 {
		return revision, nil
	}
	r.countPrefixes(gone, added)
	r.tell(func(a labels.LabelArray) bool {
		return slices.ContainsFunc(concerned, func(p *types.Policy) bool { return p.Subject.Matches(a) })
	}, revision)
	return revision, nil
}

// DeleteByResource removes the policies of one object.
func (r *Repository) DeleteByResource(resource string) (revision uint64, err error) {
	return r.ReplaceByResource(resource, nil)
}

// keyed is a policy with the resource with which it was replaced.
type keyed struct {
	*types.Policy
	key string
}

func (a keyed) compare(b keyed) int {
	return cmp.Or(a.Resource.Compare(b.Resource), cmp.Compare(a.key, b.key))
}

// replace makes the next state, unless nothing changes. It returns the former policies of the changed objects.
func (r *Repository) replace(changes map[string][]*types.Policy) (former map[string][]*types.Policy, revision uint64) {
	var added []keyed
	var concerned []*types.Policy
	for key, ps := range changes {
		for _, p := range ps {
			added = append(added, keyed{p, key})
		}
		concerned = append(concerned, ps...)
	}
	slices.SortStableFunc(added, keyed.compare) // the policies of one object keep their order

	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.current.Load()
	n := *before
	size := len(before.list) + len(added)
	n.list, n.keys = make([]*types.Policy, 0, size), make([]string, 0, size)
	put := func(p keyed) { n.list, n.keys = append(n.list, p.Policy), append(n.keys, p.key) }

	former = map[string][]*types.Policy{}
	for i, p := range before.list {
		kept := keyed{p, before.keys[i]}
		if _, isReplaced := changes[kept.key]; isReplaced {
			former[kept.key] = append(former[kept.key], p)
			concerned = append(concerned, p)
			continue
		}
		for ; len(added) > 0 && added[0].compare(kept) < 0; added = added[1:] {
			put(added[0])
		}
		put(kept)
	}
	for _, p := range added {
		put(p)
	}
	if len(concerned) == 0 {
		return nil, n.revision
	}

	n.revision++
	n.policies++
	r.needs.keep(concerned, n.policies-1, n.policies)
	r.current.Store(&n)
	return former, n.revision
}

// announcement is a change of identities that may not be in the policy maps of all
// endpoints yet.
type announcement struct {
	added map[identity.NumericIdentity]bool
	wait  func(context.Context)
}

// UpdateIdentities adds and removes identities, and returns when the policy maps of all
// endpoints have the change. If ctx ends first, it returns an error, and the next call
// for one of these numbers also waits for the rest of this change.
func (r *Repository) UpdateIdentities(ctx context.Context, added, removed identity.IdentityMap) error {
	awaited := r.announce(added, removed)
	for _, a := range awaited {
		a.wait(ctx)
	}
	if err := ctx.Err(); err != nil && len(awaited) > 0 {
		return fmt.Errorf("waiting until the policy maps of all endpoints have %d new and %d removed identities: %w", len(added), len(removed), err)
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	r.unsettled = slices.DeleteFunc(r.unsettled, func(a *announcement) bool { return slices.Contains(awaited, a) })
	return nil
}

// announce makes the change. It returns the announcements for which the caller must wait:
// this one, and unfinished earlier ones with the same numbers.
func (r *Repository) announce(added, removed identity.IdentityMap) (awaited []*announcement) {
	r.changing.Lock()
	defer r.changing.Unlock()
	for _, a := range r.unsettled {
		maps.DeleteFunc(a.added, func(id identity.NumericIdentity, _ bool) bool { _, gone := removed[id]; return gone })
	}
	r.unsettled = slices.DeleteFunc(r.unsettled, func(a *announcement) bool { return len(a.added) == 0 })
	for _, a := range r.unsettled {
		for id := range added {
			if a.added[id] {
				awaited = append(awaited, a)
				break
			}
		}
	}
	if wait := r.change(policy.Events{Added: added, Removed: removed}); wait != nil {
		mine := &announcement{added: make(map[identity.NumericIdentity]bool, len(added)), wait: wait}
		for id := range added {
			mine.added[id] = true
		}
		r.unsettled, awaited = append(r.unsettled, mine), append(awaited, mine)
	}
	return awaited
}

// UpdatePods sets and removes the pods of addresses, with their named ports. It does not
// wait for the endpoints.
func (r *Repository) UpdatePods(put map[netip.Addr]policy.Pod, gone []netip.Addr) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.change(policy.Events{Pods: r.moving(put), GonePods: gone})
}

// SetHostLabels replaces the labels of the identity host. It does not wait for the endpoints.
func (r *Repository) SetHostLabels(a labels.LabelArray) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.change(policy.Events{Added: identity.IdentityMap{identity.ReservedHost: a}})
}

// Move is the change of a pod from one identity to another that the same rules select.
type Move struct{ From, To identity.NumericIdentity }

// SetMoves replaces the moves that are under way, by the pods' addresses. Rules with named
// ports have entries for both identities of such a pod. It does not wait for the endpoints.
func (r *Repository) SetMoves(moves map[netip.Addr]Move) {
	r.changing.Lock()
	defer r.changing.Unlock()
	pods := map[netip.Addr]policy.Pod{}
	for _, list := range []map[netip.Addr]Move{r.moves, moves} {
		for a := range list {
			if p, ok := r.Index().Pod(a); ok {
				p.Also = 0
				pods[a] = p
			}
		}
	}
	r.moves = moves
	r.change(policy.Events{Pods: r.moving(pods)})
}

// moving returns the pods with the second identities of their moves.
func (r *Repository) moving(pods map[netip.Addr]policy.Pod) map[netip.Addr]policy.Pod {
	if len(r.moves) == 0 {
		return pods
	}
	out := make(map[netip.Addr]policy.Pod, len(pods))
	for a, p := range pods {
		switch m := r.moves[a]; p.Identity {
		case m.From:
			p.Also = m.To
		case m.To:
			p.Also = m.From
		}
		out[a] = p
	}
	return out
}

// change changes the index and tells the observers. wait is nil if no map state can have
// changed.
func (r *Repository) change(e policy.Events) (wait func(context.Context)) {
	affected, prefixes, revision := r.apply(e)
	if prefixes {
		r.keepApart()
		r.tellPrefixes(nil, true, false)
	}
	if affected == nil {
		return nil
	}
	return r.tell(affected, revision)
}

// apply changes the index. If a map state may have changed, the revision grows, and
// affected says for which labels; otherwise affected is nil. Both happen under the lock
// that register uses. So a subject that registers later already sees the change, and one
// that registered earlier is found. prefixes says that the set of needed prefixes may
// have changed.
func (r *Repository) apply(e policy.Events) (affected func(labels.LabelArray) bool, prefixes bool, revision uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := *r.current.Load()
	e.Unselect = r.needs.forget(n.index, e.Removed)
	var changes policy.Changes
	n.index, changes = n.index.Apply(e)
	if !changes.Empty() {
		n.revision++
		affected = r.needs.affected(changes, n.revision)
	}
	r.current.Store(&n)
	return affected, changes.Prefixes, n.revision
}

func (r *Repository) tell(affected func(labels.LabelArray) bool, revision uint64) (wait func(context.Context)) {
	if r.node != nil {
		r.node(affected)
	}
	if r.updater == nil {
		return func(context.Context) {}
	}
	return r.updater.PolicyChanged(affected, revision)
}

// tellPrefixes tells the observer of changes among the touched prefixes. If apart is
// true, it also looks for changes among the pod addresses that need a prefix identity of
// their own. regrouped says that the leaders may have changed.
func (r *Repository) tellPrefixes(touched []netip.Prefix, apart, regrouped bool) (told prefixNews) {
	if r.observer == nil {
		return told
	}
	if apart {
		old := r.apart
		r.apart = r.apartPods.with(r.names.Apart(r.Index()))
		touched = slices.AppendSeq(slices.AppendSeq(touched, maps.Keys(old)), maps.Keys(r.apart))
	}
	first := r.told == nil
	if first {
		r.told = make(map[netip.Prefix]bool, len(touched))
	}
	put, gone := make(map[netip.Prefix]bool, len(touched)), []netip.Prefix(nil)
	for _, p := range touched {
		pods, wanted := r.names.Prefix(p)
		if r.apart[p] {
			pods, wanted = true, true
		}
		before, was := r.told[p]
		switch {
		case wanted && (!was || before != pods):
			put[p], r.told[p] = pods, pods
		case was && !wanted:
			gone = append(gone, p)
			delete(r.told, p)
		}
	}
	haveMoved := false
	if len(put)+len(gone) > 0 || first || regrouped {
		haveMoved = r.observer(put, gone, r.leaders)
	}
	return prefixNews{put, haveMoved}
}
