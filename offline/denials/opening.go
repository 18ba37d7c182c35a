package denials

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Opening is what a workload may do while it learns.
type Opening struct {
	Workload history.Workload
	Selector string   // of its pods, for people
	Callers  []string // that it admits
	DNS      []string // the name servers that it may ask besides pods
	Cut      []string // the other callers that reach it today, only because nothing isolates it
	Warnings []string
	Engine   string // another plugin whose NetworkPolicies still apply

	specs []api.Rule
}

// Opening prepares the learning of the request's workload. It changes nothing.
func (q Request) Opening() (Opening, error) {
	l, err := q.newLearner()
	if err != nil {
		return Opening{}, err
	}

	pods := inNamespace(l.own.selector, l.own.Namespace)
	o := Opening{
		Workload: l.workload,
		Selector: l.podSelector,
		Engine:   q.Engine.Name,
		specs:    []api.Rule{learnerSpec(pods, l.nameServerPods()), serversSpec(pods), namesSpec()},
	}
	l.allowNameServers(&o)
	if err := l.admitCallers(&o, pods); err != nil {
		return Opening{}, fmt.Errorf("--from: %w", err)
	}

	o.Warnings = sortedOnce(l.plan.Warnings)
	o.Cut, err = l.cutCallers()
	return o, err
}

// Policy returns the object for the API server.
func (o Opening) Policy(deadline time.Time) *api.CiliumClusterwideNetworkPolicy {
	return &api.CiliumClusterwideNetworkPolicy{
		TypeMeta: metav1.TypeMeta{APIVersion: api.APIVersion, Kind: learning.Kind},
		ObjectMeta: metav1.ObjectMeta{
			Name:        learning.Name,
			Annotations: map[string]string{learning.Annotation: deadline.UTC().Format(time.RFC3339)},
		},
		Specs: o.specs,
	}
}

func inNamespace(s metav1.LabelSelector, namespace string) metav1.LabelSelector {
	s = *s.DeepCopy()
	return *metav1.AddLabelToSelector(&s, "k8s:"+labels.KeyPodNamespace, namespace)
}

// openSpec begins a spec that isolates no pod.
func openSpec(pods metav1.LabelSelector) api.Rule {
	return api.Rule{EndpointSelector: &pods, EnableDefaultDeny: api.DefaultDeny{Ingress: new(false), Egress: new(false)}}
}

// learnerSpec opens the learner's egress, and isolates its ingress: it can reach everything, so nobody else may reach it.
func learnerSpec(pods metav1.LabelSelector, nameServers []metav1.LabelSelector) api.Rule {
	blocks := []api.CIDRRule{{CIDR: "0.0.0.0/0"}, {CIDR: "::/0"}}
	for _, p := range learning.Unopened() {
		block := &blocks[0]
		if p.Addr().Is6() {
			block = &blocks[1]
		}
		block.Except = append(block.Except, p.String())
	}

	spec := openSpec(pods)
	spec.EnableDefaultDeny.Ingress = new(true)
	spec.Egress = []api.EgressRule{
		{EgressPeers: api.EgressPeers{ToCIDRSet: blocks}},
		lookupsAt(api.EgressPeers{ToEndpoints: nameServers}),
	}
	return spec
}

// lookupsAt allows all queries to some servers. They pass the proxy, so that the calls that follow have names.
func lookupsAt(servers api.EgressPeers) api.EgressRule {
	lookups := api.PortRule{
		Ports: []api.PortProtocol{{Port: "53", Protocol: "UDP"}, {Port: "53", Protocol: "TCP"}},
		Rules: &api.L7Rules{DNS: []api.FQDNSelector{{MatchPattern: string(types.AnyName)}}},
	}
	return api.EgressRule{EgressPeers: servers, ToPorts: []api.PortRule{lookups}}
}

// allowNameServers lets the learner ask those of the record that are no pods.
func (l *learner) allowNameServers(o *Opening) {
	for _, server := range l.clusterDNS {
		peers := api.EgressPeers{ToEntities: server.Entities}
		if addr := server.Addr; addr.IsValid() {
			peers.ToCIDR = []string{netip.PrefixFrom(addr, addr.BitLen()).String()}
		} else if server.Entities == nil {
			continue // nameServerPods has it
		}

		o.DNS = append(o.DNS, server.Name)
		o.specs[0].Egress = append(o.specs[0].Egress, lookupsAt(peers))
	}
}

// nameServerPods selects the namespaces that serve DNS to others. A DNS rule for all pods would let any of them
// give a link-local address to a name that the learner's own toFQDNs rules allow.
func (l *learner) nameServerPods() (pods []metav1.LabelSelector) {
	namespaces := []string{metav1.NamespaceSystem}
	for _, c := range l.all {
		if server := c.To.Namespace(); isDNS(c) && c.Passed() && c.ViaService && server != "" && server != c.From.Namespace() {
			namespaces = append(namespaces, server)
		}
	}

	for _, namespace := range sortedOnce(namespaces) {
		pods = append(pods, inNamespace(metav1.LabelSelector{}, namespace))
	}
	return pods
}

func serversSpec(learner metav1.LabelSelector) api.Rule {
	spec := openSpec(metav1.LabelSelector{})
	spec.Ingress = []api.IngressRule{{IngressPeers: api.IngressPeers{FromEndpoints: []metav1.LabelSelector{learner}}}}
	return spec
}

// namesSpec makes the agents keep the name of each address in use, so that an open connection goes on under its new
// toFQDNs rule. It selects no pod, because a name may lead to a link-local address.
func namesSpec() api.Rule {
	noPod := metav1.LabelSelectorRequirement{Key: "k8s:" + labels.KeyPodNamespace, Operator: metav1.LabelSelectorOpDoesNotExist}
	spec := openSpec(metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{noPod}})
	spec.Egress = []api.EgressRule{{EgressPeers: api.EgressPeers{ToFQDNs: []api.FQDNSelector{{MatchPattern: string(types.AnyName)}}}}}
	return spec
}

// admitCallers opens both ends for the callers that the user has named.
func (l *learner) admitCallers(o *Opening, learner metav1.LabelSelector) error {
	admit := func(name string, peers api.IngressPeers, ports ...api.PortRule) {
		o.Callers = append(o.Callers, name)
		o.specs[0].Ingress = append(o.specs[0].Ingress, api.IngressRule{IngressPeers: peers, ToPorts: ports})
	}

	for _, entity := range l.callers.entities {
		admit(entity, api.IngressPeers{FromEntities: []string{entity}})
	}
	if ports := l.publicPorts(); ports != nil && slices.Contains(l.callers.entities, labels.NameWorld) {
		admit("the nodes that forward clients to its public ports", api.IngressPeers{FromEntities: []string{labels.NameRemoteNode}}, ports...)
	}
	for _, block := range l.callers.blocks {
		admit(block.Masked().String(), api.IngressPeers{FromCIDR: []string{block.Masked().String()}})
	}

	alphabetically := func(a, b workload) int { return cmp.Compare(a.String(), b.String()) }
	for _, w := range slices.SortedFunc(maps.Keys(l.callers.workloads), alphabetically) {
		chosen, err := l.selectable(w)
		if err != nil {
			return err
		}
		pods := inNamespace(chosen.Selector.LabelSelector(), w.Namespace)
		admit(w.String(), api.IngressPeers{FromEndpoints: []metav1.LabelSelector{pods}})

		spec := openSpec(pods)
		spec.Egress = []api.EgressRule{{EgressPeers: api.EgressPeers{ToEndpoints: []metav1.LabelSelector{learner}}}}
		o.specs = append(o.specs, spec)
	}
	return nil
}

// publicPorts returns those of the learner to which a node port, a load balancer or an external IP leads.
func (l *learner) publicPorts() (rules []api.PortRule) {
	var ports []api.PortProtocol
	for _, m := range l.Cluster.Members(l.workload.Namespace) {
		if m.Workload(l.workload.Namespace) != l.workload {
			continue
		}

		for _, served := range m.Ports {
			port := api.PortProtocol{Port: fmt.Sprint(served.Port), Protocol: served.Protocol.String()}
			if slices.Contains(served.Clients, labels.NameWorld) && !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}

	for some := range slices.Chunk(ports, api.MaxPorts) {
		rules = append(rules, api.PortRule{Ports: some})
	}
	return rules
}

func (l *learner) cutCallers() (names []string, err error) {
	unnamed := slices.DeleteFunc(slices.Clone(l.all), func(c *traffic.Connection) bool {
		return !c.Passed() || c.From.IsUnknownPod() || !l.isToLearner(&c.Row) || l.isWanted(&c.Row)
	})
	working, err := l.stillAllowed(unnamed)
	if err != nil {
		return nil, err
	}

	cut, err := l.deniedAtIngress(working)
	for _, d := range cut {
		names = append(names, d.Caller())
	}
	return sortedOnce(names), err
}
