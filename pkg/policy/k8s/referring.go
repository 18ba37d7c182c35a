package k8s

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// cidrRule translates a member of a CIDRSet: a block, or the blocks of groups.
func (t *translator) cidrRule(c *api.CIDRRule, verdict types.Verdict, path string) []types.Peer {
	given := ""
	for _, field := range []struct {
		name string
		is   bool
	}{
		{"cidr", c.CIDR != ""}, {"cidrGroupRef", c.CIDRGroupRef != ""}, {"cidrGroupSelector", c.CIDRGroupSelector != nil},
	} {
		if !field.is {
			continue
		}
		if given != "" {
			t.fail(path+"."+field.name, "cannot be combined with %s; write two members", given)
		}
		given = field.name
	}
	var groups []*workload.CIDRGroup
	switch given {
	case "cidrGroupRef":
		g := t.refs.Groups[c.CIDRGroupRef]
		t.use(api.KindCIDRGroup, c.CIDRGroupRef)
		if g == nil {
			t.miss(api.KindCIDRGroup, c.CIDRGroupRef, path+".cidrGroupRef")
		} else {
			groups = append(groups, g)
		}
	case "cidrGroupSelector":
		t.use(api.KindCIDRGroup, "")
		s := t.objects(c.CIDRGroupSelector, path+".cidrGroupSelector", labels.SourceAny, "cidrgroup")
		for _, g := range sorted(t.refs.Groups) {
			if s.Matches(labelArray(g.Labels)) {
				groups = append(groups, g)
			}
		}
	case "":
		t.fail(path, "selects no address; give cidr, cidrGroupRef or cidrGroupSelector")
	default:
		if b := t.block(c.CIDR, c.Except, path+".cidr", path+".except", false); b != nil {
			return []types.Peer{{CIDR: b}}
		}
		return nil
	}
	var except []netip.Prefix
	for i, e := range c.Except {
		if p, ok := t.prefix(e, fmt.Sprintf("%s.except[%d]", path, i), false); ok {
			except = append(except, p)
		}
	}
	var out []types.Peer
	for _, g := range groups {
		blocks := g.Blocks
		if g.Refused && verdict == types.Deny {
			blocks = slices.Concat(blocks, everyAddress)
		}
		for _, p := range blocks {
			if b := without(p, except); b != nil {
				out = append(out, types.Peer{CIDR: b})
			}
		}
	}
	return out
}

// without returns a block of a group with the excepts that are inside it, or nil if an
// except covers the whole block. The excepts apply to every block of the group.
func without(p netip.Prefix, except []netip.Prefix) *types.CIDRPeer {
	b := &types.CIDRPeer{Prefix: p}
	for _, e := range except {
		switch {
		case e.Bits() <= p.Bits() && e.Contains(p.Addr()):
			return nil
		case p.Contains(e.Addr()):
			b.Except = append(b.Except, e)
		}
	}
	return b
}

// objects reads a selector for objects that are not pods. In cilium.io, a key may begin with one
// of the sources.
func (t *translator) objects(s *metav1.LabelSelector, path string, sources ...string) labels.Selector {
	return labels.NewSelector(t.requirements(s, path, func(key string) (string, string, string) {
		if source, name, ok := strings.Cut(key, ":"); ok && isCilium(t.object.Kind) && slices.Contains(sources, source) {
			t.remark(path, "", "%s is the label %s", clip(key), clip(name))
			key = name
		}
		return podKey(key)
	})...)
}

// nodePeers returns peers for the nodes that a selector matches: the local node by its
// label, other nodes by their addresses, because they all have the same label.
func (t *translator) nodePeers(s *metav1.LabelSelector, path string) []types.Peer {
	t.use(KindNode, "")
	selector := t.objects(s, path, labels.SourceAny, labels.SourceK8s, labels.SourceNode)
	var out []types.Peer
	for _, n := range sorted(t.refs.Nodes) {
		switch {
		case !selector.Matches(labelArray(n.Labels)):
		case n.Local:
			out = append(out, reservedPeers(labels.NameHost)...)
		default:
			addrs := slices.Concat(n.Addresses, n.Tunnels)
			for _, p := range n.PodCIDRs {
				if a, ok := workload.ReservedGateway(p); ok {
					addrs = append(addrs, a)
				}
			}
			for _, a := range addrs {
				out = append(out, types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.PrefixFrom(a, a.BitLen()), Pods: true}})
			}
		}
	}
	return out
}

// servicePeers returns the backends of the services that a member of toServices selects.
func (t *translator) servicePeers(s api.Service, path string) []types.Peer {
	var out []types.Peer
	if s.K8sService != nil && s.K8sServiceSelector != nil {
		t.remark(path, "write two members", "k8sService is ignored beside k8sServiceSelector")
		s.K8sService = nil
	}
	switch {
	case s.K8sService != nil && s.K8sService.ServiceName != "":
		name, namespace := s.K8sService.ServiceName, s.K8sService.Namespace
		key, shown := namespace+"/"+name, namespace+"/"+name
		var found []*workload.Service
		if namespace == "" {
			key, shown, found = "", name, t.services("", func(v *workload.Service) bool { return v.Name == name })
		} else if v := t.refs.Services[key]; v != nil {
			found = append(found, v)
		}
		t.use(KindService, key)
		if len(found) == 0 {
			t.miss(KindService, shown, path+".k8sService")
		}
		for _, v := range found {
			out = append(out, t.behind(v)...)
		}
	case s.K8sServiceSelector != nil && s.K8sServiceSelector.Selector != nil:
		t.use(KindService, "")
		selector := t.objects(s.K8sServiceSelector.Selector, path+".k8sServiceSelector.selector", labels.SourceAny, labels.SourceK8s)
		for _, v := range t.services(s.K8sServiceSelector.Namespace, func(v *workload.Service) bool { return selector.Matches(labelArray(v.Labels)) }) {
			out = append(out, t.behind(v)...)
		}
	case s.K8sServiceSelector != nil:
		t.fail(path+".k8sServiceSelector.selector", "is missing; give {} to select every service")
	default:
		t.remark(path, "give k8sService with a serviceName, or k8sServiceSelector", "the member selects no service")
	}
	return out
}

// services lists the matching services of a namespace, or of all namespaces.
func (t *translator) services(namespace string, match func(*workload.Service) bool) []*workload.Service {
	return slices.DeleteFunc(sorted(t.refs.Services), func(v *workload.Service) bool {
		return namespace != "" && v.Namespace != namespace || !match(v)
	})
}

// behind returns the backends of a service: if it has a selector, pods of its own
// namespace and of this cluster, whatever the selector says; otherwise addresses outside
// the cluster.
func (t *translator) behind(v *workload.Service) []types.Peer {
	if len(v.Selector) == 0 {
		out := make([]types.Peer, len(v.Addresses))
		for i, a := range v.Addresses {
			out[i] = types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.PrefixFrom(a, a.BitLen())}}
		}
		return out
	}
	rs := t.inCluster([]labels.Requirement{inNamespace(v.Namespace)})
	for _, k := range slices.Sorted(maps.Keys(v.Selector)) {
		rs = append(rs, labels.Requirement{Source: labels.SourceK8s, Key: k, Operator: labels.In, Values: []string{v.Selector[k]}})
	}
	s := labels.NewSelector(rs...)
	return []types.Peer{{Labels: &s}}
}
