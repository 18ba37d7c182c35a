package types

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// Direction says at which end of a connection a rule applies. The values are
// shared with C (enum direction in bpf/lib/types.h).
type Direction uint8

// A connection is judged twice: leaving its source, entering its destination.
const (
	Ingress Direction = 0
	Egress  Direction = 1
)

// String prints "ingress" or "egress".
func (d Direction) String() string {
	if d == Ingress {
		return "ingress"
	}
	return "egress"
}

// Verdict is the decision of a rule or a policy about a connection.
type Verdict uint8

// Deny is the zero value, so that a connection that was never judged is denied.
const (
	Deny Verdict = iota
	Allow
	// Pass leaves the decision to the next tier. Only rules and entries have it, never
	// the final verdict of a connection.
	Pass
)

// String prints "allow", "deny" or "pass".
func (v Verdict) String() string {
	switch v {
	case Allow:
		return "allow"
	case Pass:
		return "pass"
	}
	return "deny"
}

// Tier is a group of rules. The tiers are asked one after the other
// (policy.networking.k8s.io, ClusterNetworkPolicySpec.Tier). The zero value is the tier
// of NetworkPolicy and of the cilium.io kinds.
type Tier int8

const (
	// TierAdmin is asked first, in the order of priorities and of the rules.
	TierAdmin Tier = -1
	// TierNormal always decides for a pod that one of its policies isolates.
	TierNormal Tier = 0
	// TierBaseline is asked for pods that TierNormal does not isolate, in the order of TierAdmin.
	TierBaseline Tier = 1
	// TierCalico marks the rules of Calico's policies, whose tier is in RuleRef.Order.
	TierCalico Tier = -2
)

// Ordered reports whether the first rule that matches decides, whatever its verdict. In
// TierNormal a deny wins over every allow.
func (t Tier) Ordered() bool { return t != TierNormal }

// String prints "Admin", "NetworkPolicy" or "Baseline", as the API calls them, or "Calico".
func (t Tier) String() string {
	switch {
	case t == TierCalico:
		return "Calico"
	case t < TierNormal:
		return "Admin"
	case t > TierNormal:
		return "Baseline"
	}
	return "NetworkPolicy"
}

// RuleKind is the kind of a rule: written by a user, or one of the built-in ones.
type RuleKind uint8

const (
	// KindPolicy is a rule that a user wrote.
	KindPolicy RuleKind = iota
	// KindDefaultDeny denies because the listed policies isolate the pod in this direction.
	KindDefaultDeny
	// KindNotIsolated allows because no policy isolates the pod in this direction.
	KindNotIsolated
	// KindModeNever allows because enforcement is switched off.
	KindModeNever
	// KindModeAlways denies because enforcement is "always" and no rule allows.
	KindModeAlways
	// KindLocalNode allows the local node to reach its own pods.
	KindLocalNode
	// KindInit denies because the pod has no identity from its labels yet.
	KindInit
	// KindEndpointNever is like KindModeNever, but from the endpoint's own mode.
	KindEndpointNever
	// KindEndpointAlways is like KindModeAlways, but from the endpoint's own mode.
	KindEndpointAlways
	// KindClosed denies because the kernel has no room or no number for the other
	// end's prefix; no policy is asked. With SectionFullMap, the room lacks in the pod's policy map.
	KindClosed
	// KindUnknownPod denies because the other end is a pod on another node whose labels are
	// not known, and the verdict may depend on them.
	KindUnknownPod
	// KindParserConflict denies because rules with different parsers match the same connection.
	KindParserConflict
	// KindHostBuiltIn allows traffic that a node needs, whatever its host policies say.
	KindHostBuiltIn
)

// OfEndpoint returns the kind that replaces k if the mode is the endpoint's own and not
// the node's. Kinds that do not depend on the mode stay the same.
func (k RuleKind) OfEndpoint() RuleKind {
	switch k {
	case KindModeNever:
		return KindEndpointNever
	case KindModeAlways:
		return KindEndpointAlways
	}
	return k
}

// Section names the list of a policy that holds a rule.
const (
	SectionIngress     = "ingress"
	SectionIngressDeny = "ingressDeny"
	SectionEgress      = "egress"
	SectionEgressDeny  = "egressDeny"
)

// Resource names the object that rules come from, and where it was read.
type Resource struct {
	Kind      string // "NetworkPolicy", "CiliumNetworkPolicy", ...
	Namespace string // empty for clusterwide kinds
	Name      string
	File      string // path as the source gave it; empty where the object came without a file
	Line      int    // first line of the object in File, from 1; 0 unknown
	Cluster   string `json:",omitempty"` // the peer that has the object, if several clusters are judged together
}

// name is Name, followed by @CLUSTER for the object of a peer.
func (r Resource) name() string {
	if r.Cluster == "" {
		return r.Name
	}
	return r.Name + "@" + r.Cluster
}

// ID is the resource's key in the repository: kind/namespace/name.
func (r Resource) ID() string { return r.Kind + "/" + r.Namespace + "/" + r.name() }

// String prints "kind namespace/name", or "kind name" for a clusterwide kind.
func (r Resource) String() string {
	if r.Namespace == "" {
		return r.Kind + " " + r.name()
	}
	return r.Kind + " " + r.Namespace + "/" + r.name()
}

// Placed is like String, followed by the place if it is known: "... (file:line)".
func (r Resource) Placed() string {
	if r.File == "" || r.Line == 0 {
		return r.String()
	}
	return fmt.Sprintf("%s (%s:%d)", r, r.File, r.Line)
}

// Compare orders resources by kind, namespace and name: the order that breaks
// ties between rules of equal precedence.
func (r Resource) Compare(o Resource) int {
	return cmp.Or(cmp.Compare(r.Kind, o.Kind), cmp.Compare(r.Namespace, o.Namespace), cmp.Compare(r.Name, o.Name), cmp.Compare(r.Cluster, o.Cluster))
}

// RuleRef names one rule so that a person can find it.
type RuleRef struct {
	Kind     RuleKind
	Resource Resource // of KindPolicy
	Section  string   // one of the Section constants; for a rule in specs with its index, "specs[0].ingress"
	Index    int      // position in the section, from 0
	// Part is n+1 for toPorts[n] if that member has HTTP or DNS rules, which makes it a rule of its own.
	Part     int        `json:",omitempty"`
	Name     string     // given by the author; may be empty
	Line     int        // first line of the rule in Resource.File; 0 unknown
	Isolated []Resource // for KindDefaultDeny: the policies that isolate the pod, sorted
	Log      string     `json:",omitempty"` // text that events of the rule show, set by the author
	Node     bool       `json:",omitempty"` // for KindDefaultDeny and KindNotIsolated: the subject is a node
	Order    *Order     `json:"-"`          // of a rule of Calico's policies, and of the defaults that these imply
	// Service is namespace/name of a Service if the rule allows an address only because it stands for that Service.
	Service string `json:",omitempty"`
	// Engine names another plugin if the verdict is that plugin's, and not Weir's.
	Engine string `json:",omitempty"`
}

// Compare orders rules by resource, section and index; rules without a
// resource come after those with one.
func (r RuleRef) Compare(o RuleRef) int {
	return cmp.Or(cmp.Compare(r.Kind, o.Kind), r.Resource.Compare(o.Resource),
		cmp.Compare(r.Section, o.Section), cmp.Compare(r.Index, o.Index), cmp.Compare(r.Part, o.Part))
}

// Key identifies a rule. It stays the same when the rule moves to another line of its
// file, and differs between any two rules. It does not change between releases.
func (r RuleRef) Key() string {
	key := strconv.Itoa(int(r.Kind)) + "|" + r.Resource.ID() + "|" + r.Section + "|" + strconv.Itoa(r.Index) + r.PartPath()
	for _, p := range r.Isolated {
		key += "|" + p.ID()
	}
	if r.Node {
		key += "|node"
	}
	if r.Order != nil && r.Kind != KindPolicy {
		key += "|tier " + r.Order.Tier
	}
	if r.Engine != "" {
		key += "|engine " + r.Engine
	}
	return key
}

// PartPath returns ".toPorts[n]" for a rule with a Part, and otherwise nothing.
func (r RuleRef) PartPath() string {
	if r.Part == 0 {
		return ""
	}
	return fmt.Sprintf(".toPorts[%d]", r.Part-1)
}

// Subject returns "pod" or "node", whichever a default applies to.
func (r RuleRef) Subject() string {
	if r.Node {
		return "node"
	}
	return "pod"
}

// EngineRemark returns the words that name another engine after its rule, and nothing for a rule that Weir enforces.
func (r RuleRef) EngineRemark() string {
	if r.Engine == "" {
		return ""
	}
	return ", which " + r.Engine + " enforces"
}

// String prints one line for people: the policy, the rule and its place.
func (r RuleRef) String() string {
	if remark := r.EngineRemark(); remark != "" {
		r.Engine = ""
		return r.String() + remark
	}
	subject := r.Subject()
	switch r.Kind {
	case KindPolicy:
		s := fmt.Sprintf("%s %s[%d]", r.Resource, r.Section, r.Index) + r.PartPath()
		if r.Name != "" {
			s += " " + strconv.Quote(r.Name)
		}
		if r.Order != nil {
			s += fmt.Sprintf(" in tier %s, %s", r.Order.Tier, r.Order.PolicyText())
		}
		if line := cmp.Or(r.Line, r.Resource.Line); r.Resource.File != "" && line != 0 {
			s += fmt.Sprintf(" (%s:%d)", r.Resource.File, line)
		}
		if r.Service != "" {
			s += ", for the backends of Service " + r.Service
		}
		return s
	case KindDefaultDeny:
		if r.Order != nil {
			return "the end of tier " + r.Order.Tier + ", because the pod is selected by " + r.Order.Selecting
		}
		names := make([]string, len(r.Isolated))
		for i, p := range r.Isolated {
			names[i] = p.Placed()
		}
		return "default deny, because the " + subject + " is selected by " + strings.Join(names, ", ")
	case KindNotIsolated:
		if r.Order != nil {
			return "default allow, because every tier has passed it on"
		}
		return "default allow, because no policy selects the " + subject + " in this direction"
	case KindModeNever:
		return "enforcement mode never"
	case KindModeAlways:
		return "enforcement mode always, and no rule allows it"
	case KindLocalNode:
		return "the local node may always reach its pods"
	case KindInit:
		return "the pod has no identity from its labels yet"
	case KindEndpointNever:
		return "the endpoint's own enforcement mode never"
	case KindEndpointAlways:
		return "the endpoint's own enforcement mode always, and no rule allows it"
	case KindUnknownPod:
		return "the rule for unknown pods: the other end is in the pod prefix of another node, but no Pod object has its address"
	case KindParserConflict:
		return "a conflict: rules for two of HTTP, DNS and TLS match the same peer and port"
	case KindHostBuiltIn:
		return "the built-in host rule " + strconv.Quote(r.Name)
	case KindClosed:
		if r.Section == SectionFullMap {
			return "the pod's full policy map, which lacks the line that allows this; see: weir status"
		}
		return "the closed prefix of the other end, which has no room in the ipcache map or no identity number; see: weir status"
	}
	return fmt.Sprintf("rule kind %d", r.Kind)
}

// RuleID is a rule's number in map entries, conntrack entries and events.
// 0 means "no rule": nothing in the map matched.
type RuleID uint32

// Peer selects the other end of a connection. Exactly one of the fields
// Labels, CIDR and Entity is set.
type Peer struct {
	// Labels selects by identity (who). An empty selector matches every
	// identity; the dialect adds the namespace requirement.
	Labels *labels.Selector
	// CIDR selects by address (where).
	CIDR *CIDRPeer
	// Entity is "all": every peer, known or not, both families.
	// Other entities are translated to Labels.
	Entity string
	// Name is set beside Labels if those stand for DNS names; see NameMatch.Peer.
	Name NameMatch
}

// EntityAll is the only entity that is not a label selector.
const EntityAll = "all"

// CIDRPeer selects addresses inside Prefix and outside every Except.
type CIDRPeer struct {
	Prefix netip.Prefix
	Except []netip.Prefix // each inside Prefix, same family
	// Pods says that the block also matches addresses of pods and nodes, as a
	// Kubernetes ipBlock does and a CiliumNetworkPolicy CIDR does not.
	Pods bool
	// Unshared marks the block of a rule that the agent adds without waiting for the ipcache. The prefixes inside it
	// share no identity, and it matches no shared one, which could stand for addresses outside it.
	Unshared bool `json:",omitempty"`
}

// MatchesInside reports whether the block also matches addresses inside the cluster. A single
// link-local address always does: no object says whether the node has it, as with NodeLocal DNSCache.
func (c *CIDRPeer) MatchesInside() bool {
	return c.Pods || c.Prefix.IsSingleIP() && c.Prefix.Addr().IsLinkLocalUnicast()
}

// Port selects destination ports.
type Port struct {
	Proto types.Proto // ProtoAny matches every protocol, then Port and Name are unset
	Port  uint16      // first port; 0 with an empty Name means all ports of Proto
	End   uint16      // last port, inclusive; 0 means Port alone; below Port: no port at all
	Name  string      // named port of the destination pod, resolved per pod and protocol
	// ICMPType means that Port is a type of ICMP or ICMPv6, which may be 0; End and Name
	// are then unset.
	ICMPType bool
}

// String prints "80/TCP", "80-90/TCP", "http/TCP", "type 8 (EchoRequest)/ICMP", and
// "*/TCP" for every port.
func (p Port) String() string {
	switch {
	case p.Name != "":
		return fmt.Sprintf("%s/%s", p.Name, p.Proto)
	case p.ICMPType:
		kind := fmt.Sprint("type ", p.Port)
		if name := p.Proto.ICMPName(uint8(p.Port)); name != "" {
			kind += " (" + name + ")"
		}
		return fmt.Sprintf("%s/%s", kind, p.Proto)
	case p.Port == 0:
		return "*/" + p.Proto.String()
	case p.End != 0 && p.End != p.Port:
		return fmt.Sprintf("%d-%d/%s", p.Port, p.End, p.Proto)
	}
	return fmt.Sprintf("%d/%s", p.Port, p.Proto)
}

// Rule is one statement about one direction.
type Rule struct {
	Ref       RuleRef
	Direction Direction
	Verdict   Verdict
	Peers     []Peer // nil: anybody; empty: nobody
	Ports     []Port // nil: every port of every protocol; empty: none
	L7        *L7    // of an Allow in TierNormal; nil: all traffic of the connection
	// Tier and Priority order rules; lower is stronger. Between rules of equal tier and
	// priority, in TierNormal a deny wins over an allow; in the other tiers the first in
	// the order of Ref wins.
	Tier     Tier
	Priority uint16
}

// Policy is one object after translation.
type Policy struct {
	Resource Resource
	// Subject selects the pods to which the policy applies.
	Subject labels.Selector
	// Nodes marks a host policy: Subject is matched against NodeLabels, and selects no pod.
	Nodes bool
	// IsolatesIngress and IsolatesEgress turn on default deny for the subjects.
	IsolatesIngress bool
	IsolatesEgress  bool
	Rules           []Rule
	// Order marks a policy of Calico. If that isolates a pod, the end of its tier denies. Several
	// policies may have the same Resource and rules: one for each alternative of a selector.
	Order *Order
	// Gateway marks a member of the selectors of a CiliumEgressGatewayPolicy. That has no rules, and
	// isolates no pod.
	Gateway *egress.Policy `json:",omitempty"`
	// Expires marks the policy of "weir policy learn", which agents apply only until then.
	Expires time.Time `json:",omitzero"`
	// Supplements names the NetworkPolicy to which this one was only meant to add rules. No verdict depends on it.
	Supplements string `json:",omitempty"`
}

// IsSupplement reports whether the policy isolates its pods only because a NetworkPolicy cannot allow without that.
func (p *Policy) IsSupplement() bool { return p.Supplements != "" }

// Isolates reports whether the policy turns on default deny in a direction.
func (p *Policy) Isolates(dir Direction) bool {
	if dir == Ingress {
		return p.IsolatesIngress
	}
	return p.IsolatesEgress
}

// HiddenKeys returns the label keys that the selectors of the policies name and the filter
// leaves out, sorted and each once. They must count for identities while the policies are
// in force.
func HiddenKeys(f *labels.Filter, policies []*Policy) (keys []string) {
	for _, p := range policies {
		if !p.Nodes {
			keys = append(keys, f.Hidden(p.Subject)...)
		}
		for i := range p.Rules {
			for _, peer := range p.Rules[i].Peers {
				if peer.Labels != nil {
					keys = append(keys, f.Hidden(*peer.Labels)...)
				}
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// NeedsPrefixes reports whether the policy names a prefix, or a port that may need the prefixes
// of pods.
func (p *Policy) NeedsPrefixes() bool {
	return slices.ContainsFunc(p.Rules, func(r Rule) bool {
		return slices.ContainsFunc(r.Peers, func(p Peer) bool { return p.CIDR != nil }) ||
			r.Direction == Egress && slices.ContainsFunc(r.Ports, func(p Port) bool { return p.Name != "" })
	})
}

// SectionFullMap is the Section of a KindClosed that stands for a full policy map.
const SectionFullMap = "policy-map"
