package suggest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// A client that calls so many workloads on one port may be a scraper.
const workloadsOfAScraper = 3

// scrape is the calls of one client to one port in a namespace.
type scrape struct {
	client    string // the id of its workload
	namespace string
	port      port
}

func scrapeOf(f flow) scrape { return scrape{f.from.id, f.to.namespace, f.port} }

// covers reports whether a namespace gets policies.
func (m *maker) covers(namespace string) bool {
	return m.opts.Namespace == "" || m.opts.Namespace == namespace
}

// isDeleted reports whether a policy in a namespace would fail kubectl apply.
func (m *maker) isDeleted(namespace string) bool {
	return m.inventory.LacksNamespace(namespace) && !m.nsGroups.isGroup(namespace)
}

// deniesByDefault also holds if an earlier run has closed the namespace, because its pods still need their rules.
func (m *maker) deniesByDefault(namespace string) bool {
	isAsked := m.opts.Layout.DefaultDeny && !m.isBesideGrouping(namespace)
	return isAsked || slices.ContainsFunc(m.suggestedBefore[namespace], func(o k8s.Object) bool { return o.Name == defaultDenyName })
}

// findScrapes finds the clients that collect from many workloads. A scraper calls pods and not their Services, and
// serves other namespaces than its own. An ingress controller does so too, but it is public.
func (m *maker) findScrapes() {
	hasRequests := map[scrape]bool{} // without a client; a rule for the whole port would override theirs
	for at := range m.requests {
		if w := m.groups[at.flow.to.id]; w != nil {
			hasRequests[scrape{namespace: w.namespace, port: at.flow.port}] = true
		}
	}

	for id, client := range m.groups {
		targets := map[port][]flow{}
		for _, f := range m.flows[side{id, types.Egress}] {
			isPlain := f.port.proto.HasPorts() && !f.port.isDNS() && !hasRequests[scrape{namespace: f.to.namespace, port: f.port}]
			isLocal := f.to.isPod() && f.to.cluster == m.cluster && f.from.cluster == m.cluster
			if isLocal && f.seen.service == "" && isPlain && !mayCallHeadlessService(f) {
				targets[f.port] = append(targets[f.port], f)
			}
		}

		for _, flows := range targets {
			leavesNamespace := slices.ContainsFunc(flows, func(f flow) bool { return f.to.namespace != client.namespace })
			if len(flows) < workloadsOfAScraper || !leavesNamespace || m.isPublic(client) {
				continue
			}
			for _, f := range flows {
				keepsSharedPolicy := m.isGivenGroup(client.namespace) && m.isBesideGrouping(f.to.namespace)
				if m.covers(f.to.namespace) && !keepsSharedPolicy {
					f.seen = f.seen.with(m.scrapes[scrapeOf(f)].seen)
					m.scrapes[scrapeOf(f)] = f
				}
			}
		}
	}
}

// mayCallHeadlessService reports whether a call of a pod's own address may be one of its Service. A port for metrics does not count.
func mayCallHeadlessService(f flow) bool {
	return slices.ContainsFunc(f.to.pod.served, func(served inventory.ServedPort) bool {
		return served.IsHeadless && portOf(served) == f.port && !strings.Contains(served.Name, "metrics")
	})
}

// listScrapers says what the shared policies open for each scraper.
func (m *maker) listScrapers() (lines []string) {
	namespaces := map[scrape][]string{} // by client and port
	for at := range m.scrapes {
		key := scrape{client: at.client, port: at.port}
		namespaces[key] = append(namespaces[key], at.namespace)
	}

	for at, names := range namespaces {
		slices.Sort(names)
		lines = append(lines, fmt.Sprintf("%s of all pods in %s, for %s, which --shared takes for a scraper",
			at.port, strings.Join(names, ", "), m.groups[at.client]))
	}
	slices.Sort(lines)
	return lines
}

func (m *maker) isPublic(w *workload) bool {
	for _, p := range w.pods {
		for _, served := range p.served {
			if slices.Contains(served.Clients, labels.NameWorld) {
				return true
			}
		}
	}
	return slices.ContainsFunc(m.flows[side{w.id, types.Ingress}], func(f flow) bool {
		return f.from.outside() || f.from.entity == labels.NameWorld
	})
}

// withoutScrapes leaves the scrapes of a subject to the shared policy. As a scraper, it may call whole namespaces.
func (m *maker) withoutScrapes(s *subject) {
	isScrape := func(f flow) bool {
		_, found := m.scrapes[scrapeOf(f)]
		return found
	}
	s.ingress = slices.DeleteFunc(s.ingress, isScrape)

	for i, f := range s.egress {
		if isScrape(f) {
			s.egress[i].to = &end{namespace: f.to.namespace, cluster: f.to.cluster, id: f.to.namespace}
		}
	}
}

// wholeNamespace returns a subject for all pods of a namespace.
func wholeNamespace(namespace, name string) subject {
	w := &workload{group: group{namespace: namespace}, name: "*"}
	return subject{group: w.group, workload: w, name: name}
}

// sharedPolicy allows DNS and scrapes for all pods of a namespace, also for later ones. It isolates none.
func (m *maker) sharedPolicy(namespace string) error {
	s := wholeNamespace(namespace, sharedName)
	for at, f := range m.scrapes {
		if at.namespace == namespace {
			s.ingress = append(s.ingress, f)
		}
	}

	if shared := m.growth.find(namespace, (*keptPolicy).isShared); shared != nil {
		return m.growShared(s, shared)
	}

	in := m.rules(s, types.Ingress)
	var out []rule
	if m.opts.DNS {
		out = append(out, m.dnsRule(s))
	}
	if len(in)+len(out) == 0 {
		return nil
	}

	p := m.ciliumPolicy(s, in, out)
	if len(in) > 0 {
		p.Spec.EnableDefaultDeny.Ingress = new(false)
		m.warnOfWidening(s, types.Ingress, "scrapes")
	}
	if len(out) > 0 {
		p.Spec.EnableDefaultDeny.Egress = new(false)
		m.warnOfWidening(s, types.Egress, "DNS")
	}
	return m.add(s, p)
}

// defaultDenyPolicy isolates all pods of a namespace. They keep DNS, so that their denied calls have names.
func (m *maker) defaultDenyPolicy(namespace string) error {
	if m.growth.find(namespace, func(k *keptPolicy) bool { return k.Name == defaultDenyName }) != nil {
		return nil
	}

	s := wholeNamespace(namespace, defaultDenyName)
	s.judged = map[types.Direction]bool{types.Ingress: true, types.Egress: true}
	for _, o := range m.suggestedBefore[namespace] {
		if o.Name == s.name {
			s.before = append(s.before, o.Resource)
		}
	}

	kind := m.opts.Kind
	if kind == "" {
		kind = s.kindBefore()
	}

	var out []rule
	if m.opts.DNS && (!m.opts.Layout.Shared || kind == k8s.KindNetworkPolicy) {
		out = append(out, m.dnsRule(s))
		m.warnOfWidening(s, types.Egress, "DNS")
	}
	if kind == k8s.KindNetworkPolicy {
		return m.add(s, m.networkPolicy(s, nil, out))
	}
	return m.add(s, m.ciliumPolicy(s, nil, out))
}

// warnOfUnrecorded names the workloads that only the default deny of their namespace isolates.
func (m *maker) warnOfUnrecorded(namespace string) {
	var unrecorded []string
	for _, w := range m.byNamespace[namespace] {
		if !w.isRecorded() && !m.growth.hasOwnPolicy(w) {
			unrecorded = append(unrecorded, w.String())
		}
	}

	if unrecorded != nil {
		slices.Sort(unrecorded)
		m.addWarning(warnings.Warning{Kind: warnings.DefaultDenied, Subject: strings.Join(unrecorded, ", ")})
	}
}

// warnOfWidening names the user's policies that isolate pods for which a policy of the namespace allows more.
func (m *maker) warnOfWidening(s subject, dir types.Direction, what string) {
	limited := map[string]bool{}
	for _, w := range m.byNamespace[s.namespace] {
		own := m.isolatedBy(w, dir)
		allowsAll := func(r types.Rule) bool {
			return r.Direction == dir && r.Verdict == types.Allow && r.Peers == nil && r.Ports == nil
		}
		if own != nil && !slices.ContainsFunc(own.Rules, allowsAll) {
			limited[own.Resource.String()] = true
		}
	}

	if len(limited) > 0 {
		isolating := some(slices.Sorted(maps.Keys(limited)), 10)
		m.warn(warnings.WidensIsolated, fmt.Sprintf("%s/%s (%s, beside %s)", s.namespace, s.name, what, isolating),
			"the policy %s/%s also allows %s for the pods that these policies isolate; if they must not, narrow its selector: %s",
			s.namespace, s.name, what, isolating)
	}
}
