package why

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// withNames gives an outside address the identity of the DNS names that it has for the source, as
// the data plane does.
func (x Explainer) withNames(e target.End) target.End {
	if !e.Labels.HasWorld() {
		return e
	}
	id, expired := x.Names.LookupFor(x.source.Endpoint, e.Addr)
	if !expired.IsZero() {
		e.Unnamed = flow.ExpiryText(expired)
		return e
	}
	if id == 0 {
		if _, named := x.Names.Lookup(e.Addr); named {
			e.Unnamed = "the DNS answers for this address count only for other pods; weir fqdn get " + e.Addr.String() + " shows who asked which server"
			if limit := x.limitOfNames(); limit != "" {
				e.Unnamed += "; " + limit
			}
		}
		return x.withWatchedNames(e)
	}
	e.Identity, e.Labels = id, x.labelsOf(id)
	selectors := x.Names.SelectorsOf(id)
	view, _ := x.learned() // the verdict is right without the names
	for _, r := range view.Records {
		if r.Addr != e.Addr || len(e.Names) >= maxNames || slices.Contains(e.Names, r.Name.Name) {
			continue
		}
		if r.Client == "" || r.Client == x.source.Name || types.Selecting(selectors, r.Name.Name) != nil {
			e.Names = append(e.Names, r.Name.Name)
		}
	}
	return e
}

// withWatchedNames revises an address that is not open for the source, but was in a DNS answer to it.
//
// Audit sends no lookup through the proxy, so an audited pod is judged as after its next one, as its flows are.
// For any other pod, and without a DNS rule, the address stays closed, and the answer says that the lookup is missing.
func (x Explainer) withWatchedNames(e target.End) target.End {
	source := x.source
	if x.WatchedNames == nil || source.Endpoint == 0 || source.Policy == nil {
		return e
	}

	names := x.WatchedNames(source.Endpoint, source.Name, e.Addr)
	egress := &source.Policy.Egress
	if source.Audit && egress.AllowsLookup(names...) {
		if named, ok := x.asLookedUp(e, names); ok {
			return named
		}
	}

	selectsName := func(p types.Peer) bool { return p.Name != "" && slices.ContainsFunc(names, p.Name.Matches) }
	allowsName := func(r policy.ResolvedRule) bool { return slices.ContainsFunc(r.Peers, selectsName) }
	if slices.ContainsFunc(egress.Rules, allowsName) {
		e.Unnamed = cmp.Or(e.Unnamed, x.lookupAdvice())
	}
	return e
}

// asLookedUp returns an outside address as it is after a lookup of the names through the proxy. It fails if no
// policy selects any of them. The identity is made up, so only indexWith knows it.
func (x Explainer) asLookedUp(e target.End, names []string) (target.End, bool) {
	_, policies := x.Policies.Policies()
	selectors := types.Selecting(types.NameSelectors(policies), names...)
	if !e.Labels.HasWorld() || selectors == nil {
		return e, false
	}

	e.Labels = types.NameLabels(e.Addr, selectors)
	e.Names = names
	e.Unnamed = ""
	_, e.Identity = explain.WithIdentity(x.index, e.Labels)
	return e, true
}

// indexWith returns an index that knows the identity of a destination, also one that asLookedUp has made up.
func (x Explainer) indexWith(to target.End) *policy.Index {
	if _, known := x.index.Labels(to.Identity); known || to.Names == nil {
		return x.index
	}

	index, _ := x.index.Apply(policy.Events{Added: identity.IdentityMap{to.Identity: to.Labels}})
	return index
}

// lookupAdvice is for an address that is closed although a rule allows its name.
func (x Explainer) lookupAdvice() string {
	return "a rule allows the name, but the address is not open for this pod: " +
		cmp.Or(x.limitOfNames(), "let it look the name up again, through a DNS rule and at a trusted server")
}

// maxNames is the most names of one address in an explanation.
const maxNames = 5

// addrsOf returns the addresses of a name that are open for the source, or else those that have
// expired for it, or else those that it has looked up without the proxy, or else those of other pods.
func (x Explainer) addrsOf(name string) (out []netip.Addr, err error) {
	view, err := x.learned()
	var ofOthers []netip.Addr
	for _, r := range view.Records {
		if r.Name.Name != types.CanonicalName(name) {
			continue
		}
		if id, expired := x.Names.LookupFor(x.source.Endpoint, r.Addr); id != 0 && expired.IsZero() {
			out = append(out, r.Addr)
		} else {
			ofOthers = append(ofOthers, r.Addr)
		}
	}
	if out == nil && err == nil {
		expired, _ := x.Names.Expired(context.Background()) // without them the name is unknown
		for _, n := range expired {
			if n.Name == types.CanonicalName(name) && n.Client == x.source.Name {
				out = append(out, n.Addr)
			}
		}
	}
	// At a limit of the proxy, an address of such a lookup would seem to lack a rule. The unknown name blames the limit.
	if out == nil && x.LookedUp != nil && x.limitOfNames() == "" {
		out = x.LookedUp(x.source.Endpoint, x.source.Name, types.CanonicalName(name))
	}
	if out == nil {
		out = ofOthers
	}
	return slices.Compact(out), err
}

// limitOfNames is empty unless a limit may be the reason why an address is closed.
func (x Explainer) limitOfNames() string {
	if x.NamesFull == nil || !x.NamesFull() {
		return ""
	}
	return "the DNS proxy has reached a limit, such as that of 16,384 records for a pod, so addresses stay closed or are closed early; weir fqdn cache shows what fills it, and weir fqdn clean makes room"
}

// resolve returns the addresses of a DNS name. It knows the names of Services and their pods without a lookup.
func (x Explainer) resolve(name string) ([]netip.Addr, error) {
	inside := workload.ParseServiceName(name)
	services, _ := x.Sources.Services()
	switch s := inside.Among(services); {
	case s == nil:
		return x.addrsOf(name)
	case inside.Pod != "":
		if pod := x.Pods.find(s.Namespace, inside.Pod); pod != nil && s.Headless {
			return pod.IPs, nil
		}
	case len(s.ClusterIPs) > 0:
		return s.ClusterIPs, nil
	case s.Headless && len(s.Addresses) > 0:
		return s.Addresses, nil
	}
	return x.addrsOf(inside.Full())
}
