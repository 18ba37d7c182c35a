package policy

import (
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// coverage says how many members of a set of possible peers a rule selects.
type coverage uint8

const (
	coversNone coverage = iota
	coversSome
	coversAll
)

// unidentified is a peer that may be any member of a set, so it may pass only where all of them
// would. A rule that selects all members selects its plane. One that selects some gives it no
// right, and denies it if the rule could stop a member.
type unidentified struct {
	plane identity.NumericIdentity
	cover func(types.Peer) coverage
	isPod bool // it has named ports, and blocks match it by its prefix identity
}

// DenyUnknownPods returns the policy with the lines for the identity unknown-pod, which passes
// only where a pod with any labels and named ports would. numberOf is as for Resolve.
func (sp *SelectorPolicy) DenyUnknownPods(numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	return sp.denyUnknown(identity.ReservedUnknownPod, numberOf)
}

// DenyUnknownPeerPods does the same for unknown-peer-pod, which may be any pod of any other cluster.
// A policy that says nothing about other clusters gets no line.
func (sp *SelectorPolicy) DenyUnknownPeerPods(numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	return sp.denyUnknown(identity.ReservedUnknownPeerPod, numberOf)
}

func (sp *SelectorPolicy) denyUnknown(plane identity.NumericIdentity, numberOf func(types.RuleRef) types.RuleID) *SelectorPolicy {
	out := *sp
	ref := types.RuleRef{Kind: types.KindUnknownPod}
	ofPeer := plane == identity.ReservedUnknownPeerPod
	pods := unidentified{
		plane: plane,
		isPod: true,
		cover: func(p types.Peer) coverage { return podCoverage(p, sp.Subject.Cluster, ofPeer) },
	}

	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		d := out.Direction(dir)
		first := len(d.precautions)
		d.addUnidentified(pods)
		for i := first; i < len(d.precautions); i++ {
			if m := &d.precautions[i]; m.Entry.Verdict == types.Deny {
				m.Ref = ref
				m.Entry.Rule = numberOf(ref)
			}
		}

		if len(d.precautions) > first || (d.Default.Verdict == types.Deny && !ofPeer) {
			d.UnknownPod = &Match{
				Ref:   ref,
				Key:   types.Key{Identity: identity.ReservedUnknownPod, Direction: dir},
				Entry: types.Entry{Precedence: types.ImplicitPrecedence, Rule: numberOf(ref), Verdict: types.Deny},
			}
		}
	}
	return &out
}

// WithForwardedClients returns the policy with the lines for outside clients whose address another
// node has replaced. They pass only where every outside address of their family would.
func (sp *SelectorPolicy) WithForwardedClients() *SelectorPolicy {
	out := *sp
	for _, d := range []*DirectionPolicy{&out.Ingress, &out.Egress} {
		d.addUnidentified(forwardedClients(identity.ReservedForwardedIPv4))
		d.addUnidentified(forwardedClients(identity.ReservedForwardedIPv6))
	}
	return &out
}

// forwardedClients leaves label selectors to the plane of the world, which is their identity.
func forwardedClients(plane identity.NumericIdentity) unidentified {
	return unidentified{plane: plane, cover: func(p types.Peer) coverage {
		switch {
		case p.CIDR == nil || identity.ForwardedOf(p.CIDR.Prefix.Addr()) != plane:
			return coversNone
		case p.CIDR.Prefix.Bits() == 0 && len(p.CIDR.Except) == 0:
			return coversAll
		}
		return coversSome
	}}
}

// podCoverage judges a label selector by what all pods share: they have a namespace and the name of
// their cluster, and no reserved label or DNS name. The pods of peers have any name but cluster.
func podCoverage(p types.Peer, cluster string, ofPeer bool) coverage {
	if p.Labels == nil {
		return coversNone
	}

	out := coversAll
	for r := range p.Labels.All() {
		var found bool
		switch k8s := r.Source == labels.SourceK8s || r.Source == labels.SourceAny; {
		case r.Source == labels.SourceReserved || r.Source == labels.SourceFQDN:
		case k8s && r.Key == labels.KeyPodNamespace && r.Values == nil:
			found = true
		case k8s && r.Key == labels.KeyCluster && ofPeer && !namesOtherCluster(r, cluster):
			found = r.Values == nil
		case k8s && r.Key == labels.KeyCluster && !ofPeer && cluster != "":
			found = r.Values == nil || slices.Contains(r.Values, cluster)
		default:
			out = coversSome
			continue
		}
		if found != (r.Operator == labels.In || r.Operator == labels.Exists) {
			return coversNone
		}
	}
	return out
}

func namesOtherCluster(r labels.Requirement, own string) bool {
	return slices.ContainsFunc(r.Values, func(name string) bool { return name != own })
}

func (u unidentified) coverage(r *ResolvedRule) (c coverage) {
	if r.anybody() {
		return coversAll
	}
	for _, p := range r.samplePeers() {
		c = max(c, u.cover(p))
	}
	return c
}

// mayMatch reports whether the rule may select a member in any plane.
func (u unidentified) mayMatch(r *ResolvedRule) bool {
	return u.coverage(r) != coversNone || slices.ContainsFunc(r.samplePeers(), func(p types.Peer) bool {
		if u.isPod {
			return p.CIDR != nil && p.CIDR.Pods
		}
		return p.Labels != nil && anyServer(p)
	})
}

// namedPorts returns the ports that the rule's port names may stand for.
func (u unidentified) namedPorts(r *ResolvedRule) (out []portKey) {
	for _, name := range r.named {
		all := portKey{proto: name.Proto}
		if u.isPod && !slices.ContainsFunc(r.ports, func(p portKey) bool { return p.covers(all) }) {
			out = append(out, all)
		}
	}
	return out
}

// addUnidentified adds the lines of a peer. It does not change the slices that d had.
func (d *DirectionPolicy) addUnidentified(u unidentified) {
	d.Rules = slices.Clone(d.Rules)
	d.precautions = slices.Clone(d.precautions)

	for i := range d.Rules {
		r := &d.Rules[i]
		c := u.coverage(r)
		if c == coversAll && !r.anybody() {
			r.planes = append(slices.Clip(r.planes), u.plane)
		}
		stopsNothing := r.Verdict == types.Allow && (r.L7 == nil || d.hasSwitch)
		if stopsNothing || !u.mayMatch(r) {
			continue
		}

		doubtful := u.namedPorts(r)
		if c == coversSome {
			doubtful = append(doubtful, r.ports...)
		}

		e := r.entry()
		// Members that a Pass leaves out fare no worse than the others, unless the tier denies them.
		if r.Verdict != types.Pass || d.deniesAfter(r, u, doubtful) {
			e.Verdict, e.Next = types.Deny, types.StageAll
		}
		if r.L7 != nil {
			e.Precedence = e.Precedence.WithClass(types.ClassDeny)
		}

		for _, p := range doubtful {
			d.precautions = append(d.precautions, Match{Ref: r.Ref, Tier: r.Tier, Entry: e, Key: p.key(u.plane, view{dir: r.Direction}), lastStage: r.lastStage})
		}
	}
}

// deniesAfter reports whether a weaker rule of the same tier may deny a member on one of the ports.
func (d *DirectionPolicy) deniesAfter(pass *ResolvedRule, u unidentified, ports []portKey) bool {
	overlaps := func(a portKey) bool {
		return slices.ContainsFunc(ports, func(b portKey) bool { return a.covers(b) || b.covers(a) })
	}
	return slices.ContainsFunc(d.Rules, func(r ResolvedRule) bool {
		return r.Verdict == types.Deny && r.Tier == pass.Tier && pass.entry().Beats(r.entry()) &&
			u.mayMatch(&r) && slices.ContainsFunc(append(u.namedPorts(&r), r.ports...), overlaps)
	})
}

// deniesUnknownPods reports whether UnknownPod takes the place of the default.
func (d *DirectionPolicy) deniesUnknownPods() bool {
	return d.UnknownPod != nil && d.Default.Verdict == types.Deny
}

// precautions writes the lines that only unidentified peers have. It runs before the rules, so
// that these lines win a tie.
func (b *builder) precautions(d *DirectionPolicy, v view) {
	put := func(m Match) {
		m.Key.Stage = v.stage
		if b.makes(m.Key.Identity) {
			b.put(m.Key, m.Entry)
		}
	}

	for _, m := range d.precautions {
		if v.stage <= m.lastStage {
			put(m)
		}
	}
	if d.deniesUnknownPods() {
		put(*d.UnknownPod)
	}
}

// appendPrecautions appends those of the lines of builder.precautions that match a packet.
func (d *DirectionPolicy) appendPrecautions(out []Match, plane identity.NumericIdentity, packet portKey) []Match {
	for _, m := range d.precautions {
		if m.Key.Identity == plane && (portKey{m.Key.Proto, m.Key.Port, m.Key.PortBits}).covers(packet) {
			out = append(out, m)
		}
	}
	if plane == identity.ReservedUnknownPod && d.deniesUnknownPods() {
		out = append(out, *d.UnknownPod)
	}
	return out
}
