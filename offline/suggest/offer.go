package suggest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

// proposeFlags makes the offer, and warns of the like namespaces that it lacks.
func (m *maker) proposeFlags(sightings []sighting) {
	alike := m.likeNamespaces()
	offer := m.offerPlatform(sightings, alike)
	for _, p := range alike {
		if len(offer) == 0 || !p.IsSeries() {
			m.addWarning(warnings.Warning{Kind: warnings.LikeNamespaces, Text: p.Text})
		}
	}
	m.result.Proposal.Offer = offer
}

// offerPlatform returns the flags that a first suggestion for whole namespaces proposes. It leaves out what they would refuse,
// so that the user can give all at once.
func (m *maker) offerPlatform(sightings []sighting, alike []pernamespace.GroupProposal) proposal.Offer {
	if m.result.Proposal.HasGrown || m.opts.Namespace != "" || m.opts.isTrial || len(m.namespacesWithPolicy(true)) == 0 {
		return nil
	}

	var recorded []*traffic.Connection
	for i := range sightings {
		if c := sightings[i].connection(); c != nil && sightings[i].passed {
			recorded = append(recorded, c)
		}
	}

	var groups proposal.Offer
	var grouped []string
	for _, p := range alike {
		if p.IsSeries() {
			groups = append(groups, proposal.OfferedName{Flag: "--group-namespaces", Name: p.Series.String(), Reason: "like namespaces"})
			grouped = append(grouped, p.Namespaces...)
		}
	}

	offer := slices.DeleteFunc(slices.Concat(m.offerTrust(recorded), m.offerOpenings(recorded, sightings)), func(o proposal.OfferedName) bool {
		namespace, _, _ := strings.Cut(o.Name, "/")
		return slices.Contains(grouped, namespace)
	})
	return append(offer, groups...)
}

func (m *maker) offerTrust(recorded []*traffic.Connection) (offer proposal.Offer) {
	for client, role := range m.inventory.Roles(recorded) {
		isTrusted := func(c trustedClient) bool { return c.name == client.ShortName() || c.name == client.Namespace }
		if _, err := m.workloadsNamed(client.Namespace, client.Name); err == nil && !slices.ContainsFunc(m.trust.after, isTrusted) {
			offer = append(offer, proposal.OfferedName{Flag: "--trust", Name: client.ShortName(), Reason: string(role)})
		}
	}
	slices.SortFunc(offer, func(a, b proposal.OfferedName) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Name, b.Name))
	})
	return offer
}

func (m *maker) offerOpenings(recorded []*traffic.Connection, sightings []sighting) (offer proposal.Offer) {
	for _, service := range inventory.SharedServices(recorded) {
		o, err := m.openingOf(service, sightings)
		if err != nil || slices.Contains(m.openedServices(), service) {
			continue
		}

		policy := m.coarse.policies[o.backends.Namespace]
		isLeftOut := func(w *workload) bool {
			return slices.ContainsFunc(w.pods, func(p *pod) bool { return o.backends.Selector.Matches(p.Labels) && !policy.pods.Matches(p.identity) })
		}
		if policy != nil && policy.obstacle == nil && !slices.ContainsFunc(m.byNamespace[policy.namespace], isLeftOut) {
			offer = append(offer, proposal.OfferedName{Flag: "--open-to-all", Name: service, Reason: "widely called"})
		}
	}
	return offer
}
