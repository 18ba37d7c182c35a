package lint

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
)

// byRule holds a set of texts for each RuleRef.Key.
type byRule map[string]map[string]bool

func (b byRule) add(rule types.RuleRef, text string) {
	if b[rule.Key()] == nil {
		b[rule.Key()] = map[string]bool{}
	}
	b[rule.Key()][text] = true
}

func (b byRule) list(rule types.RuleRef) string {
	return strings.Join(slices.Sorted(maps.Keys(b[rule.Key()])), ", ")
}

// frontends finds the rules whose effect depends on what a node sees in place of a Service's client or backend.
func (l *linter) frontends() {
	if len(l.parts) == 0 || (len(l.world.StandIns.All()) == 0 && !l.world.Setup.NoTunnel) {
		return
	}
	c, err := l.newCluster(nil)
	if err != nil { // against has reported it
		return
	}

	doubt := ""
	fix := "if these addresses should stay closed, add a deny rule for them"
	if l.world.Setup.RunsWeir {
		l.closedCaches(c)
	} else {
		doubt = "; " + simulate.DependsOnPlugin
		fix = "with another plugin, allow these addresses too"
	}

	opened, cut := l.openedStandIns(c), l.cutClients(c)
	for _, p := range l.parts {
		for _, r := range p.rules {
			if list := opened.list(r.Ref); list != "" {
				l.report(p, serviceAddress, p.rulePath(r), fix, "the rule allows the backends of a Service, so Weir also allows %s%s", list, doubt)
			}
			if list := cut.list(r.Ref); list != "" {
				l.report(p, clientAddress, p.rulePath(r), simulate.KeepClients,
					"the rule admits clients by address, but without the tunnel, a node may hide the address of a client of %s, and Weir then denies it%s",
					list, doubt)
			}
		}
	}
}

// openedStandIns returns the DNS caches that a rule opens for a pod which could not reach them otherwise.
func (l *linter) openedStandIns(c *cluster) byRule {
	opened := byRule{}
	for _, sp := range c.subjects {
		for _, r := range sp.WithStandIns(l.world.StandIns).Egress.Rules {
			if r.Ref.Service == "" {
				continue
			}

			addr, port := r.Peers[0].CIDR.Prefix.Addr(), r.Ports[0]
			f := l.world.StandIns.At(workload.Frontend{Addr: netip.AddrPortFrom(addr, port.Port), Proto: port.Proto})
			text := describeWithService(f)
			if opened[r.Ref.Key()][text] {
				continue
			}

			q := explain.Question{From: explain.Peer{Policy: sp}}
			before := explain.Explain(simulate.ByAddress(c.Index, q, f)).Egress
			after := explain.Explain(simulate.AsWeir(c.Index, q, f)).Egress
			wasLimited := before.Verdict == types.Deny || before.Proxy != nil
			if wasLimited && after.Verdict == types.Allow {
				opened.add(r.Ref, text)
			}
		}
	}
	return opened
}

// cutClients returns the Services of which a rule admits outside clients only while these keep their addresses.
func (l *linter) cutClients(c *cluster) byRule {
	var policies []*types.Policy
	for _, p := range l.parts {
		policies = append(policies, p.policy)
	}

	cut := byRule{}
	_, byTarget := l.forwardings()
	for _, f := range slices.Concat(slices.Collect(maps.Values(byTarget))...) {
		if f.target.Port == 0 || !simulate.HidesClients(l.world.Setup, l.world.Services[f.service]) {
			continue
		}

		subject := policy.Subject{Labels: f.pod.Labels, NamedPorts: f.pod.NamedPorts}
		sp := policy.Resolve(subject, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 0 })
		for peer := range sp.Peers() {
			if peer.CIDR == nil {
				continue
			}

			client := c.End(peer.CIDR.Prefix.Addr())
			q := explain.Question{From: peerOf(client), To: explain.Peer{Policy: sp}, Proto: f.target.Proto, Port: f.target.Port}
			if simulate.NeedsClientAddress(c.Index, q) {
				cut.add(explain.Explain(c.Index, q).Ingress.Decider(), "Service "+f.service)
			}
		}
	}
	return cut
}

func describeWithService(f *standin.Frontend) string {
	return simulate.DescribeDNSCache(f) + " (Service " + f.Service + ")"
}

func peerOf(e simulate.End) explain.Peer {
	return explain.Peer{Addr: e.Addr, Identity: e.Identity, PrefixIdentity: e.Prefix}
}
