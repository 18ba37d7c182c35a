package policy

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// MapState is the content of a policy map. It is folded: in one plane (an identity, a
// direction and a stage) the longest match has the strongest of all entries that cover
// the packet, and lines that can never decide are left out. It may be shared and must not
// be changed.
type MapState map[types.Key]types.Entry

// MapState makes the entries for the identities in the Index. It fails only for invalid
// rules, which no translation should produce.
func (sp *SelectorPolicy) MapState(x *Index) (MapState, error) {
	if x == nil {
		return nil, errors.New("map state: no index of identities was given")
	}
	b := builder{index: x, numberSet: sp.numberSet}
	size := 4
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		for i := range sp.Direction(dir).Rules {
			r := &sp.Direction(dir).Rules[i]
			if err := r.validate(); err != nil {
				return nil, err
			}
			size += b.estimate(r)
		}
	}
	b.state = make(MapState, min(size, maxPresize))
	sp.eachView(func(d *DirectionPolicy, v view) {
		b.anybody(d, v)
		b.identities(d, v)
	})
	b.fold()
	return b.state, nil
}

// Update returns the MapState for a new Index, based on old, the MapState for an earlier
// one. It makes the planes of the changed identities again and copies the others. So the
// caller must make sure that nothing else has changed: neither the selection of another
// identity, nor a named port that gave it a line. old must not be nil.
func (sp *SelectorPolicy) Update(old MapState, x *Index, changed map[identity.NumericIdentity]bool) MapState {
	b := builder{index: x, numberSet: sp.numberSet, state: maps.Clone(old), only: changed} // a clone hashes no key again
	for k := range old {
		if changed[k.Identity] {
			delete(b.state, k)
		} else {
			b.lens[k.Direction] |= 1 << k.PortBits
		}
	}
	sp.eachView(b.identities)
	b.fold()
	return b.state
}

// eachView calls emit with every part of a map that packets can reach.
func (sp *SelectorPolicy) eachView(emit func(*DirectionPolicy, view)) {
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		d := sp.Direction(dir)
		for _, stage := range d.stages() {
			emit(d, view{dir, stage})
		}
	}
}

// maxPresize bounds the map made ahead: many rules write the same keys.
const maxPresize = 1 << 16

// builder collects entries. Of several entries with the same key, it keeps the strongest.
type builder struct {
	index *Index
	state MapState
	lens  [2]uint32                         // by direction: bit n is set if a key with n port bits exists
	exact []portKey                         // scratch: ports of a rule that no stronger wildcard covers
	only  map[identity.NumericIdentity]bool // the planes to make; nil: all

	numberSet func(types.L7Set) types.L7SetID
}

// makes reports whether the plane of an identity must be made.
func (b *builder) makes(id identity.NumericIdentity) bool { return b.only == nil || b.only[id] }

func (b *builder) estimate(r *ResolvedRule) int {
	ids := 0
	for _, p := range r.singlePeers() {
		m, _ := b.index.Matches(p)
		ids += len(m)
	}
	return max(ids, 1) * max(len(r.ports), 1)
}

func (b *builder) put(k types.Key, e types.Entry) {
	if old, ok := b.state[k]; ok && !e.Beats(old) {
		return
	}
	b.state[k] = e
	b.lens[k.Direction] |= 1 << k.PortBits
}

// view is the part of a map that one lookup of a packet can reach.
type view struct {
	dir   types.Direction
	stage types.Stage
}

// stages returns the stages that a packet can reach, in order.
func (d *DirectionPolicy) stages() []types.Stage {
	out := []types.Stage{types.StageAll}
	for i := range d.Rules {
		if r := &d.Rules[i]; r.Verdict == types.Pass {
			out = append(out, r.entry().Next)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// anybody writes the wildcard plane. It runs first, so that weaker entries of single
// identities are never made.
func (b *builder) anybody(d *DirectionPolicy, v view) {
	b.put(portKey{}.key(0, v), types.Entry{
		Precedence: types.DefaultPrecedence, Rule: d.Default.ID, Verdict: d.Default.Verdict})
	for i := range d.Rules {
		r := &d.Rules[i]
		if !r.anybody() || v.stage > r.lastStage || r.L7 != nil {
			continue
		}
		for _, p := range r.ports {
			b.put(p.key(0, v), r.entry())
		}
	}
}

// identities writes the redirects of all planes, and then the planes of single identities. So
// the wildcard plane is complete by then, as it is in Update.
func (b *builder) identities(d *DirectionPolicy, v view) {
	b.precautions(d, v)
	if d.Unproxied != nil && slices.ContainsFunc(d.Rules, func(r ResolvedRule) bool { return r.L7 != nil && v.stage <= r.lastStage }) {
		b.redirects(d, v)
	}
	if n := d.LocalNode; n != nil && b.makes(identity.ReservedHost) {
		b.putUnder(identity.ReservedHost, v, portKey{}, types.Entry{
			Precedence: types.ImplicitPrecedence, Rule: n.ID, Verdict: n.Verdict})
	}
	for i := range d.Rules {
		if r := &d.Rules[i]; v.stage <= r.lastStage && r.L7 == nil {
			b.rule(r, v)
		}
	}
}

// rule writes a rule's entries outside the wildcard plane.
func (b *builder) rule(r *ResolvedRule, v view) {
	e := r.entry()
	if !r.anybody() && b.concerned(r) {
		b.exact = b.exact[:0]
		for _, p := range r.ports {
			if !b.outdone(p.key(0, v), e) {
				b.exact = append(b.exact, p)
			}
		}
		if len(b.exact) > 0 {
			b.eachSelected(r, func(id identity.NumericIdentity) {
				for _, p := range b.exact {
					b.put(p.key(id, v), e)
				}
			})
		}
	}
	for _, name := range r.named {
		for _, peer := range peersOf(&r.Rule) {
			b.index.eachNamed(peer, name, func(id identity.NumericIdentity, number uint16, exact bool) {
				if e, ok := r.namedEntry(exact); ok && b.makes(id) {
					b.putUnder(id, v, portKey{name.Proto, number, 16}, e)
				}
			})
		}
	}
}

// concerned reports whether the rule may select an identity whose plane must be made.
func (b *builder) concerned(r *ResolvedRule) bool {
	for id := range b.only {
		if r.selects(b.index, id) {
			return true
		}
	}
	return b.only == nil
}

// eachSelected calls emit with the identities that the rule's peers select and whose
// planes must be made. It may call emit several times with the same identity.
func (b *builder) eachSelected(r *ResolvedRule, emit func(identity.NumericIdentity)) {
	for id := range b.only {
		if r.selects(b.index, id) {
			emit(id)
		}
	}
	if b.only != nil {
		return
	}
	for _, id := range r.planes {
		emit(id)
	}
	for _, peer := range r.singlePeers() {
		ids, _ := b.index.Matches(peer)
		for _, id := range ids {
			emit(id)
		}
	}
	if !r.list.hasBlocks() {
		return
	}
	for _, family := range everyPrefix {
		ids, _ := b.index.Matches(family)
		for _, id := range ids {
			if r.list.selects(b.index.get(id)) {
				emit(id)
			}
		}
	}
}

// putUnder writes an entry unless the wildcard plane has a stronger one that covers it.
func (b *builder) putUnder(id identity.NumericIdentity, v view, p portKey, e types.Entry) {
	if !b.outdone(p.key(0, v), e) {
		b.put(p.key(id, v), e)
	}
}

// anybody reports whether the rule's peers include the wildcard.
func (r *ResolvedRule) anybody() bool {
	if r.list != nil {
		return r.list.hasWildcard
	}
	return r.Peers == nil || slices.ContainsFunc(r.Peers, IsWildcard)
}

func (k portKey) key(id identity.NumericIdentity, v view) types.Key {
	return types.Key{Identity: id, Direction: v.dir, Stage: v.stage, Proto: k.proto, Port: k.port, PortBits: k.bits}
}

// outdone reports whether k or a key of the same plane that covers it has an
// entry that decides wherever e would.
func (b *builder) outdone(k types.Key, e types.Entry) bool {
	if o, ok := b.state[k]; ok && !e.Beats(o) {
		return true
	}
	return b.outdoneAbove(k, e)
}

func (b *builder) outdoneAbove(k types.Key, e types.Entry) bool {
	if k.Proto == wtypes.ProtoAny {
		return false
	}
	lens := b.lens[k.Direction]
	for n := int(k.PortBits) - 1; n >= 0; n-- {
		if lens&(1<<n) == 0 {
			continue
		}
		k.PortBits, k.Port = uint8(n), k.Port&portMask(uint8(n))
		if o, ok := b.state[k]; ok && !e.Beats(inOwnPlane(o)) {
			return true
		}
	}
	o, ok := b.state[types.Key{Identity: k.Identity, Direction: k.Direction, Stage: k.Stage}]
	return ok && !e.Beats(inOwnPlane(o))
}

// fold removes every line for which its plane has a wider and stronger line. Afterwards
// the longest match is always the strongest, because a line stays only if it beats all
// wider lines. The order of removal does not matter: a line that beats a removed line
// also beats everything that the removed line would beat.
func (b *builder) fold() {
	for k, e := range b.state {
		if e.L7 != 0 {
			e.Precedence++ // it stays below a wider redirect of its level, whose set has fewer rules
		}
		if b.makes(k.Identity) && b.outdoneAbove(k, e) {
			delete(b.state, k)
		}
	}
}

// Decide judges a connection as the kernel does. It takes the longest match in each of
// the planes of the identity, of the prefix identity (unless 0 or the same) and of the
// wildcard, and then the strongest of the three. If that one passes, it repeats this in
// the stage that the entry names. If nothing matches, the result is a deny by rule 0.
func (m MapState) Decide(dir types.Direction, id, prefixID identity.NumericIdentity, proto wtypes.Proto, dport uint16) types.Decision {
	for v := (view{dir: dir}); ; {
		k, e, ok := m.strongest(v, id, prefixID, portKey{proto, dport, 16})
		switch {
		case !ok || e.Verdict == types.Pass && e.Next <= v.stage:
			return types.Decision{Verdict: types.Deny}
		case e.Verdict != types.Pass:
			return types.Decision{Verdict: e.Verdict, Rule: e.Rule, Key: k, Found: true, L7: m.sets(k, e, id, prefixID, portKey{proto, dport, 16})}
		}
		v.stage = e.Next
	}
}

// strongest does the kernel's lookup in all planes of one stage.
func (m MapState) strongest(v view, id, prefixID identity.NumericIdentity, packet portKey) (key types.Key, best types.Entry, found bool) {
	for i, plane := range [3]identity.NumericIdentity{id, prefixID, 0} {
		if i == 0 && plane == 0 || i == 1 && (plane == 0 || plane == id) {
			continue
		}
		k, e, ok := m.longest(plane, v, packet)
		if ok && (!found || e.Beats(best)) {
			key, best, found = k, e, true
		}
	}
	return key, best, found
}

// longest does the lookup in the kernel's prefix trie for one plane.
func (m MapState) longest(id identity.NumericIdentity, v view, packet portKey) (types.Key, types.Entry, bool) {
	if packet.proto != wtypes.ProtoAny {
		for n := 16; n >= 0; n-- {
			k := portKey{packet.proto, packet.port & portMask(uint8(n)), uint8(n)}.key(id, v)
			if e, ok := m[k]; ok {
				return k, e, true
			}
		}
	}
	k := portKey{}.key(id, v)
	e, ok := m[k]
	return k, e, ok
}

// compareKeys orders keys by direction, stage, identity, protocol and port.
func compareKeys(a, b types.Key) int {
	return cmp.Or(cmp.Compare(a.Direction, b.Direction), cmp.Compare(a.Stage, b.Stage), cmp.Compare(a.Identity, b.Identity),
		cmp.Compare(a.Proto, b.Proto), cmp.Compare(a.Port, b.Port), cmp.Compare(a.PortBits, b.PortBits))
}
