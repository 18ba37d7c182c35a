package suggest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// opening is a Service of Layout.OpenToAll. It gets a policy of its own, because a rule in that of its namespace would
// open the ports of all pods there. That policy is all that a later run needs to remember.
type opening struct {
	service  string // namespace/name
	backends Pods
	ports    []port
	written  *types.Policy // nil until its namespace has got its policies
	refusal  string        // why it has none
}

// endOpenings takes those policies from the earlier suggestions that are revoked, are written anew, or would undo a
// tightening. It returns the Services that were open before.
func (m *maker) endOpenings() (opened []string) {
	p := &m.result.Proposal
	for namespace, earlier := range m.suggestedBefore {
		m.suggestedBefore[namespace] = slices.DeleteFunc(earlier, func(o k8s.Object) bool {
			service := pernamespace.OpenedService(o.Resource)
			if service == "" || !m.covers(namespace) {
				return false
			}

			opened = append(opened, service)
			switch {
			case slices.Contains(m.opts.Layout.OpenToAll, service):
			case slices.Contains(m.opts.Layout.Revoke, service) || !m.isCoarse(namespace):
				p.Ended = append(p.Ended, types.Resource{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name})
			default:
				return false
			}
			return true
		})
	}

	slices.SortFunc(p.Ended, types.Resource.Compare)
	p.Superseded = append(p.Superseded, p.Ended...)
	return opened
}

// chooseOpenings finds the backends and the ports of the given Services.
func (m *maker) chooseOpenings(sightings []sighting) error {
	for _, service := range slices.Compact(slices.Sorted(slices.Values(m.opts.Layout.OpenToAll))) {
		o, err := m.openingOf(service, sightings)
		if err == nil {
			m.openings = append(m.openings, o)
		} else if !m.opts.isTrial {
			return fmt.Errorf("--open-to-all %q: %w", service, err)
		}
	}
	return nil
}

func (m *maker) openingOf(service string, sightings []sighting) (_ *opening, err error) {
	namespace, _, _ := strings.Cut(service, "/")
	switch {
	case m.nsGroups.ofMember[namespace] != "":
		return nil, errors.New("its namespace shares the policies of a group")
	case m.coarse.levels[namespace] == pernamespace.Tight:
		return nil, errors.New("its namespace is tightened, so each client needs its own rule")
	}

	o := &opening{service: service, backends: Pods{Cluster: m.cluster, Namespace: namespace}}
	o.refusal = "its namespace gets no policy for all its pods, so there is nothing to open"
	if m.inventory != nil {
		err = m.readService(o)
	} else {
		err = o.readCalls(sightings)
	}
	if err == nil && o.ports == nil {
		err = errors.New("no such Service with a selector and a backend is known; give NAMESPACE/SERVICE")
	}

	slices.SortFunc(o.ports, port.compare)
	o.ports = slices.Compact(o.ports)
	return o, err
}

// readService takes the selector and the target ports from the cluster.
func (m *maker) readService(o *opening) error {
	o.backends.Selector = inventory.Selector{Labels: m.inventory.ServiceSelector(o.service)}
	backends := m.backends[o.service]
	for _, b := range backends {
		hasOtherNumber := func(other backend) bool {
			return other.ServicePort == b.ServicePort && other.Protocol == b.Protocol && other.Port != b.Port
		}
		if slices.ContainsFunc(backends, hasOtherNumber) {
			return fmt.Errorf("its backends serve the port %d under different numbers, so one rule would open too much; write the policy by hand", b.ServicePort)
		}
		o.ports = append(o.ports, portOf(b.ServedPort))
	}
	return nil
}

// readCalls is readService without a cluster. It takes the one workload that has answered, and the ports that were called.
func (o *opening) readCalls(sightings []sighting) error {
	var server *workload
	for i := range sightings {
		s := &sightings[i]
		if s.service != o.service || s.to.namespace != o.backends.Namespace || s.to.cluster != o.backends.Cluster {
			continue
		}

		w := s.to.workload()
		if w == nil || (server != nil && w != server) || len(w.selector.Labels) == 0 || len(w.selector.With)+len(w.selector.Without) > 0 {
			return errors.New("the record does not show its selector; give --live")
		}
		server = w
		o.backends.Selector = w.selector
		o.ports = append(o.ports, s.port)
	}
	return nil
}

// openServices writes the policies for the given Services of a namespace. Like that of the namespace, they leave out the
// pods that the user has closed.
func (m *maker) openServices(namespace string) error {
	for _, o := range m.openings {
		if o.backends.Namespace != namespace {
			continue
		}

		own := o.backends.end()
		s := subject{group: own.group(), workload: own.workload(), name: pernamespace.OpeningPrefix + strings.TrimPrefix(o.service, namespace+"/")}
		backends, err := m.subjectOf(s)
		if err != nil {
			return err
		}
		backends = pernamespace.OfPods(backends)

		narrowed := m.newNamespacePolicy(namespace, backends)
		if narrowed.closing != nil && !slices.ContainsFunc(m.podsIn(namespace), narrowed.pods.Matches) {
			o.refusal = "that would widen " + namesOf(narrowed.closing) + "; allow the calls there"
			continue
		}

		written := m.ciliumPolicy(s, []rule{{everyPod: true, ports: o.ports, comment: "all pods may call the Service " + o.service}}, nil)
		written.Spec.EnableDefaultDeny.Ingress = new(false)
		written.Spec.EndpointSelector.MatchExpressions = pernamespace.Expressions(labels.NewSelector(addedTo(backends, narrowed.pods)...))
		if o.written, err = m.translate(written); err != nil {
			return err
		}
		if err := m.add(s, written); err != nil {
			return err
		}
	}
	return nil
}

// checkOpenings fails for a given Service that has got no policy.
func (m *maker) checkOpenings() error {
	for _, o := range m.openings {
		if o.written == nil && !m.opts.isTrial {
			return fmt.Errorf("--open-to-all %q: %s", o.service, o.refusal)
		}
	}
	return nil
}

// openingsIn returns the policies that open Services of a namespace after this run.
func (m *maker) openingsIn(namespace string) (policies []*types.Policy) {
	for _, k := range m.growth.find(namespace, (*keptPolicy).isOpening) {
		policies = append(policies, k.before)
	}
	for _, o := range m.openings {
		if o.written != nil && o.backends.Namespace == namespace {
			policies = append(policies, o.written)
		}
	}
	return policies
}

func (k *keptPolicy) isOpening() bool { return pernamespace.OpenedService(k.Resource) != "" }

// isOpened reports whether one of some openings allows a flow. The user may have edited their rules.
func (m *maker) isOpened(f flow, openings []*types.Policy) bool {
	if !f.from.isPod() || f.from.cluster != m.cluster || f.to.pod == nil {
		return false
	}

	client := m.identityIn(f.from.namespace, nil)
	allows := func(c clauses.Clause) bool {
		hasClient := c.Peer != nil && c.Peer.Labels != nil && c.Peer.Labels.Matches(client)
		hasPort := c.HasPort(types.Port{Proto: f.port.proto, Port: f.port.number, End: f.port.last})
		return c.Allows() && c.Direction == types.Ingress && hasClient && hasPort
	}
	return slices.ContainsFunc(openings, func(p *types.Policy) bool {
		isLeftOut := func(server *pod) bool { return !p.Selects(server.identity) }
		return !slices.ContainsFunc(f.to.pods(), isLeftOut) && slices.ContainsFunc(clauses.Of(p), allows)
	})
}

// openedServices returns those that all pods may call by the policies of the result.
func (m *maker) openedServices() (services []string) {
	for _, policy := range m.result.Proposal.Policies {
		if service := pernamespace.OpenedService(policy.Resource); service != "" {
			services = append(services, service)
		}
	}
	return services
}

// listOpenings names the opened Services. A later run repeats that only if it opens one.
func (m *maker) listOpenings() (lines []string) {
	services := m.openedServices()
	if services == nil {
		return nil
	}

	line := "to all pods: " + fewOf(services)
	if m.openings == nil {
		m.standing(line)
	}
	return []string{line}
}
