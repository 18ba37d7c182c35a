package frontends

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/internal/identity/peerkind"
	"github.com/weirnet/weir/internal/service/standin"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
	"github.com/weirnet/weir/pkg/workload"
)

// Sentences that lint and explain share.
const (
	DependsOnPlugin = "the result depends on the plugin"
	KeepClients     = "set externalTrafficPolicy: Local, or admit all outside addresses and use loadBalancerSourceRanges"
	KeepPods        = "call the cluster IP, or set externalTrafficPolicy: Local"
	AllowBackends   = "allow the backends too"
)

// Describe names a frontend for people.
func Describe(f *standin.Frontend) string {
	if f.DNSCache {
		return fmt.Sprintf("the node's DNS cache at %s", f.Addr.Addr())
	}
	return fmt.Sprintf("the load balancer at %s", f.Addr.Addr())
}

// ByAddress returns the question for a frontend, as any plugin asks it that goes by its address alone. Unless
// the frontend is a DNS cache, the destination must have that address already.
func ByAddress(x *policy.Index, q explain.Question, f *standin.Frontend) (*policy.Index, explain.Question) {
	addr := f.Addr.Addr()
	q.Proto, q.Port = f.Proto, f.Addr.Port()
	if f.DNSCache && (q.To.Addr != addr || q.To.Identity != identity.ReservedHost) {
		q.To = explain.Peer{Name: addr.String(), Addr: addr, Identity: identity.ReservedHost}
	}

	where := labels.NewLabelArray(labels.CIDRLabel(f.Peer().CIDR.Prefix))
	if who, _ := x.Labels(q.To.Identity); who.HasWorld() {
		where = where.With(labels.WorldLabel(addr))
	}

	// A replay keeps the index for its next question.
	known, _ := x.Matches(f.Peer())
	for _, id := range known {
		if has, _ := x.Labels(id); has.Equal(where) {
			q.To.PrefixIdentity = id
			return x, q
		}
	}
	x, q.To.PrefixIdentity = explain.WithIdentity(x, where)
	return x, q
}

// AsWeir is ByAddress with the rules that allow all backends of the frontend.
func AsWeir(x *policy.Index, q explain.Question, f *standin.Frontend) (*policy.Index, explain.Question) {
	if q.From.Policy != nil {
		q.From.Policy = q.From.Policy.WithStandIns(standin.NewSet([]*standin.Frontend{f}))
	}
	return ByAddress(x, q, f)
}

// OnNode is AsWeir, unless the agents extend no rule.
func OnNode(setup standin.Setup, x *policy.Index, q explain.Question, f *standin.Frontend) (*policy.Index, explain.Question) {
	if setup.Disabled {
		return ByAddress(x, q, f)
	}
	return AsWeir(x, q, f)
}

// Route names the port of the Service for which a frontend stands, as package target reads it.
func Route(f *standin.Frontend) string {
	return target.ServicePrefix + f.Service + ":" + target.Port{Number: f.Addr.Port(), Proto: f.Proto}.String()
}

// HidesPods reports whether the backends of a load balancer see another source than the pod that calls it.
func HidesPods(s *workload.Service, f *standin.Frontend) bool {
	return !s.Exposure.LocalOnly || slices.Contains(s.Exposure.ProxyAddresses, f.Addr.Addr())
}

// DenialBehind returns the judgement that stops a pod behind a load balancer, or nil. The question is about the pod
// and one backend. A denial at egress counts only while both share a node, which then judges the client again.
func DenialBehind(x *policy.Index, q explain.Question, s *workload.Service, f *standin.Frontend) *explain.Judgement {
	if !peerkind.IsPod(q.To.Identity) || q.To.Policy == nil {
		return nil
	}

	q.Policies = nil // the changes are not needed
	if HidesPods(s, f) {
		q.From = explain.Peer{Addr: f.Addr.Addr()}
		q = asForwarded(q)
	}

	e := explain.Explain(x, q)
	for _, j := range []*explain.Judgement{e.Ingress, e.Egress} {
		if j != nil && j.Verdict == types.Deny {
			return j
		}
	}
	return nil
}

// HidesClients reports whether a node may replace the address of a Service's outside clients.
func HidesClients(s *workload.Service) bool {
	return s != nil && s.Exposure != nil && !s.Exposure.LocalOnly && s.Exposure.ForwardingMode != "dsr"
}

// NeedsClientAddress reports whether a backend admits an outside client, but not after a node has replaced its address.
func NeedsClientAddress(x *policy.Index, q explain.Question) bool {
	who, _ := x.Labels(q.From.Identity)
	q.Policies = nil // the changes are not needed
	if !who.HasWorld() || q.To.Policy == nil || explain.Explain(x, q).Verdict != types.Allow {
		return false
	}
	return explain.Explain(x, asForwarded(q)).Verdict == types.Deny
}

// asForwarded returns the question after a node has replaced the client's address.
func asForwarded(q explain.Question) explain.Question {
	q.From.Identity, _ = identity.LookupReservedByLabels(labels.NewLabelArray(labels.WorldLabel(q.From.Addr)))
	q.From.PrefixIdentity = identity.ForwardedOf(q.From.Addr)
	q.To.Policy = q.To.Policy.WithForwardedClients()
	return q
}
