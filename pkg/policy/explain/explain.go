package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// Peer is one end of a connection.
type Peer struct {
	Name           string // for people: namespace/name of a pod, or the address
	Identity       identity.NumericIdentity
	PrefixIdentity identity.NumericIdentity // 0: no prefix of a policy covers the address
	// Policy of the end; nil: the end is not a pod of this node, so it is not judged.
	Policy *policy.SelectorPolicy
	// Reason explains why there is no Policy; empty: the end is not a pod of this node.
	Reason string
	// Predicted names the other node that enforces the Policy, of which this node has only a copy.
	Predicted string
	// IsTruncated says that the Policy does not fit the end's map, which has only the lines InKernel.
	IsTruncated bool
	InKernel    policy.MapState
	// Audit means that connections which the end's policy denies are let through.
	Audit bool
	// Addr is the end's address; not valid: not known. Only changes need it.
	Addr netip.Addr
	// Names are the DNS names from which an outside address has its Identity.
	Names []string
	// Unnamed says why an outside address lacks the names that it had, or has for other pods.
	Unnamed string
	// Masqueraded means that Addr is a node's, and stands for a client of that node.
	Masqueraded bool
	// IsHostPod means that Name is that of a pod of the host network, which has the Identity of its node.
	IsHostPod bool
}

// closed reports whether the data plane denies the end without asking a policy.
func (p *Peer) closed() bool {
	return p.Identity == identity.ReservedClosed || p.PrefixIdentity == identity.ReservedClosed
}

// unidentified reports whether the end stands for many possible peers.
func (p *Peer) unidentified() bool {
	return p.Identity.IsUnknownPod() || p.PrefixIdentity.IsForwarded()
}

// HostNetwork returns the Reason for a pod that uses the network of its node, and so has
// the node's identity.
func HostNetwork(id identity.NumericIdentity) string {
	which := " (not this node)"
	if id == identity.ReservedHost {
		which = ""
	}
	return fmt.Sprintf("the pod uses the network of its node%s, so it has the identity %s: no policy selects the pod, and its traffic is judged like that of the node", which, id)
}

// Question is the connection to judge.
type Question struct {
	From, To Peer
	Proto    wtypes.Proto
	Port     uint16   // destination port, host order; of ICMP the type
	Request  *Request // nil: the question is about the connection
	// Policies are the policies in force. They are needed to find Changes; nil: no
	// changes are searched.
	Policies []*types.Policy
}

// Judgement is the verdict of one direction.
type Judgement struct {
	Direction types.Direction
	Verdict   types.Verdict
	Rule      policy.Match     // that decided about the connection
	Proxy     *Proxied         // nil: the connection is direct, or denied
	Losers    []Loser          // other rules that match, strongest first, without the default of the direction
	Isolating []types.Resource // policies that isolate the pod here
	Changes   []Change         // the smallest changes that would reverse the verdict, at most one of each kind
}

// Decider returns the rule that allowed the request, or else the one that decided about the connection.
func (j *Judgement) Decider() types.RuleRef {
	if j.Proxy != nil && j.Proxy.AllowedBy != nil {
		return *j.Proxy.AllowedBy
	}
	return j.Rule.Ref
}

// Loser is a rule that matches but did not decide.
type Loser struct {
	policy.Match
	Why string // explains why it did not decide
}

// closed reports whether the connection is denied without asking a policy, so that no
// policy can change the verdict.
func (j *Judgement) closed() bool { return j.Rule.Ref.Kind == types.KindClosed }

// Explanation is the whole answer.
type Explanation struct {
	Question
	Verdict types.Verdict
	Egress  *Judgement // nil: the source is not a pod of this node
	Ingress *Judgement // nil: the destination is not a pod of this node

	index *policy.Index // that knows the identities of the ends
}

// Explain judges both directions with the policies in force. It searches changes only
// where they can help: at the ends that deny, or at both ends if both allow.
func Explain(x *policy.Index, q Question) Explanation {
	e := explain(x, q)
	if q.Policies == nil {
		return e
	}
	for _, j := range e.judgements() {
		j.Changes = JointChanges(j.Direction, e)
	}
	return e
}

func explain(x *policy.Index, q Question) Explanation {
	e := Explanation{Question: q, Verdict: types.Allow, index: x}
	if q.From.Policy != nil {
		e.Egress = judge(x, types.Egress, q)
		if p := e.Egress.Proxy; p != nil {
			q.Request = q.Request.after(p.Mismatches)
		}
	}
	if q.To.Policy != nil {
		e.Ingress = judge(x, types.Ingress, q)
	}
	for _, j := range e.judgements() {
		if j.Verdict == types.Deny {
			e.Verdict = types.Deny
		}
	}
	return e
}

// judgements returns the judgements of the directions that were judged.
func (e Explanation) judgements() []*Judgement {
	return slices.DeleteFunc([]*Judgement{e.Egress, e.Ingress}, func(j *Judgement) bool { return j == nil })
}

// ends returns the pod whose policy judges a direction, and its peer.
func (q *Question) ends(dir types.Direction) (subject, peer *Peer) {
	if dir == types.Egress {
		return &q.From, &q.To
	}
	return &q.To, &q.From
}

func judge(x *policy.Index, dir types.Direction, q Question) *Judgement {
	subject, peer := q.ends(dir)
	if peer.closed() {
		return &Judgement{Direction: dir, Verdict: types.Deny, Isolating: subject.Policy.Direction(dir).Isolating,
			Rule: policy.Match{Entry: types.Entry{Verdict: types.Deny}, Ref: types.RuleRef{Kind: types.KindClosed}}}
	}
	matches := subject.Policy.Matching(nil, x, dir, peer.Identity, peer.PrefixIdentity, q.Proto, q.Port)
	j := &Judgement{Direction: dir, Verdict: matches[0].Entry.Verdict, Rule: matches[0], Isolating: subject.Policy.Direction(dir).Isolating}
	if subject.IsTruncated && j.Verdict == types.Allow {
		if subject.InKernel.Decide(dir, peer.Identity, peer.PrefixIdentity, q.Proto, q.Port).Verdict != types.Allow {
			return deniedByFullMap(j)
		}
	}

	d := subject.Policy.Direction(dir)
	if rules := d.Proxied(matches); rules != nil {
		server, _ := x.Labels(q.To.Identity)
		if j.Proxy = proxied(d, rules, q.Request, server); j.Proxy.Refusal != "" {
			j.Verdict = types.Deny
		}
	}
	for _, m := range matches[1:] {
		if m.Ref.Kind == types.KindUnknownPod || m.Ref.Kind == types.KindDefaultDeny {
			continue // no rule of a user
		}
		if m.Entry.Precedence != types.DefaultPrecedence && (j.Proxy == nil || !m.Entry.Precedence.SameLevel(j.Rule.Entry.Precedence)) {
			j.Losers = append(j.Losers, Loser{m, lost(j.Rule, m)})
		}
	}
	return j
}

// deniedByFullMap takes the verdict of a policy that allows a connection by a line which the kernel lacks.
func deniedByFullMap(j *Judgement) *Judgement {
	if j.Rule.Ref.Kind == types.KindPolicy {
		j.Losers = []Loser{{j.Rule, "because its line has no room in the map"}}
	}
	j.Verdict = types.Deny
	j.Rule = policy.Match{Entry: types.Entry{Verdict: types.Deny}, Ref: types.RuleRef{Kind: types.KindClosed, Section: types.SectionFullMap}}
	return j
}

// lost says why a line that matches did not decide.
func lost(winner, m policy.Match) string {
	won, decider := winner.Entry, winner.Ref
	switch {
	case winner.IsOnlyOfEngine():
		return "because " + decider.Engine + " must allow the connection too, and does not read this kind"
	case m.Skipped:
		return "skipped, because a stronger rule of the same tier passed to the next tier"
	case m.Entry.Verdict == types.Pass && m.Entry.Beats(won):
		return "passed to the next tier"
	case won.Verdict == types.Allow && won.Rank == 0 && won.Precedence.SameLevel(m.Entry.Precedence) && m.Entry.Precedence.Class() == types.ClassRedirect:
		return "because the local node bypasses HTTP and TLS rules for anybody"
	case m.Ref.Order != nil || decider.Order != nil:
		return "because it comes later in the order of tiers, policies and rules"
	case won.Precedence == m.Entry.Precedence:
		return "because it comes later in the order of policies and rules"
	case won.Verdict == types.Deny && m.Entry.Verdict == types.Allow:
		return "because a deny beats an allow"
	}
	return "because it is weaker"
}
