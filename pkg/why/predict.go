package why

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// predictor judges the ends on other nodes by this node's copy of pods and policies, for one
// question. It takes for granted that those nodes have the same sources and settings. Where a
// verdict depends on more than that, the end stays unjudged.
type predictor struct {
	Explainer
	policies []*types.Policy // without those of this agent's API
	ownOnly  []*types.Policy // those of this agent's API, which the other node may lack
	doubt    string          // why the copy may differ from that of other nodes; empty: it is current
	resolved map[string]*policy.SelectorPolicy
}

func (x Explainer) newPredictor() *predictor {
	p := &predictor{Explainer: x, resolved: map[string]*policy.SelectorPolicy{}}
	appliedHere := map[string]bool{}
	for _, s := range x.SourceStates() {
		for _, f := range s.Files {
			if s.Path == "" {
				appliedHere[f.Path] = true
			}
		}
		if s.Path != "" && s.State != source.StateGood && !onlyLastGood(s) {
			p.doubt = "this node cannot read all of " + s.Path + "; see weir source list"
		}
	}

	_, all := x.Policies.Policies()
	for _, one := range all {
		if appliedHere[one.Resource.File] {
			p.ownOnly = append(p.ownOnly, one)
		} else {
			p.policies = append(p.policies, one)
		}
	}
	return p
}

// onlyLastGood reports whether the only fault of a source is that some files have a mistake. All
// nodes then keep the last good version. Another node may have one that this node has never seen.
func onlyLastGood(s source.Folder) bool {
	return s.State == source.StateBroken && !slices.ContainsFunc(s.Files, func(f source.File) bool {
		return f.State != source.StateGood && f.State != source.StateBroken && f.State != source.StateGone
	})
}

// withPolicy gives an end on another node its policy, or the reason why that is not known.
func (p *predictor) withPolicy(e target.End) target.End {
	subject := policy.Subject{Identity: e.Identity, Labels: e.Labels, NamedPorts: e.Ports}
	if n := p.node(e.JudgedOn); n != nil && identity.IsNode(e.Identity) {
		subject = policy.Subject{
			Identity:       identity.ReservedHost,
			Labels:         types.NodeLabels(n.Labels),
			TunnelPort:     p.Host.TunnelPort,
			EncryptionPort: p.Host.EncryptionPort,
		}
	} else if e.Identity.IsReserved() || e.Labels.HasWorld() {
		return unjudged(e, "this node does not know its labels")
	}
	if p.doubt != "" {
		return unjudged(e, p.doubt)
	}

	key := fmt.Sprint(subject)
	if p.resolved[key] == nil {
		p.resolved[key] = p.Policies.Preview(subject, p.policies)
	}
	e.Policy = p.resolved[key]
	e.Predicted = e.JudgedOn
	return e
}

func unjudged(e target.End, reason string) target.End {
	e.Policy = nil
	e.Predicted = ""
	e.Reason = fmt.Sprintf("it runs on node %s, and %s", e.JudgedOn, reason)
	return e
}

func (p *predictor) node(name string) *workload.Node {
	n, _, _ := p.Pods.Tables.Nodes.Get(p.Pods.Tables.DB.ReadTxn(), tables.NodeByName.Query(name))
	return n
}

// revise corrects the predicted directions of an answer, in which each peer still has the identity that it has on this node.
func (p *predictor) revise(a *target.Answer) {
	e := &a.Explanation
	e.Egress = p.reviseDirection(e.Question, e.Egress, &a.From, a.To)
	e.Ingress = p.reviseDirection(e.Question, e.Ingress, &a.To, a.From)
	e.From, e.To = a.From.Peer, a.To.Peer

	e.Verdict = types.Allow
	for _, j := range []*explain.Judgement{e.Egress, e.Ingress} {
		if j != nil && j.Verdict == types.Deny {
			e.Verdict = types.Deny
		}
	}
}

// reviseDirection returns nil, and gives the subject the reason, if a fact that only its node has could change the verdict.
func (p *predictor) reviseDirection(q explain.Question, j *explain.Judgement, subject *target.End, peer target.End) *explain.Judgement {
	if j == nil || subject.Predicted == "" {
		return j
	}

	index, id := p.seenFrom(subject.JudgedOn, peer)
	judge := func(sp *policy.SelectorPolicy, id identity.NumericIdentity) *explain.Judgement {
		q.Policies = nil
		if j.Direction == types.Egress {
			q.From.Policy = sp
			q.To.Identity = id
			return explain.Explain(index, q).Egress
		}
		q.To.Policy = sp
		q.From.Identity = id
		return explain.Explain(index, q).Ingress
	}

	if id != peer.Identity {
		j = judge(subject.Policy, id)
	}

	rules := subject.Policy.Direction(j.Direction).Rules
	selectsSubject := func(one *types.Policy) bool { return one.Selects(subject.Policy.Subject.Labels) }
	withOwn := func() *policy.SelectorPolicy {
		return p.Policies.Preview(subject.Policy.Subject, slices.Concat(p.policies, p.ownOnly))
	}

	var doubt string
	switch {
	case j.Rule.Ref.Kind == types.KindClosed, id.IsUnknownPod() && len(rules) > 0:
		doubt = "this node does not know the identity of " + peer.Name
	case peer.Labels.HasWorld() && slices.ContainsFunc(rules, selectsNames):
		doubt = "only that node knows the DNS answers of the pod"
	case p.unpublished(peer) && judge(subject.Policy, identity.ReservedUnknownPod).Verdict != j.Verdict:
		doubt = "that node may not know " + peer.Name + ", whose address is in no Pod object"
	case slices.ContainsFunc(p.ownOnly, selectsSubject) && judge(withOwn(), id).Verdict != j.Verdict:
		doubt = "that node may lack the policies that weir policy apply gave to this one"
	default:
		return j
	}
	*subject = unjudged(*subject, doubt)
	return nil
}

func selectsNames(r policy.ResolvedRule) bool {
	return slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.Name != "" })
}

// seenFrom returns the identity that a peer has on another node, and an index with its labels. Each node is host only to itself.
func (p *predictor) seenFrom(node string, peer target.End) (*policy.Index, identity.NumericIdentity) {
	index := p.index
	apiServer := peer.Labels.HasReserved(labels.NameKubeAPIServer)
	switch {
	case peer.Identity == identity.ReservedHost && apiServer:
		return index, identity.ReservedKubeAPIServer
	case peer.Identity == identity.ReservedHost:
		return index, identity.ReservedRemoteNode
	case identity.IsNode(peer.Identity) && (peer.Network == node || p.ownsAddress(node, peer.Addr)):
		host := []labels.Label{{Source: labels.SourceReserved, Key: labels.NameHost}}
		if apiServer {
			host = append(host, labels.Label{Source: labels.SourceReserved, Key: labels.NameKubeAPIServer})
		}
		index, _ = index.Apply(policy.Events{Added: identity.IdentityMap{identity.ReservedHost: labels.NewLabelArray(host...)}})
		return index, identity.ReservedHost
	}
	return index, peer.Identity
}

// ownsAddress reports whether a node has an address itself or in its pod prefixes. With Calico, those may
// contain the tunnel address of another node.
func (p *predictor) ownsAddress(node string, a netip.Addr) bool {
	n := p.node(node)
	if n == nil {
		return false
	}
	if hasAddress(n, a) {
		return true
	}
	inPrefixes := slices.ContainsFunc(n.PodCIDRs, func(prefix netip.Prefix) bool { return prefix.Contains(a) })
	return inPrefixes && p.otherNode(func(other *workload.Node) bool { return hasAddress(other, a) }) == ""
}

// unpublished reports whether a peer is a local pod of which other nodes have no way to learn.
func (p *predictor) unpublished(peer target.End) bool {
	if peer.Endpoint == 0 || p.Pods.Tables.Published != nil {
		return false
	}
	namespace, name, _ := strings.Cut(peer.Name, "/")
	pod := p.Pods.find(namespace, name)
	return pod == nil || !slices.Contains(pod.IPs, peer.Addr)
}
