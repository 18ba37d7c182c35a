package suggest

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Unless a pod changes ip_local_port_range, a server that asks Linux for any free port gets one of these.
const firstEphemeral, lastEphemeral = 32768, 60999

// portUse is the calls of one workload to another with one protocol.
type portUse struct {
	client, server *workload
	span           port // all ephemeral ports of the protocol
}

func useOf(client, server *workload, p port) portUse {
	return portUse{client, server, port{p.proto, firstEphemeral, lastEphemeral}}
}

// isChosenByKernel reports whether a port is an ephemeral one between pods, which no container or Service declares.
func (u portUse) isChosenByKernel(p port) bool {
	isEphemeral := p.proto.HasPorts() && p.last == 0 && u.span.covers(p)
	return isEphemeral && u.client != nil && u.server != nil && !u.server.declares(p)
}

func (w *workload) declares(p port) bool {
	return slices.ContainsFunc(w.pods, func(own *pod) bool { return own.declared[p] })
}

func (p *pod) declare(declared port) {
	if p.declared == nil {
		p.declared = map[port]bool{}
	}
	p.declared[declared] = true
}

// findEphemeralPorts notes the ports that the kernel may have chosen, of the sightings that count.
func (m *maker) findEphemeralPorts(all []sighting, counts func(*sighting) bool) {
	for i := range all {
		if s := &all[i]; s.to.pod != nil && (s.viaService || s.service != "") {
			s.to.pod.declare(s.port)
		}
	}

	for i := range all {
		s := &all[i]
		if use := useOf(s.from.workload(), s.to.workload(), s.port); counts(s) && use.isChosenByKernel(s.port) {
			m.ephemeral[use] = append(m.ephemeral[use], s.port)
		}
	}
}

// portFor decides what a new rule between two workloads allows for a port. If the kernel may have chosen it, the first
// such port stays as it is, and a second one brings the whole range. Only these two cases have a warning.
func (m *maker) portFor(client, server *workload, p port) (port, *warnings.Warning) {
	use := useOf(client, server, p)
	if !use.isChosenByKernel(p) {
		return p, nil
	}

	isAnother := func(known port) bool { return known != p }
	if slices.ContainsFunc(m.ephemeral[use], isAnother) || slices.ContainsFunc(m.allowedEphemeral(use), isAnother) {
		return use.span, &warnings.Warning{
			Kind:    warnings.EphemeralRange,
			Subject: fmt.Sprintf("%s -> %s %s", client, server, use.span),
			Text: fmt.Sprintf("%s calls %s on several ports that no container or Service is known to declare, "+
				"so the whole ephemeral range %s is allowed; if the server has fixed ports, put those into the rules", client, server, use.span),
		}
	}

	return p, &warnings.Warning{
		Kind:    warnings.EphemeralPort,
		Subject: fmt.Sprintf("%s -> %s %s", client, server, p),
		Text: fmt.Sprintf("%s calls %s on the ephemeral port %s, which no container or Service is known to declare; "+
			"if the server gets another at its next start, that is denied, so give it a fixed port", client, server, p),
	}
}

// allowedEphemeral returns what the existing policies of either end allow for a use: single ports, and the whole range.
// The record may no longer have them.
func (m *maker) allowedEphemeral(use portUse) (ports []port) {
	for _, c := range m.ephemeralClauses {
		own, peer := use.server, use.client
		if c.Direction == types.Egress {
			own, peer = peer, own
		}

		p := port{c.Port.Proto, c.Port.Port, c.Port.End}
		if (p == use.span || use.isChosenByKernel(p)) && own.hasPodIn(c.Policy.Subject) && peer.hasPodIn(*c.Peer.Labels) {
			ports = append(ports, p)
		}
	}
	return ports
}

// rememberEphemeral keeps the clauses of an existing policy that allow a high port for some pods.
func (m *maker) rememberEphemeral(o k8s.Object) {
	translated, _ := k8s.Translate(o, k8s.Options{ClusterName: m.clusterName()}) // an invalid policy allows nothing
	for _, c := range clauses.Of(translated.Policies...) {
		if c.Allows() && c.Peer != nil && c.Peer.Labels != nil && c.Port != nil && c.Port.Port >= firstEphemeral {
			m.ephemeralClauses = append(m.ephemeralClauses, c)
		}
	}
}

// withEphemeralRanges applies portFor to flows that get new rules. It leaves a server alone that has used enough ports
// for spanRandomPorts to find its own, narrower range.
func (m *maker) withEphemeralRanges(flows []flow) []flow {
	brief := map[portUse]int{}
	for _, f := range flows {
		if f.hasBriefPort() {
			brief[useOf(f.from.workload(), f.to.workload(), f.port)]++
		}
	}

	flows = slices.Clone(flows)
	for i, f := range flows {
		use := useOf(f.from.workload(), f.to.workload(), f.port)
		_, isScrape := m.scrapes[scrapeOf(f)]
		if isScrape || f.requests != nil || brief[use] >= portsForRange {
			continue
		}

		allowed, warning := m.portFor(use.client, use.server, f.port)
		if warning != nil {
			warning.IsGone = allowed == f.port && (m.isGone(use.client.pods...) || m.isGone(use.server.pods...))
			m.addWarning(*warning)
		}
		if allowed != f.port {
			m.growth.carryOver(f, allowed)
			flows[i].port = allowed
			flows[i].seen = f.seen.withNote("the kernel seems to choose the port, so its whole range is allowed")
		}
	}
	return flows
}

// carryOver lets a flow with a wider port go into the same kinds of policy as the flow itself.
func (g *growth) carryOver(f flow, wider port) {
	widened := f
	widened.port = wider
	for _, dir := range directions {
		if g != nil && g.blocked[leg{f.key(), dir}] {
			g.blocked[leg{widened.key(), dir}] = true
		}
	}
}
