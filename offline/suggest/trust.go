package suggest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// trustedClient is the pods of one namespace that may call every port of the coarse namespaces.
type trustedClient struct {
	name     string             // NAMESPACE or NAMESPACE/WORKLOAD, as the user gave it
	selector inventory.Selector // empty for a whole namespace
}

// String returns the client as the annotation has it.
func (c trustedClient) String() string { return strings.TrimSpace(c.name + " " + c.selector.String()) }

func (c trustedClient) namespace() string {
	namespace, _, _ := strings.Cut(c.name, "/")
	return namespace
}

// trustedClients is sorted by String, and has no repeats.
type trustedClients []trustedClient

func (all trustedClients) has(c trustedClient) bool {
	return slices.ContainsFunc(all, func(other trustedClient) bool { return other.String() == c.String() })
}

func (all trustedClients) with(c trustedClient) trustedClients {
	if !all.has(c) {
		all = append(slices.Clip(all), c)
		slices.SortFunc(all, func(a, b trustedClient) int { return cmp.Compare(a.String(), b.String()) })
	}
	return all
}

func (all trustedClients) without(leaves func(trustedClient) bool) trustedClients {
	return slices.DeleteFunc(slices.Clone(all), leaves)
}

// annotation returns the value of proposal.Trusted.
func (all trustedClients) annotation() string {
	var entries []string
	for _, c := range all {
		entries = append(entries, c.String())
	}
	return strings.Join(entries, "; ")
}

// listedIn undoes annotation for a policy.
func listedIn(o k8s.Object) (all trustedClients) {
	meta, _ := inventory.Subject(o)
	for entry := range strings.SplitSeq(meta.Annotations[proposal.Trusted], ";") {
		if name, selector, _ := strings.Cut(strings.TrimSpace(entry), " "); name != "" {
			all = all.with(trustedClient{name, inventory.ParseSelector(selector)})
		}
	}
	return all
}

// trustChoice is whom the user trusts.
type trustChoice struct {
	before, after trustedClients
	inNamespace   map[string]trustedClients // those that have their rule in a kept policy
	isGivenAnew   bool                      // this run has written a rule for one
}

// hasPlatformFlags reports whether the options change whom the directory trusts, or what it opens to all.
func (o Options) hasPlatformFlags() bool {
	return len(o.Layout.Trust)+len(o.Layout.OpenToAll)+len(o.Layout.Revoke) > 0
}

// readPlatformChoices finds what the directory remembers, and applies Layout.Revoke.
func (m *maker) readPlatformChoices() error {
	switch {
	case !m.opts.hasPlatformFlags() || m.opts.isTrial:
	case m.opts.Namespace != "":
		return fmt.Errorf("--trust, --open-to-all and --revoke concern all namespaces, but this run is only for %s; leave out -n, or use a whole record", m.opts.Namespace)
	case !m.coarse.isUsed:
		return errors.New("--trust, --open-to-all and --revoke are for the policies of whole namespaces; give --per-namespace")
	}

	m.rememberTrust()
	known := m.endOpenings()
	for _, c := range m.trust.before {
		known = append(known, c.name)
	}
	for _, name := range m.opts.Layout.Revoke {
		if !slices.Contains(known, name) && !m.opts.isTrial {
			return fmt.Errorf("--revoke: the directory neither trusts nor opens %q; it has %s", name, cmp.Or(fewOf(known), "no such choice"))
		}
	}
	return nil
}

// rememberTrust reads the annotations of the directory. Those of the cluster do not count, because a tenant who may write
// policies could then give a client the right to all namespaces. Neither does a client whose rules are all removed.
func (m *maker) rememberTrust() {
	for namespace, earlier := range m.suggestedBefore {
		i := m.earlierNamespacePolicy(namespace)

		// Only a coarse policy has lost the cluster's annotation on its way into the directory; see updateKeptTrust.
		if i < 0 || !m.isInDirectory(earlier[i]) || !m.isCoarsePolicy(earlier[i]) {
			continue
		}
		for _, c := range listedIn(earlier[i]) {
			if m.positionOfTrust(earlier[i], c) >= 0 {
				m.trust.before = m.trust.before.with(c)
			}
		}
	}
}

// chooseTrusted applies the flags to what the directory remembers. A name that is given again gets its present selector.
func (m *maker) chooseTrusted() error {
	layout := m.opts.Layout
	m.trust.after = m.trust.before.without(func(c trustedClient) bool {
		if m.isDeleted(c.namespace()) { // a new namespace of that name would get the right
			m.note("%s is no longer trusted, because its namespace is deleted", c.name)
			return true
		}
		return slices.Contains(layout.Revoke, c.name) || slices.Contains(layout.Trust, c.name)
	})

	for _, name := range layout.Trust {
		clients, err := m.clientsNamed(name)
		if err != nil && !m.opts.isTrial {
			return fmt.Errorf("--trust %q: %w", name, err)
		}
		for _, c := range clients {
			m.trust.after = m.trust.after.with(c)
		}
	}
	return nil
}

// clientsNamed returns several clients if the pods of a workload have several roles.
func (m *maker) clientsNamed(name string) (clients trustedClients, _ error) {
	namespace, workloadName, namesWorkload := strings.Cut(name, "/")
	_, isKnown := m.nsGroups.labels[namespace]
	switch {
	case m.isDeleted(namespace) || (!isKnown && m.inventory.Members(namespace) == nil):
		return nil, errors.New("no such namespace is known; give NAMESPACE or NAMESPACE/WORKLOAD")
	case !namesWorkload:
		return trustedClients{{name: name}}, nil
	}

	workloads, err := m.workloadsNamed(namespace, workloadName)
	for _, w := range workloads {
		clients = clients.with(trustedClient{name, w.selector})
		m.coarse.selected[w] = true
	}
	return clients, err
}

// workloadsNamed fails unless it finds one, and each has a selector that keeps its neighbours out.
func (m *maker) workloadsNamed(namespace, name string) (found []*workload, _ error) {
	if m.nsGroups.ofMember[namespace] != "" {
		return nil, errors.New("the workloads of a group are not told apart by their namespaces; give only the namespace")
	}

	var others []string
	for _, w := range m.groups {
		isOwner := func(owner string) bool { return path.Base(owner) == name }
		switch {
		case w.namespace != namespace:
		case w.name != name && !slices.ContainsFunc(w.owners(), isOwner):
			others = append(others, w.name)
		case w.selector.IsOpen():
			return nil, errors.New("its pods have no label that stays; give them one, or give only the namespace")
		default:
			found = append(found, w)
		}
	}
	if found == nil {
		return nil, fmt.Errorf("no such workload is known; %s has %s", namespace, cmp.Or(fewOf(others), "none"))
	}
	return found, nil
}

// trustedBy returns the clients that need a rule in a namespace. Its own pods need none.
func (m *maker) trustedBy(namespace string) trustedClients {
	return m.trust.after.without(func(c trustedClient) bool { return c.namespace() == namespace })
}

// trustRule names the client's namespace by its name, which no label of a pod or a namespace can imitate.
func (m *maker) trustRule(c trustedClient) rule {
	peer := Pods{Cluster: m.cluster, Namespace: c.namespace(), Selector: c.selector}.end()
	return rule{peers: []end{peer}, comment: c.name + " is trusted on every port"}
}

// writtenTrust returns trustRule as the policy of a namespace has it.
func (m *maker) writtenTrust(namespace string, c trustedClient) api.IngressRule {
	return m.quiet().ciliumPolicy(wholeNamespace(namespace, pernamespace.Name), []rule{m.trustRule(c)}, nil).Spec.Ingress[0]
}

// positionOfTrust returns that of a client's rule in the policy of a namespace, or -1.
func (m *maker) positionOfTrust(policy k8s.Object, c trustedClient) int {
	wanted := m.writtenTrust(policy.Namespace, c)
	return slices.IndexFunc(policy.Value.(*api.CiliumNetworkPolicy).Spec.Ingress, func(r api.IngressRule) bool { return reflect.DeepEqual(r, wanted) })
}

// updateKeptTrust brings the choice into the kept policies of all coarse namespaces. That includes those which this record
// lacks, because a later run would take a revoked client from their files again.
func (m *maker) updateKeptTrust() {
	for _, namespace := range slices.Sorted(maps.Keys(m.suggestedBefore)) {
		for _, k := range m.growth.find(namespace, func(k *keptPolicy) bool { return m.isCoarsePolicy(k.Object) }) {
			if m.covers(namespace) {
				m.updateTrustOf(k)
			}
		}
	}
}

func (m *maker) updateTrustOf(k *keptPolicy) {
	spec := k.Value.(*api.CiliumNetworkPolicy).Spec
	listed := listedIn(k.Object)

	// A rule for a workload must not seem to cover its whole namespace, so withoutPlatformCalls decides what these cover.
	for _, c := range listed {
		at := m.positionOfTrust(k.Object, c)
		k.before.Rules = slices.DeleteFunc(k.before.Rules, func(r types.Rule) bool {
			return r.Ref.Section == types.SectionIngress && r.Ref.Index == at && m.trust.before.has(c)
		})
	}

	for _, c := range listed {
		if at := m.positionOfTrust(k.Object, c); at >= 0 && m.trust.before.has(c) && !m.trust.after.has(c) {
			spec.Ingress = slices.Delete(spec.Ingress, at, at+1)
			k.Comments[types.Ingress] = slices.Delete(k.Comments[types.Ingress], at, at+1)
			k.Removed = append(k.Removed, at)
		}
	}

	var given trustedClients
	mayGrow := m.mayGrow(k)
	for _, c := range m.trustedBy(k.Namespace) {
		switch {
		case m.positionOfTrust(k.Object, c) >= 0:
		case listed.has(c) && m.trust.before.has(c): // the user has removed the rule from this namespace
			given = given.with(c)
			continue
		case !mayGrow:
			continue
		default:
			spec.Ingress = append(spec.Ingress, m.writtenTrust(k.Namespace, c))
			k.Comments[types.Ingress] = append(k.Comments[types.Ingress], m.trustRule(c).comment)
			k.Added[types.Ingress]++
			m.trust.isGivenAnew = true
		}
		given = given.with(c)
		m.trust.inNamespace[k.Namespace] = m.trust.inNamespace[k.Namespace].with(c)
	}

	if given.annotation() != listed.annotation() {
		annotateTrust(k.Value.(*api.CiliumNetworkPolicy), given)
		k.HasNewTrust = true
	}
}

// mayGrow reports whether a further rule in the kept policy of a namespace reaches no pod that the user has closed.
// The selector is narrowed only if the namespace gets policies in this run.
func (m *maker) mayGrow(k *keptPolicy) bool {
	policy := m.newNamespacePolicy(k.Namespace, pernamespace.OfPods(k.before.Subject))
	isNarrowed := m.byNamespace[k.Namespace] != nil && !m.isDeleted(k.Namespace)
	return policy.obstacle == nil && (policy.closing == nil || isNarrowed)
}

func annotateTrust(p *api.CiliumNetworkPolicy, clients trustedClients) {
	annotations := map[string]string{}
	maps.Copy(annotations, p.Annotations) // a kept policy shares them with the input
	delete(annotations, proposal.Trusted)
	if len(clients) > 0 {
		annotations[proposal.Trusted] = clients.annotation()
	}
	p.Annotations = annotations
}

// trustedIn returns the clients that have their rule in the policy of a namespace after this run.
func (m *maker) trustedIn(policy *namespacePolicy) trustedClients {
	if policy.kept != nil {
		return m.trust.inNamespace[policy.namespace]
	}
	return m.trustedBy(policy.namespace)
}

// isTrusted reports whether one of some clients has all pods for which an end stands.
func (m *maker) isTrusted(from *end, clients trustedClients) bool {
	return from.pod != nil && from.cluster == m.cluster && slices.ContainsFunc(clients, func(c trustedClient) bool {
		isOther := func(p *pod) bool { return !c.selector.Matches(p.Labels) }
		return c.namespace() == from.namespace && !slices.ContainsFunc(from.pods(), isOther)
	})
}

// pods returns those for which the end of a flow stands.
func (e *end) pods() []*pod {
	if w := e.workload(); w != nil {
		return w.pods
	}
	return []*pod{e.pod}
}

// withoutPlatformCalls removes the flows into a namespace that a trusted client makes, or that go to an opened Service.
func (m *maker) withoutPlatformCalls(flows []flow, policy *namespacePolicy) []flow {
	trusted, openings := m.trustedIn(policy), m.openingsIn(policy.namespace)
	return slices.DeleteFunc(flows, func(f flow) bool { return m.isTrusted(f.from, trusted) || m.isOpened(f, openings) })
}

// listTrusted says who may call every port. A later run repeats that only if it has written such a rule.
func (m *maker) listTrusted() (lines []string) {
	var names []string
	for _, c := range m.trust.after {
		names = append(names, c.name)
	}
	if names == nil || len(m.namespacesWithPolicy(true)) == 0 {
		return nil
	}

	line := "every port, for the trusted " + strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	if !m.trust.isGivenAnew {
		m.standing(line)
	}
	return []string{line}
}
