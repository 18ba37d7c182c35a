package mesh

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// unmasquerading finds the verdicts that change because one cluster's pods no longer reach the other one's nodes
// from the address of their own node.
type unmasquerading struct {
	before, after    *simulate.Cluster
	clients, servers simulate.Sketch
}

// client is a pod in one IP family.
type client struct {
	masqueraded simulate.End // before the join
	own         simulate.End // after it
}

// distinctClients returns one pod for all of a node that policies cannot tell apart.
func (u unmasquerading) distinctClients() (out []client) {
	seen := map[string]bool{}
	for _, p := range u.clients.Pods {
		pods, _ := u.after.Ends(target.InCluster(p.Namespace+"/"+p.Name, u.clients.Cluster))
		for _, pod := range pods {
			node, found := endIn(u.before, pod.Node, pod.Addr.Is4())
			if key := fmt.Sprint(pod.Identity, pod.Prefix, node.Prefix, pod.Addr.Is4()); found && !seen[key] {
				seen[key] = true
				out = append(out, client{masqueraded: node, own: pod})
			}
		}
	}
	return out
}

func endIn(c *simulate.Cluster, name string, ipv4 bool) (_ simulate.End, found bool) {
	ends, _ := c.Ends(name)
	for _, e := range ends {
		if e.Addr.Is4() == ipv4 {
			return e, true
		}
	}
	return simulate.End{}, false
}

// nodePorts returns the node ports whose backends admitted a client only as its node. kube-proxy hides every client,
// unless the Service is local. Weir hides none from a backend on the same node.
func (u unmasquerading) nodePorts(byWeir bool) (out []JoinChange) {
	clients := u.distinctClients()
	for _, key := range slices.Sorted(maps.Keys(u.servers.Services)) {
		s := u.servers.Services[key]
		if s.Exposure == nil || (!s.Exposure.LocalOnly && !byWeir) {
			continue
		}

		name := target.InCluster(key, u.servers.Cluster)
		for i, nodePort := range s.Exposure.NodePorts {
			port := target.Port{Number: s.Ports[i].Port, Proto: s.Ports[i].Proto}
			resolved, _ := u.before.Catalog().Resolve(target.ServicePrefix + name + ":" + port.String()) // there may be no backends
			if lost, rule := u.lostClients(clients, resolved.Backends); nodePort != 0 && len(lost) > 0 {
				text := fmt.Sprintf("the node port %d of %s no longer admits %s, which had the address of its node: allowed by %s",
					nodePort, name, spell.FirstFew(lost, 3), rule)
				out = append(out, JoinChange{Text: spell.Printable(text)})
			}
		}
	}
	return out
}

func (u unmasquerading) lostClients(clients []client, backends []target.Backend) (lost []string, allowedBy types.RuleRef) {
	for _, c := range clients {
		for _, b := range backends {
			was := ingressOf(u.before, c.masqueraded, b)
			is := ingressOf(u.after, c.own, b)
			if was.Judged && was.Verdict != types.Deny && is.Judged && is.Verdict == types.Deny {
				lost = append(lost, c.own.Name)
				allowedBy = was.Rule
				break
			}
		}
	}
	return slices.Compact(lost), allowedBy
}

func ingressOf(c *simulate.Cluster, from simulate.End, b target.Backend) (ingress simulate.Side) {
	if to, found := endIn(c, b.Pod, from.Addr.Is4()); found {
		_, ingress, _ = c.Decide(from, to, b.Proto, b.Port) // the comparison of all pods has met any error
	}
	return ingress
}

// hostRules returns the rules of host policies that matched a client by the address of its node.
func (u unmasquerading) hostRules() (out []JoinChange) {
	clients := u.distinctClients()
	onlyNode := func(p types.Peer) bool {
		return p.CIDR != nil && slices.ContainsFunc(clients, func(c client) bool {
			return p.CIDR.Prefix.Contains(c.masqueraded.Addr) && !p.CIDR.Prefix.Contains(c.own.Addr)
		})
	}

	for _, p := range u.servers.Policies {
		for _, r := range p.Rules {
			if p.Nodes && r.Direction == types.Ingress && slices.ContainsFunc(r.Peers, onlyNode) {
				text := fmt.Sprintf("%s no longer matches the pods of %s, which had the addresses of their nodes", r.Ref, u.clients.Cluster)
				out = append(out, JoinChange{Text: spell.Printable(text), Widens: r.Verdict == types.Deny})
			}
		}
	}
	return out
}
