package simulate

import (
	"fmt"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
)

// Sentences that lint and explain share.
const (
	DependsOnPlugin = "the result depends on the plugin"
	KeepClients     = "set externalTrafficPolicy: Local, or admit all outside addresses and use loadBalancerSourceRanges"
)

// DescribeDNSCache names a DNS cache for people.
func DescribeDNSCache(f *standin.Frontend) string {
	return fmt.Sprintf("the node's DNS cache at %s", f.Addr.Addr())
}

// ByAddress returns the question for a DNS cache, as any plugin asks it that goes by its address alone.
func ByAddress(x *policy.Index, q explain.Question, f *standin.Frontend) (*policy.Index, explain.Question) {
	addr := f.Addr.Addr()
	q.Proto, q.Port = f.Proto, f.Addr.Port()
	if q.To.Addr != addr || q.To.Identity != identity.ReservedHost {
		q.To = explain.Peer{Name: addr.String(), Addr: addr, Identity: identity.ReservedHost}
	}

	where := labels.NewLabelArray(labels.CIDRLabel(f.Peer().CIDR.Prefix))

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

// AsWeir is ByAddress with the rules that allow all name servers.
func AsWeir(x *policy.Index, q explain.Question, f *standin.Frontend) (*policy.Index, explain.Question) {
	if q.From.Policy != nil {
		q.From.Policy = q.From.Policy.WithStandIns(standin.NewSet([]*standin.Frontend{f}))
	}
	return ByAddress(x, q, f)
}

// DNSCacheRoute names the port of the Service for which a DNS cache stands, as package target reads it.
func DNSCacheRoute(f *standin.Frontend) string {
	return target.ServicePrefix + f.Service + ":" + target.Port{Number: f.Addr.Port(), Proto: f.Proto}.String()
}

// HidesClients reports whether policies may lack the addresses of a Service's outside clients.
func HidesClients(setup standin.Setup, s *workload.Service) bool {
	return setup.NoTunnel && s != nil && s.Exposure != nil && !s.Exposure.LocalOnly && s.Exposure.ForwardingMode != "dsr"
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
