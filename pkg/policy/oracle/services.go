package oracle

// This file follows "Addresses that stand for a Service" in docs/policy.md.

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// Service is a Service whose backends are the pods that it selects.
type Service struct {
	Namespace, Name string
	Selector        map[string]string // empty: it has none
	Ports           []ServicePort
	DNS             bool // it is the DNS Service of its namespace, which only counts in kube-system
}

// ServicePort is a port of a Service. It has either a Target or a TargetName.
type ServicePort struct {
	Proto      wtypes.Proto
	Port       uint16
	Target     uint16
	TargetName string
}

// judgeEgress judges the source of a connection whose destination may stand for a Service.
func (w *World) judgeEgress(policies []*types.Policy, mode types.Mode, src, dst end, c Connection) Judgement {
	for _, s := range w.Services {
		dst.extended = append(dst.extended, w.rulesForAll(policies, mode, src, w.backends(s, c))...)
	}
	return judge(policies, mode, types.Egress, src, dst, c, dst)
}

// backends returns a connection to each backend that a rule must allow in order to match c.
// It returns none if the destination of c does not stand for the Service.
func (w *World) backends(s Service, c Connection) (out []Connection) {
	c.Dst = c.Dst.Unmap()
	port, hasPort := s.port(c)
	if !hasPort || !s.DNS || s.Namespace != "kube-system" || c.Port != 53 || !w.isDNSCache(c.Dst) {
		return nil
	}

	for _, pod := range w.Pods {
		target := port.targetIn(pod)
		if !s.selects(pod) || target == 0 {
			continue
		}
		for _, a := range pod.Addrs {
			out = append(out, Connection{Src: c.Src, Dst: a, Proto: c.Proto, Port: target})
		}
	}
	return out
}

func (w *World) isDNSCache(a netip.Addr) bool {
	return slices.ContainsFunc(w.Nodes, func(n Node) bool { return n.Local && slices.Contains(n.DNSCache, a) })
}

func (s Service) port(c Connection) (ServicePort, bool) {
	for _, p := range s.Ports {
		if p.Proto == c.Proto && p.Port == c.Port {
			return p, true
		}
	}
	return ServicePort{}, false
}

func (s Service) selects(pod Pod) bool {
	for key, want := range s.Selector {
		if got, ok := pod.Labels.Get(labels.SourceK8s, key); !ok || got != want {
			return false
		}
	}
	namespace, _ := pod.Labels.Get(labels.SourceK8s, labels.KeyPodNamespace)
	return len(s.Selector) > 0 && namespace == s.Namespace
}

// targetIn returns 0 for a pod without the named port. Kubernetes makes no backend of such a pod.
func (p ServicePort) targetIn(pod Pod) uint16 {
	if p.TargetName == "" {
		return p.Target
	}
	return pod.NamedPorts[types.NamedPort{Name: p.TargetName, Proto: p.Proto}]
}

// rulesForAll returns the rules that allow every backend, alone or together. Without backends, there are none.
func (w *World) rulesForAll(policies []*types.Policy, mode types.Mode, src end, backends []Connection) (out []*types.Rule) {
	allowed := map[*types.Rule][]int{}
	for i, c := range backends {
		for _, r := range rulesForOne(policies, mode, src, w.at(c.Dst), c) {
			allowed[r] = append(allowed[r], i)
		}
	}

	for r, own := range allowed {
		together := slices.Clone(own)
		for other, more := range allowed {
			if len(more) < len(backends) && !outranks(r, other) && reflect.DeepEqual(r.L7, other.L7) {
				together = append(together, more...)
			}
		}

		slices.Sort(together)
		if len(slices.Compact(together)) == len(backends) {
			out = append(out, r)
		}
	}
	return out
}

// rulesForOne returns the rules that allow one backend.
func rulesForOne(policies []*types.Policy, mode types.Mode, src, backend end, c Connection) (out []*types.Rule) {
	direct := judge(policies, mode, types.Egress, src, backend, c, backend)
	if direct.Verdict != types.Allow {
		return nil
	}

	var matching []*types.Rule
	var decidingL7 *types.Rule
	for _, r := range egressRules(policies, src) {
		if peersMatch(r.Peers, backend) && portsMatch(r.Ports, c, backend) {
			matching = append(matching, r)
		}
		if r.L7 != nil && r.Ref.Compare(direct.Ref) == 0 {
			decidingL7 = r
		}
	}

	for _, r := range matching {
		firstOfTier := tiered{matching: matching}.firstIn(orderOf(r).Tier)
		skipped := firstOfTier.Verdict == types.Pass
		limited := decidingL7 != nil && outranks(decidingL7, r)
		if r.Verdict == types.Allow && !skipped && !limited {
			out = append(out, r)
		}
	}
	return out
}

// egressRules returns the egress rules of a pod. Host policies have none of them.
func egressRules(policies []*types.Policy, src end) (out []*types.Rule) {
	for _, p := range policies {
		if src.pod == nil || p.Nodes || !p.Subject.Matches(src.labels) {
			continue
		}
		for i := range p.Rules {
			if p.Rules[i].Direction == types.Egress {
				out = append(out, &p.Rules[i])
			}
		}
	}
	return out
}

// outranks reports whether a has a stronger tier than b, or the same tier and a stronger priority.
func outranks(a, b *types.Rule) bool {
	return cmp.Or(
		orderOf(a).CompareTier(orderOf(b)),
		cmp.Compare(orderOf(a).Policy, orderOf(b).Policy),
		cmp.Compare(a.Priority, b.Priority),
	) < 0
}
