package lint

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
)

// closedCaches reports the rules that allow name servers in vain, because the node's DNS cache gets the queries and stays closed.
func (l *linter) closedCaches(c *cluster) {
	denied, partlyAllowed := byRule{}, byRule{}
	index := c.Index
	for _, f := range l.world.StandIns.All() {
		servers := l.nameServers(c, f)
		for _, sp := range c.subjects {
			if len(sp.Egress.Rules) == 0 {
				continue
			}

			client := explain.Peer{Policy: sp, Identity: sp.Subject.Identity}
			var q explain.Question
			index, q = simulate.AsWeir(index, explain.Question{From: client}, f)
			atCache := explain.Explain(index, q).Egress

			switch {
			case atCache.Verdict == types.Allow:
			case atCache.Decider().Kind != types.KindPolicy:
				for _, server := range servers {
					server.From = client
					if j := explain.Explain(c.Index, server).Egress; j.Verdict == types.Allow {
						partlyAllowed.add(j.Decider(), describeWithService(f))
					}
				}
			case sp.Egress.AllowsByDefault() || slices.ContainsFunc(q.From.Policy.Egress.Rules, isForStandIn):
				denied.add(atCache.Decider(), describeWithService(f))
			}
		}
	}

	for _, p := range l.parts {
		for _, r := range p.rules {
			if list := denied.list(r.Ref); list != "" {
				l.report(p, serviceDetour, p.rulePath(r), "leave port 53 out of the rule",
					"the rule denies %s, which gets the queries in place of the allowed name servers", list)
			}
			if list := partlyAllowed.list(r.Ref); list != "" {
				l.report(p, serviceDetour, p.rulePath(r), "allow all name servers in one rule",
					"%s stays closed, because the rules do not allow all backends alike", list)
			}
		}
	}
}

func isForStandIn(r policy.ResolvedRule) bool { return r.Ref.Service != "" }

// nameServers returns a question without a client for each kind of pod that a DNS cache stands for.
func (l *linter) nameServers(c *cluster, f *standin.Frontend) (out []explain.Question) {
	service := l.world.Services[f.Service]
	if service == nil {
		return nil
	}

	isCalled := func(p workload.ServicePort) bool { return p.Port == f.Addr.Port() && p.Proto == f.Proto }
	target := service.Ports[slices.IndexFunc(service.Ports, isCalled)].Target
	selector := backendSelector(service)

	for _, pod := range c.pods {
		port := cmp.Or(pod.NamedPorts[types.NamedPort{Name: target.Name, Proto: f.Proto}], target.Number)
		if port != 0 && selector.Matches(pod.Labels) {
			ends, _ := c.Ends(pod.Name)
			out = append(out, explain.Question{To: peerOf(ends[0]), Proto: f.Proto, Port: port})
		}
	}
	return out
}
