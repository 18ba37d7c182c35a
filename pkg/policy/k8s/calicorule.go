package k8s

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// everywhere holds all addresses, by ipVersion.
var everywhere = map[int]netip.Prefix{4: netip.MustParsePrefix("0.0.0.0/0"), 6: netip.MustParsePrefix("::/0")}

// rule translates a rule. own narrows the pods to which it applies; nil: all of the policy.
func (c calicoTranslator) rule(r *calico.Rule, dir types.Direction, index int, path string) (rule types.Rule, own *calico.Selector) {
	rule = types.Rule{Ref: c.ref(dir.String(), index, path), Direction: dir, Tier: types.TierCalico}
	switch r.Action {
	case calico.Allow:
		rule.Verdict = types.Allow
	case calico.Deny:
		rule.Verdict = types.Deny
	case calico.Pass:
		rule.Verdict = types.Pass
	default:
		c.fail(path+".action", "%q is not known; give Allow, Deny, Pass or Log", clip(r.Action))
	}
	c.refuseUnsupported(r, path)

	self, selfPath := &r.Destination, path+".destination"
	other, otherPath := &r.Source, path+".source"
	if dir == types.Egress {
		self, other = other, self
		selfPath, otherPath = otherPath, selfPath
	}
	if self.HasSelector() {
		own = new(c.selectorOf(self, selfPath))
	}
	if self.Services != nil {
		c.fail(selfPath+".services", "can name only the other end of a connection; remove it")
	}

	rule.Ports = c.rulePorts(r, path)
	rule.Peers = c.rulePeers(other, otherPath)
	if other.Services != nil {
		var ports []types.Port
		rule.Peers, ports = c.backends(other, otherPath)
		if dir == types.Egress {
			rule.Ports = c.onServicePorts(r, rule.Ports, ports, otherPath)
		}
	}

	// The protocol ICMP implies its family.
	onlyICMP := len(rule.Ports) > 0 && rule.Ports[0].Proto.IsICMP()
	if family := c.family(r, self, path, selfPath); family.IsValid() && !onlyICMP {
		rule.Peers = c.inFamily(rule.Peers, family, path)
	}
	return rule, own
}

func (c calicoTranslator) refuseUnsupported(r *calico.Rule, path string) {
	for _, f := range []struct {
		field string
		given bool
		why   string
	}{
		{"http", r.HTTP != nil, "a service mesh enforces these rules"},
		{"notProtocol", r.NotProtocol != nil, "Weir's rules cannot exclude a protocol"},
		{"notICMP", r.NotICMP != nil, "Weir's rules cannot exclude a type of ICMP"},
		{"icmp.code", r.ICMP != nil && r.ICMP.Code != nil, "Weir's rules have no ICMP codes"},
		{"source.ports", len(r.Source.Ports) > 0, "Weir's rules have no source ports"},
		{"source.notPorts", len(r.Source.NotPorts) > 0, "Weir's rules have no source ports"},
		{"source.domains", len(r.Source.Domains) > 0, "it belongs to Calico's paid editions"},
		{"destination.domains", len(r.Destination.Domains) > 0, "it belongs to Calico's paid editions"},
	} {
		if f.given {
			c.unsupported(path+"."+f.field, f.why)
		}
	}
}

// selectorOf joins the selectors of one end. Unless they choose namespaces, they are about that of the policy.
func (c calicoTranslator) selectorOf(e *calico.Entity, path string) calico.Selector {
	all := []calico.Selector{
		c.parse(e.Selector, calico.OfEndpoints, path+".selector"),
		c.parse(e.NamespaceSelector, calico.OfNamespaces, path+".namespaceSelector"),
	}
	if e.NotSelector != "" {
		all = append(all, c.parse(e.NotSelector, calico.OfEndpoints, path+".notSelector").Not())
	}
	if e.NamespaceSelector == "" && c.object.Namespace != "" {
		all = append(all, calico.InNamespace(c.object.Namespace))
	}

	if accounts := e.ServiceAccounts; accounts != nil {
		all = append(all, c.parse(accounts.Selector, calico.OfAccounts, path+".serviceAccounts.selector"))
		if len(accounts.Names) > 0 {
			all = append(all, calico.UnderAccount(accounts.Names))
		}
	}
	return calico.And(all...)
}

// rulePeers returns nil for an end without conditions.
func (c calicoTranslator) rulePeers(e *calico.Entity, path string) []types.Peer {
	switch {
	case e.HasSelector() && e.HasNets():
		c.unsupported(path, "one end has both a selector and nets")
		return nil
	case e.HasNets():
		return c.netPeers(e, path)
	case !e.HasSelector():
		return nil
	}

	selector := c.selectorOf(e, path)
	terms := c.terms(selector, path)
	peers := []types.Peer{}
	for _, term := range terms {
		peers = append(peers, types.Peer{Labels: new(labels.NewSelector(c.inCluster(term.Requirements())...))})
	}

	// A notSelector alone also matches all that has no labels.
	positive := *e
	positive.NotSelector = ""
	if c.object.Namespace == "" && !positive.HasSelector() {
		if _, sets := c.known.Blocks(selector.Not()); sets > 0 {
			c.unsupported(path+".notSelector", "it stands alone and matches a network set")
		}
		return append(peers, reservedPeers(labels.NameWorld, labels.NameWorldIPv4, labels.NameWorldIPv6, labels.NameHost, labels.NameRemoteNode, labels.NameKubeAPIServer)...)
	}

	blocks, sets := c.known.Blocks(selector)
	if len(terms)+sets == 0 {
		c.note(path, diagnosis.Parts{
			Cause: "matches no pod and no network set of the input, and host endpoints are not judged",
			Fix:   "add the set, or correct the selector",
		})
	}
	return append(peers, blockPeers(blocks, nil)...)
}

func (c calicoTranslator) netPeers(e *calico.Entity, path string) []types.Peer {
	nets := c.prefixes(e.Nets, path+".nets")
	except := c.prefixes(e.NotNets, path+".notNets")
	all := slices.Concat(nets, except)
	if slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Addr().Is4() != all[0].Addr().Is4() }) {
		c.fail(path, "has both IPv4 and IPv6 blocks, which Calico refuses; write two rules")
	}

	if len(nets) == 0 && len(except) > 0 { // Calico applies the rule only to the family of its blocks
		nets = []netip.Prefix{netip.PrefixFrom(except[0].Addr(), 0).Masked()}
	}
	return blockPeers(nets, except)
}

func (t *translator) prefixes(texts []string, path string) (out []netip.Prefix) {
	for i, text := range texts {
		if p, ok := t.prefix(text, element(path, i), true); ok {
			out = append(out, p)
		}
	}
	return out
}

// blockPeers returns blocks that also match pods and nodes. The result is never nil.
func blockPeers(blocks, except []netip.Prefix) []types.Peer {
	peers := []types.Peer{}
	for _, p := range blocks {
		if b := without(p, except); b != nil {
			b.Pods = true
			peers = append(peers, types.Peer{CIDR: b})
		}
	}
	return peers
}

// family returns all addresses of the one family to which ipVersion or the nets of the pod's own end
// limit a rule; not valid: there is no such limit.
func (c calicoTranslator) family(r *calico.Rule, self *calico.Entity, path, selfPath string) netip.Prefix {
	family, known := everywhere[r.IPVersion]
	if !known && r.IPVersion != 0 {
		c.fail(path+".ipVersion", "is %d; give 4 or 6", r.IPVersion)
	}

	nets := c.prefixes(self.Nets, selfPath+".nets")
	if i := slices.IndexFunc(nets, func(p netip.Prefix) bool { return p.Bits() == 0 }); i >= 0 && len(self.NotNets) == 0 {
		return nets[i]
	}
	if self.HasNets() {
		c.unsupported(selfPath, "Weir's rules cannot depend on the address of the pod itself")
	}
	return family
}

func (c calicoTranslator) inFamily(peers []types.Peer, family netip.Prefix, path string) []types.Peer {
	if peers == nil {
		return blockPeers([]netip.Prefix{family}, nil)
	}
	if slices.ContainsFunc(peers, func(p types.Peer) bool { return p.CIDR == nil }) {
		c.unsupported(path, "it limits a selector or a Service to IPv4 or IPv6")
		return nil
	}
	return slices.DeleteFunc(peers, func(p types.Peer) bool { return !p.CIDR.Prefix.Overlaps(family) })
}

// backends returns those of a Service, and the ports on which they serve it. Neither is nil.
func (c calicoTranslator) backends(e *calico.Entity, path string) ([]types.Peer, []types.Port) {
	namespace := cmp.Or(e.Services.Namespace, c.object.Namespace)
	switch {
	case e.HasSelector() || e.HasNets():
		c.fail(path+".services", "cannot be combined with selectors or nets; write two rules")
	case e.Services.Name == "" || namespace == "":
		c.fail(path+".services", "is incomplete; give name and namespace")
	}

	key := namespace + "/" + e.Services.Name
	c.use(KindService, key)
	service := c.refs.Services[key]
	switch {
	case key == workload.APIServerService && (service == nil || len(service.Slices) == 0):
		return reservedPeers(labels.NameKubeAPIServer), usualAPIServerPorts
	case service == nil:
		c.miss(KindService, key, path+".services")
		return []types.Peer{}, []types.Port{}
	}

	peers := c.behind(service)
	for _, p := range peers {
		if p.CIDR != nil {
			p.CIDR.Pods = true
		}
	}
	return peers, backendPorts(service)
}
