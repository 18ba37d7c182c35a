package denials

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/util/spell"
)

// rememberForOffer keeps the client of a call into a coarse namespace.
func (p *planner) rememberForOffer(d denial) {
	if client := d.Client(); p.offered[client] == nil && mesh.PeerOf(d.Example.FromPod) == "" {
		p.offered[client] = d.From
	}
}

// offerLastingRights names the flags with which the remembered clients would need no further repair.
func (p *planner) offerLastingRights() {
	if len(p.offered) == 0 {
		return
	}

	groups := pernamespace.GroupsOf(p.Policies.Policies)
	roles := p.rolesOfOffered()
	proposals := pernamespace.ProposeGroups(p.groupCandidates())

	for client, end := range p.offered {
		own, _ := labels.ParseArray(end.Labels...) // the connection was judged with them
		isMember := func(g pernamespace.Group) bool { return g.Has(pernamespace.NamespaceLabelsOf(own)) }
		if slices.ContainsFunc(groups, isMember) {
			continue
		}

		if role := roles[client]; role != "" && !pernamespace.IsTrusted(own, p.Policies.Policies) {
			p.note("%s (%s) needs a rule for each new port; to let it call every port instead, run weir policy suggest --live --output-dir DIR --trust %[1]s",
				client.ShortName(), role)
		}
		for _, alike := range proposals {
			if alike.IsSeries() && slices.Contains(alike.Namespaces, client.Namespace) {
				p.note("%s are alike; to give the next such namespace their rights, run weir policy suggest --live --output-dir DIR --group-namespaces %s",
					spell.FirstFew(alike.Namespaces, 3), alike.Series)
			}
		}
	}
}

// rolesOfOffered counts the denied calls of these clients too, because a controller that has moved has no others.
// The user has chosen them.
func (p *planner) rolesOfOffered() map[workload]inventory.Role {
	recorded := slices.Clone(p.all)
	for i, c := range recorded {
		if !c.Passed() && p.offered[c.Client()] != nil {
			recorded[i] = &traffic.Connection{Row: c.Row}
		}
	}
	return p.Cluster.Roles(recorded)
}

// groupCandidates returns the recorded namespaces.
func (p *planner) groupCandidates() []pernamespace.GroupCandidate {
	byName := map[string]pernamespace.GroupCandidate{}
	for _, pod := range p.pods {
		if pod.workload == (workload{}) {
			continue
		}

		naming := map[string]string{}
		for _, l := range pod.labels {
			if inventory.IsNamingKey(l.Key) {
				naming[l.Key] = l.Value
			}
		}
		owner := pod.workload.Kind + "/" + pod.workload.Name
		if pod.workload.Kind == "Pod" {
			owner = ""
		}

		n := byName[pod.workload.Namespace]
		n.Name, n.Labels = pod.workload.Namespace, pernamespace.NamespaceLabelsOf(pod.labels)
		n.Add(owner, naming)
		byName[n.Name] = n
	}
	return slices.Collect(maps.Values(byName))
}
