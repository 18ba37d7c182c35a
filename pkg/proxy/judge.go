package proxy

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// TrustPod is a pod of the node.
type TrustPod struct {
	wire.Client                        // without Selectors and Pending
	Policy      *policy.SelectorPolicy // nil: not known now. Pods of a group should share it
}

// TrustJudge is safe for concurrent use. All fields are required.
type TrustJudge struct {
	Settings wire.DNSConfig
	Labels   func(identity.NumericIdentity) labels.LabelArray // nil: the number is not in use
	Locate   func(netip.Addr) (id, prefixID identity.NumericIdentity)

	pods atomic.Pointer[func() []TrustPod]
}

// Start must be called when pods returns all pods. No policy may be older than the kernel's.
func (j *TrustJudge) Start(pods func() []TrustPod) { j.pods.Store(&pods) }

// Trust judges the resolvers. It returns nil before Start.
func (j *TrustJudge) Trust(resolvers []wire.Resolver) *wire.Trust {
	pods := j.pods.Load()
	if pods == nil {
		return nil
	}

	var trust wire.Trust
	groups := map[*policy.SelectorPolicy][]uint16{}
	for _, pod := range (*pods)() {
		pod.Pending = pod.Policy == nil
		if !pod.Pending {
			pod.Selectors = selectorsOf(pod.Policy)
			groups[pod.Policy] = append(groups[pod.Policy], pod.Endpoint)
		}
		trust.Clients = append(trust.Clients, pod.Client)
	}

	for _, r := range resolvers {
		servers := j.serversOf(&r)
		for p, endpoints := range groups {
			best := none
			for _, s := range servers {
				best = max(best, s.levelFor(p, j.Settings))
			}
			if best >= own {
				r.Own = append(r.Own, endpoints...)
			}
			if best == shared {
				r.Shared = append(r.Shared, endpoints...)
			}
		}

		slices.Sort(r.Own)
		slices.Sort(r.Shared)
		trust.Resolvers = append(trust.Resolvers, r)
	}
	return &trust
}

func selectorsOf(p *policy.SelectorPolicy) []types.NameMatch {
	rules := make([]types.Rule, len(p.Egress.Rules))
	for i := range rules {
		rules[i] = p.Egress.Rules[i].Rule
	}
	return types.NameSelectors([]*types.Policy{{Rules: rules}})
}

// serversOf returns the ways in which a policy may see a resolver. It sets Labels and Gone.
func (j *TrustJudge) serversOf(r *wire.Resolver) (servers []server) {
	id := identity.NumericIdentity(r.Identity)
	current := j.Labels(id)
	if r.Labels == "" && !r.Gone {
		r.Labels = current.Key()
	}
	if identity.IsPod(id) && (current == nil || r.Labels != current.Key()) {
		r.Gone = true
	}
	remembered, _ := labels.ParseKey(r.Labels) // without labels no selector matches

	for _, addr := range r.Addrs {
		now, prefixID := j.Locate(addr)
		add := func(id identity.NumericIdentity, ls labels.LabelArray) {
			known := identity.IdentityMap{id: ls}
			if prefixID != 0 {
				known[prefixID] = j.Labels(prefixID)
			}
			servers = append(servers, server{
				addr:     netip.AddrPortFrom(addr, r.Port),
				id:       id,
				prefixID: prefixID,
				index:    policy.NewIndex(known),
			})
		}

		if !identity.IsPod(id) { // a pod's address may belong to another pod by now
			add(now, j.Labels(now))
		}
		// The identity of a prefix changes with the policies, so only the present one counts.
		ofPrefix := slices.ContainsFunc(remembered, func(l labels.Label) bool { return l.Source == labels.SourceCIDR })
		if identity.IsPod(id) || (id != now && !ofPrefix) {
			add(id, remembered)
		}
	}
	return servers
}
