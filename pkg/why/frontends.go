package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
)

// Frontends says who leads the connections to Services and host ports to their backends. All nodes are taken to be alike.
type Frontends struct {
	Full      bool // Weir does; otherwise kube-proxy and portmap serve all but the calls of pods to Services
	KubeProxy bool // the clients that it masquerades become forwarded clients
	Chained   bool // another plugin chooses the addresses for masquerading
	// KnowsClients reports whether the policies of pods see the own addresses of forwarded clients. It may be nil.
	KnowsClients func() bool
	// Balances reports whether this node's programs translate a frontend.
	Balances func(workload.Frontend) bool
	// HandsOver reports whether a frontend has direct forwarding, and whether all nodes share a link with this one. It may be nil.
	HandsOver func(workload.Frontend) (direct, oneLink bool)
}

// frontend is an address and port that leads to other ends.
type frontend struct {
	workload.Frontend
	kind    loadbalancer.Kind
	node    string            // that translates it; empty: any that gets the packet
	atPod   bool              // the client is a pod, whose own node translates it instead
	service *workload.Service // nil for a host port
	port    workload.ServicePort
	pod     target.Backend // of a host port
}

func (x Explainer) translates(a target.Answer) bool { return x.frontendOf(a) != nil }

// frontendOf returns the frontend of a Service or the host port at the destination of an answer, or nil if there is none.
func (x Explainer) frontendOf(a target.Answer) *frontend {
	e := a.Explanation
	if x.Frontends == nil || !e.Proto.HasPorts() || hasOwnNetwork(a.To) {
		return nil
	}

	at := workload.Frontend{Addr: netip.AddrPortFrom(a.To.Addr, e.Port), Proto: e.Proto}
	node := x.nodeOf(a.To)
	found := slices.Concat(x.serviceFrontends(at, node, hasOwnNetwork(a.From)), x.hostPorts(at, node))
	if len(found) == 0 {
		return nil
	}
	return slices.MinFunc(found, func(a, b *frontend) int { return cmp.Compare(a.kind, b.kind) })
}

func (x Explainer) serviceFrontends(at workload.Frontend, node string, fromPod bool) (found []*frontend) {
	addr, number := at.Addr.Addr(), at.Addr.Port()
	for s := range x.Pods.Tables.Services.All(x.Pods.Tables.DB.ReadTxn()) {
		hasFamily := len(s.ClusterIPs) == 0 || slices.ContainsFunc(s.ClusterIPs, func(a netip.Addr) bool { return a.Is4() == addr.Is4() })
		for i, p := range s.Ports {
			add := func(kind loadbalancer.Kind) {
				found = append(found, &frontend{Frontend: at, kind: kind, node: node, service: s, port: p})
			}
			switch e := s.Exposure; {
			case p.Proto != at.Proto || !hasFamily:
			case p.Port == number && node == "" && slices.Contains(s.ClusterIPs, addr): // a node has one for NodeLocal DNSCache
				add(loadbalancer.ClusterIP)
			case e == nil:
			case node != "" && i < len(e.NodePorts) && e.NodePorts[i] == number:
				add(loadbalancer.NodePort)
			case p.Port == number && slices.Contains(e.LoadBalancers, addr):
				add(loadbalancer.LoadBalancer)
			case p.Port == number && slices.Contains(e.ExternalIPs, addr):
				add(loadbalancer.ExternalIP)
			}
		}
	}

	balanced := len(found) > 0 && x.Frontends.Balances(at)
	return slices.DeleteFunc(found, func(f *frontend) bool {
		f.atPod = balanced && fromPod
		if x.Frontends.Full {
			return (node == "" || node == x.Pods.Node) && !balanced
		}
		return !f.service.FromAPIServer && !f.atPod && (!balanced || f.kind != loadbalancer.ClusterIP)
	})
}

// hostPorts returns the host ports at an address. They come from the Pod objects.
func (x Explainer) hostPorts(at workload.Frontend, node string) (found []*frontend) {
	if node == "" {
		return nil
	}

	pods, _ := x.Pods.Tables.PodsWithHostPorts(x.Pods.Tables.DB.ReadTxn())
	for p := range pods {
		for _, h := range p.HostPorts {
			if h.Port != at.Addr.Port() || h.Proto != at.Proto {
				continue
			}
			if h.ListensAt(at.Addr.Addr()) && cmp.Or(p.Node, x.Pods.Node) == node {
				backend := target.Backend{Pod: p.Key(), Port: h.Target}
				found = append(found, &frontend{Frontend: at, kind: loadbalancer.HostPort, node: node, pod: backend})
			}
		}
	}
	return found
}

// hasOwnNetwork reports whether an end is a pod that does not use the network of its node.
func hasOwnNetwork(e target.End) bool { return e.Ports != nil && e.Network == "" }

// nodeOf returns the node that an end is or runs on; empty: it is outside.
func (x Explainer) nodeOf(e target.End) string {
	switch {
	case e.Endpoint != 0 || e.Identity == identity.ReservedHost:
		return x.Pods.Node
	case identity.IsNode(e.Identity):
		return x.otherNode(func(n *workload.Node) bool { return x.predictor().ownsAddress(n.Name, e.Addr) })
	}
	return e.JudgedOn
}

// followFrontends replaces each answer about a frontend by those about its backends.
func (x Explainer) followFrontends(r target.Result) target.Result {
	first := r.Answers[0].Explanation
	out := target.Result{
		From:  cmp.Or(r.From, first.From.Name),
		To:    cmp.Or(r.To, first.To.Name+" "+explain.PortText(first.Proto, first.Port)),
		Notes: r.Notes,
	}

	for _, a := range r.Answers {
		f := x.frontendOf(a)
		if f == nil {
			out.Answers = append(out.Answers, a)
			continue
		}

		answers, err := x.backendsOf(a, *f)
		if len(answers) == 0 {
			a.Doubt = fmt.Sprintf("the %s %s has no backend for this client; see weir service list", f.kind, f.Frontend)
			if err != nil {
				a.Doubt = err.Error()
			}
			answers = []target.Answer{a}
		}
		out.Answers = append(out.Answers, answers...)
	}
	return out
}

func (x Explainer) backendsOf(a target.Answer, f frontend) (answers []target.Answer, err error) {
	c := cluster{Explainer: x}
	backends := []target.Backend{f.pod}
	if f.service != nil {
		resolved, err := c.Catalog().Resolve(fmt.Sprintf("%s%s:%d/%s", target.ServicePrefix, f.service.Key(), f.port.Port, f.Proto))
		if err != nil {
			return nil, err
		}
		backends = resolved.Backends
	}

	for _, b := range backends {
		var ends []target.End
		if b.Pod != "" {
			ends, err = c.Pod(b.Pod)
		} else {
			ends, err = c.at(Side{}, b.Addr)
		}
		if err != nil {
			return nil, err
		}

		for _, end := range ends {
			for _, entry := range x.entryNodes(f, a.From, end) {
				w := way{Explainer: x, frontend: f, asked: a, backend: end, backendPort: b.Port, entry: entry}
				if end.Addr.Is4() == f.Addr.Addr().Is4() && w.isUsed() {
					answers = append(answers, w.verdict())
				}
			}
		}
	}
	return answers, nil
}

// entryNodes returns the nodes that may translate a frontend. For a load balancer these are the backend's node,
// and the first other one, which stands for the rest.
func (x Explainer) entryNodes(f frontend, client, backend target.End) []string {
	if f.atPod {
		f.node = ""
	}
	if node := cmp.Or(f.node, x.nodeOf(client)); node != "" {
		return []string{node}
	}
	own := cmp.Or(x.nodeOf(backend), x.Pods.Node)
	for n := range x.Pods.Tables.Nodes.All(x.Pods.Tables.DB.ReadTxn()) {
		if !n.APIServer && n.Name != own {
			return []string{own, n.Name}
		}
	}
	return []string{own}
}
