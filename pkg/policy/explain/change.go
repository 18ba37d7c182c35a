package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/workload"
)

// Kinds of a Change.
const (
	ChangeLabel = "label"
	ChangeRule  = "rule"
)

// Change is a small change of labels or rules that would reverse the verdict of a
// direction. It was tested against the policies in force. The only exception is a new
// policy that isolates a pod which no policy isolates now.
type Change struct {
	Kind string         // ChangeLabel or ChangeRule
	Text string         // "with label app=web on shop/a"
	Rule *types.RuleRef // the rule that would match, or would be removed; nil: no existing rule
	// Alone means that the verdict of the whole connection would change too; otherwise
	// the other end still denies it.
	Alone bool
}

// String prints the text, and says if the other end would still deny.
func (c Change) String() string {
	return whytext.Change{Text: c.Text, Alone: c.Alone}.String()
}

// maxTries bounds how many candidates are tested for one kind of change.
const maxTries = 48

// candidate is a change that has not been tested yet.
type candidate struct {
	cost   int
	change Change
	// try returns the connection after the change; nil: no test is needed.
	try func(*policy.Index, Question) (*policy.Index, Question)
}

func (q *Question) policyOf(j *Judgement) *policy.SelectorPolicy {
	subject, _ := q.ends(j.Direction)
	return subject.Policy
}

// search looks for changes of one judgement.
type search struct {
	x *policy.Index
	q Question
	j *Judgement
}

// labelChanges lists the label edits that may reverse the verdict. Edits of the peer come
// first, because they affect fewer other connections.
func (s search) labelChanges() []candidate {
	var out []candidate
	peer := func(edits ...edit) { out = s.relabel(out, edits, false) }
	subject := func(edits ...edit) { out = s.relabel(out, edits, true) }
	own, peers := s.labelsOf(true), s.labelsOf(false)
	for _, p := range s.q.Policies {
		for i := range p.Rules {
			if r := &p.Rules[i]; r.Direction == s.j.Direction && p.Selects(own) {
				s.repeer(r, peers, peer)
			}
		}
	}
	for _, p := range s.q.Policies { // policies that select the pod and would no longer do so
		decided := s.j.Rule.Ref.Kind == types.KindPolicy && s.j.Rule.Ref.Resource == p.Resource
		if p.Selects(own) && (decided || s.isolates(p) && s.j.Verdict == types.Deny) {
			for _, e := range unfit(p.Subject) {
				subject(e)
			}
		}
	}
	for _, p := range s.q.Policies {
		if !p.Nodes && !p.Selects(own) {
			s.selected(p, own, subject)
		}
	}
	return out
}

// isolates reports whether the policy isolates pods in the judgement's direction.
func (s search) isolates(p *types.Policy) bool {
	if s.j.Direction == types.Ingress {
		return p.IsolatesIngress
	}
	return p.IsolatesEgress
}

// repeer edits the peer's labels so that a rule with the opposite verdict matches it, or
// the rule that decided no longer does.
func (s search) repeer(r *types.Rule, peers labels.LabelArray, try func(...edit)) {
	decided := r.Ref.Compare(s.j.Rule.Ref) == 0
	if !decided && r.Verdict != opposite(s.j.Verdict) {
		return
	}
	for _, p := range r.Peers {
		switch {
		case p.Labels == nil:
		case decided && p.Labels.Matches(peers):
			for _, e := range unfit(*p.Labels) {
				try(e)
			}
		case !decided:
			if edits, ok := fit(*p.Labels, peers); ok {
				try(edits...)
			}
		}
	}
}

// selected edits the pod's labels so that a policy selects it which may change the
// verdict.
func (s search) selected(p *types.Policy, own labels.LabelArray, try func(...edit)) {
	helps := s.j.Verdict == types.Allow && s.isolates(p)
	for i := range p.Rules {
		helps = helps || p.Rules[i].Direction == s.j.Direction && p.Rules[i].Verdict == opposite(s.j.Verdict)
	}
	if !helps {
		return
	}
	if edits, ok := fit(p.Subject, own); ok {
		try(edits...)
	}
}

// relabel adds a candidate with edits of the pod's or the peer's labels.
func (s search) relabel(out []candidate, edits []edit, ofSubject bool) []candidate {
	a := s.labelsOf(ofSubject)
	namespace, isPod := a.Get(labels.SourceK8s, labels.KeyPodNamespace)
	if len(edits) == 0 || !isPod {
		return out
	}
	subject, peer := s.q.ends(s.j.Direction)
	pod := peer
	if ofSubject {
		pod = subject
	}
	name := pod.Name
	shown := namespace
	if _, peer, ok := strings.Cut(name, "@"); ok {
		shown += "@" + peer
	}
	texts := make([]string, len(edits))
	for i, e := range edits {
		texts[i] = e.text(name, shown)
	}
	return append(out, candidate{
		cost: len(edits), change: Change{Kind: ChangeLabel, Text: strings.Join(texts, " and ")},
		try: func(x *policy.Index, q Question) (*policy.Index, Question) { return relabelled(x, q, pod, a, edits) },
	})
}

// relabelled returns the connection after a pod got other labels. The pod may be both ends, or neither.
// A changed namespace label also changes any other end in the same namespace.
func relabelled(x *policy.Index, q Question, pod *Peer, old labels.LabelArray, edits []edit) (*policy.Index, Question) {
	namespace, _ := old.Get(labels.SourceK8s, labels.KeyPodNamespace)
	for _, end := range []*Peer{&q.From, &q.To} {
		mine := edits
		if end.Name != pod.Name || end.Addr != pod.Addr || end.Identity != pod.Identity {
			mine = slices.DeleteFunc(slices.Clone(edits), func(e edit) bool { return !e.ofSpace })
			a, _ := x.Labels(end.Identity)
			if ns, _ := a.Get(labels.SourceK8s, labels.KeyPodNamespace); ns != namespace || clusterOf(a) != clusterOf(old) {
				continue
			}
		}
		if len(mine) > 0 {
			x = move(x, end, mine, q.Policies)
		}
	}
	return x, q
}

func clusterOf(a labels.LabelArray) string {
	name, _ := a.Get(labels.SourceK8s, labels.KeyCluster)
	return name
}

// move gives an end other labels, together with an unused identity number.
func move(x *policy.Index, end *Peer, edits []edit, policies []*types.Policy) *policy.Index {
	old, _ := x.Labels(end.Identity)
	id := unusedIdentity(x)
	e := policy.Events{Added: identity.IdentityMap{id: apply(old, edits)}}
	pod, _ := x.Pod(end.Addr)
	if end.Policy != nil {
		pod.NamedPorts = end.Policy.Subject.NamedPorts
	}
	if end.Addr.IsValid() {
		e.Pods = map[netip.Addr]policy.Pod{end.Addr: {Identity: id, NamedPorts: pod.NamedPorts}}
	}
	x, _ = x.Apply(e)
	end.Identity = id
	if end.Policy != nil {
		subject := end.Policy.Subject
		subject.Identity, subject.Labels = id, e.Added[id]
		end.Policy = policy.Resolve(subject, policies, end.Policy.Mode, unnumbered)
	}
	return x
}

func unnumbered(types.RuleRef) types.RuleID { return 0 }

func (s search) labelsOf(subject bool) labels.LabelArray {
	sub, peer := s.q.ends(s.j.Direction)
	if subject {
		return sub.Policy.Subject.Labels
	}
	a, _ := s.x.Labels(peer.Identity)
	return a
}

// ruleChanges lists the changes of a single rule that may reverse the verdict.
func (s search) ruleChanges() []candidate {
	subject, _ := s.q.ends(s.j.Direction)
	port := PortText(s.q.Proto, s.q.Port)
	var out []candidate
	for n, p := range s.q.Policies {
		if !p.Selects(subject.Policy.Subject.Labels) {
			continue
		}
		peer := s.peerIn(p)
		for i := range p.Rules {
			r := p.Rules[i]
			switch {
			case r.Direction != s.j.Direction:
			case r.Ref.Compare(s.j.Rule.Ref) == 0:
				out = append(out, s.rewrite(1, n, i, nil, "without "+r.Ref.String(), &r.Ref))
			case r.Verdict == types.Allow && s.j.Verdict == types.Deny:
				anybody := r
				anybody.Peers = nil
				if r.L7 == nil && s.takesPort(p, r) {
					out = append(out, s.portChanges(n, i)...)
				}
				if peer != "" && (!isCilium(p) || s.fitsAmong(r.Peers)) {
					out = append(out, s.rewrite(2, n, i, &anybody, fmt.Sprintf("with %s among the peers of %s", peer, r.Ref), &r.Ref))
				}
			}
		}
		if s.j.Rule.Ref.Kind == types.KindDefaultDeny && slices.Contains(s.j.Isolating, p.Resource) {
			added := types.Rule{Ref: types.RuleRef{Resource: p.Resource}, Direction: s.j.Direction, Verdict: types.Allow}
			if p.Order != nil {
				added.Tier, added.Ref.Order = types.TierCalico, p.Order
			}
			text := fmt.Sprintf("with a rule in %s of %s for %s on %s", s.j.Direction, p.Resource.Placed(), peer, port)
			out = append(out, s.rewrite(3, n, len(p.Rules), &added, text, nil))
		}
	}
	if s.j.Rule.Ref.Kind == types.KindNotIsolated {
		text := fmt.Sprintf("with a policy that isolates %s and does not allow this", subject.Name)
		out = append(out, candidate{cost: 1, change: Change{Kind: ChangeRule, Text: text}})
	}
	return out
}

// portChanges lists the ports with which a rule may allow the connection.
// A rule for the backends of a Service allows its address by their port, which need not be the one that was asked for.
func (s search) portChanges(number, place int) (out []candidate) {
	r := s.q.Policies[number].Rules[place]
	change := func(port uint16, ports []types.Port) candidate {
		wider := r
		wider.Ports = ports
		return s.rewrite(1, number, place, &wider, fmt.Sprintf("with port %s in %s", PortText(s.q.Proto, port), r.Ref), &r.Ref)
	}

	asked := workload.Frontend{Addr: netip.AddrPortFrom(s.q.To.Addr, s.q.Port), Proto: s.q.Proto}
	frontend := s.q.policyOf(s.j).Subject.StandIns.At(asked)
	if frontend == nil || len(frontend.Backends) == 0 {
		return []candidate{change(s.q.Port, nil)}
	}

	for _, port := range slices.Compact([]uint16{s.q.Port, frontend.Backends[0].Addr.Port()}) {
		out = append(out, change(port, append(slices.Clip(r.Ports), types.Port{Proto: s.q.Proto, Port: port})))
	}
	return out
}

// isUpstream reports whether a policy is of a kind of Kubernetes, which has neither entities nor ICMP.
func isUpstream(p *types.Policy) bool {
	return strings.HasSuffix(p.Resource.Kind, "NetworkPolicy") && !isCilium(p)
}

func isCilium(p *types.Policy) bool { return strings.HasPrefix(p.Resource.Kind, "Cilium") }

// takesPort reports whether the port can be written into a rule, which has either ports or types of ICMP.
func (s search) takesPort(p *types.Policy, r types.Rule) bool {
	otherKind := func(port types.Port) bool { return port.Proto.IsICMP() != s.q.Proto.IsICMP() }
	return !isUpstream(p) && !isCilium(p) || !slices.ContainsFunc(r.Ports, otherKind)
}

// fitsAmong reports whether the peer can join those of a rule of cilium.io, which are all of one kind.
func (s search) fitsAmong(peers []types.Peer) bool {
	subject, peer := s.q.ends(s.j.Direction)
	who := s.labelsOf(false)
	outside := who.HasWorld() && !peer.Masqueraded
	reserved := func(r labels.Requirement) bool {
		return r.Source == labels.SourceReserved && (r.Operator == labels.In || r.Operator == labels.Exists)
	}
	for _, p := range peers {
		switch {
		case p.Name != "": // without a DNS rule the name was only watched, and a rule for it would open nothing
			return outside && peer.Name != peer.Addr.String() && subject.Policy.Egress.AllowsLookup(types.CanonicalName(peer.Name))
		case p.CIDR != nil:
			return outside
		case p.Labels == nil || slices.ContainsFunc(p.Labels.Requirements(), reserved):
			return !outside && !isPod(who)
		}
	}
	return isPod(who)
}

// peerIn names the peer in the form by which a policy can select it; empty: it cannot.
func (s search) peerIn(p *types.Policy) string {
	_, peer := s.q.ends(s.j.Direction)
	who, entity := s.labelsOf(false), ""
	switch {
	case who.HasReserved(labels.NameHost):
		entity = labels.NameHost
	case who.HasReserved(labels.NameRemoteNode):
		entity = labels.NameRemoteNode
	case peer.Masqueraded:
		entity = labels.NameWorld
	}
	switch {
	case isUpstream(p) && p.Order == nil && p.Resource.Namespace == "" && s.j.Direction == types.Ingress && !isPod(who):
		return ""
	case entity != "" && !isUpstream(p):
		return "the entity " + entity
	case entity != "" && peer.Addr.IsValid() && (peer.Masqueraded || strings.Contains(peer.Name, ".")):
		return peer.Addr.String()
	case entity != "" && peer.IsHostPod: // no selector matches it
		return "the address of its node"
	}
	return peer.Name
}

// rewrite returns a candidate that replaces one rule of a policy; nil removes the rule.
func (s search) rewrite(cost, number, place int, r *types.Rule, text string, ref *types.RuleRef) candidate {
	change := Change{Kind: ChangeRule, Text: text, Rule: ref}
	return candidate{cost: cost, change: change, try: func(x *policy.Index, q Question) (*policy.Index, Question) {
		p := *q.Policies[number]
		p.Rules = slices.Clone(p.Rules)
		switch {
		case r == nil:
			p.Rules = slices.Delete(p.Rules, place, place+1)
		case place == len(p.Rules):
			p.Rules = append(p.Rules, *r)
		default:
			p.Rules[place] = *r
		}
		q.Policies = slices.Clone(q.Policies)
		q.Policies[number] = &p
		for _, end := range []*Peer{&q.From, &q.To} {
			if end.Policy != nil {
				end.Policy = policy.Resolve(end.Policy.Subject, q.Policies, end.Policy.Mode, unnumbered)
			}
		}
		return x, q
	}}
}
