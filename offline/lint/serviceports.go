package lint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// forwarding is a port of a Service with one of its pods.
type forwarding struct {
	service string
	pod     simulate.Pod
	target  types.Port
}

func backendSelector(s *workload.Service) labels.Selector {
	selector := labels.Equals(labels.New(labels.SourceK8s, labels.KeyPodNamespace, s.Namespace))
	for key, value := range s.Selector {
		selector = selector.With(labels.Requirement{Source: labels.SourceK8s, Key: key, Operator: labels.In, Values: []string{value}})
	}
	return selector
}

// forwardings returns them by the Service's port, and by the target port.
func (l *linter) forwardings() (byPort, byTarget map[types.Port][]forwarding) {
	byPort, byTarget = map[types.Port][]forwarding{}, map[types.Port][]forwarding{}
	for _, name := range slices.Sorted(maps.Keys(l.world.Services)) {
		s := l.world.Services[name]
		if name == apiServerService {
			addAPIServer(s, byPort)
		}
		if len(s.Selector) == 0 || s.Headless {
			continue
		}

		// A pod with just the Service's labels stands in, unless one is known.
		pod := simulate.Pod{Labels: labels.PodLabels(labels.Pod{Namespace: s.Namespace, Cluster: l.cluster, Labels: s.Selector})}
		for pod = range l.known.pods.matching(backendSelector(s)) {
			break
		}

		for _, p := range s.Ports {
			port := types.Port{Proto: p.Proto, Port: p.Port}
			named := pod.NamedPorts[types.NamedPort{Name: p.Target.Name, Proto: p.Proto}]
			f := forwarding{service: name, pod: pod, target: types.Port{Proto: p.Proto, Port: cmp.Or(named, p.Target.Number)}}
			byTarget[f.target] = append(byTarget[f.target], f)
			if f.target.Port != 0 && f.target != port {
				byPort[port] = append(byPort[port], f)
			}
		}
	}
	return byPort, byTarget
}

// addAPIServer adds the forwardings of the API server's Service, whose slices have the target ports.
func addAPIServer(s *workload.Service, byPort map[types.Port][]forwarding) {
	server := simulate.Pod{Labels: apiServerLabels()}
	for _, p := range s.Ports {
		for _, slice := range s.Slices {
			for _, served := range slice.Ports {
				if served.Name == p.Name && served.Port != p.Port {
					port := types.Port{Proto: p.Proto, Port: p.Port}
					byPort[port] = append(byPort[port], forwarding{service: s.Key(), pod: server, target: types.Port{Proto: p.Proto, Port: served.Port}})
				}
			}
		}
	}
}

func apiServerLabels() labels.LabelArray {
	return labels.NewLabelArray(labels.Reserved(labels.NameKubeAPIServer))
}

func isAPIServer(p types.Peer) bool {
	return p.Labels != nil && namesReserved(*p.Labels) && p.Labels.Matches(apiServerLabels())
}

// servicePorts finds the rules that allow a Service's port, on which no destination listens, and not its target port.
func (l *linter) servicePorts() {
	byPort, byTarget := l.forwardings()
	for _, p := range l.parts {
		for _, r := range p.rules {
			for _, port := range r.Ports {
				if port.End == port.Port {
					port.End = 0
				}
				if r.Verdict != types.Allow || byPort[port] == nil {
					continue
				}

				destinations := l.destinations(p, r)
				reached := func(f forwarding) bool {
					return slices.ContainsFunc(destinations, func(s labels.Selector) bool { return s.Matches(f.pod.Labels) })
				}
				i := slices.IndexFunc(byPort[port], func(f forwarding) bool {
					return reached(f) && !portsOverlap(r.Ports, []types.Port{f.target}, f.pod)
				})
				if i >= 0 && !slices.ContainsFunc(byTarget[port], reached) && !l.declares(destinations, port) {
					f := byPort[port][i]
					l.report(p, servicePort, p.rulePath(r), fmt.Sprint("write the port ", f.target.Port),
						"%s is the port of the Service %s, but policies see the port of its backends, which is %s", port, f.service, f.target)
				}
			}
		}
	}
}

// destinations returns the selectors of a rule's servers, unless they are too wide to mean certain ones.
func (l *linter) destinations(p part, r *types.Rule) (out []labels.Selector) {
	if r.Direction == types.Ingress {
		if l.world.Partial && len(podPart(p.policy.Subject)) == 0 {
			return nil
		}
		return []labels.Selector{p.policy.Subject}
	}

	for _, peer := range r.Peers {
		if !selectsPods(peer) && !isAPIServer(peer) {
			return nil
		}
		out = append(out, *peer.Labels)
	}
	return out
}

func (l *linter) declares(selectors []labels.Selector, port types.Port) bool {
	for _, s := range selectors {
		for pod := range l.known.pods.matching(s) {
			if slices.ContainsFunc(l.world.Ports(pod.Name), func(p simulate.Port) bool { return p.Port == port.Port && p.Proto == port.Proto }) {
				return true
			}
		}
	}
	return false
}
