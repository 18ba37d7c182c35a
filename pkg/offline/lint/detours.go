package lint

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/internal/offline/frontends"
	"github.com/weirnet/weir/internal/service/standin"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// surprise is a way in which a frontend gets another verdict than an egress rule suggests.
type surprise struct {
	format string // takes the frontends
	fix    string
}

var (
	closedCache = surprise{"the rule denies %s, which gets the queries in place of the allowed name servers", "leave port 53 out of the rule"}
	someAllowed = surprise{"%s stays closed, because the rules do not allow all backends alike", "if the pods call it, allow all backends in one rule"}
	hiddenPod   = surprise{"a backend denies the calls through %s, because it sees a forwarded client in place of the pod", frontends.KeepPods}
	judgedTwice = surprise{"the rule allows %s, but on the node of a backend, egress policy also sees that backend and denies it", frontends.AllowBackends}
	bypassed    = surprise{"the rule denies a backend that stays reachable through %s", "deny that address too"}

	surprises = []surprise{closedCache, someAllowed, hiddenPod, judgedTwice, bypassed}
)

// detours reports the surprises. Those of other plugins are not known.
func (l *linter) detours(c *cluster) {
	if !l.world.Setup.RunsWeir {
		return
	}

	found := map[surprise]byRule{}
	for _, s := range surprises {
		found[s] = byRule{}
	}
	for _, f := range l.world.StandIns.All() {
		d := detour{cluster: c, setup: l.world.Setup, frontend: f, service: l.world.Services[f.Service], found: found}
		d.checkClients()
	}

	for _, p := range l.parts {
		for _, r := range p.rules {
			for _, s := range surprises {
				if list := found[s].list(r.Ref); list != "" {
					l.report(p, serviceDetour, p.rulePath(r), s.fix, s.format, list)
				}
			}
		}
	}
}

// detour finds the surprises at one frontend.
type detour struct {
	*cluster
	setup    standin.Setup
	frontend *standin.Frontend
	service  *workload.Service // may be nil for a DNS cache
	found    map[surprise]byRule
}

func (d detour) note(s surprise, j *explain.Judgement) {
	d.found[s].add(j.Decider(), describeWithService(d.frontend))
}

func describeWithService(f *standin.Frontend) string {
	return frontends.Describe(f) + " (Service " + f.Service + ")"
}

func (d detour) checkClients() {
	backends := d.backends()
	index := d.Index
	for _, sp := range d.subjects {
		if len(sp.Egress.Rules) == 0 {
			continue
		}

		client := explain.Peer{Policy: sp, Identity: sp.Subject.Identity}
		q := explain.Question{From: client, To: peerOf(d.End(d.frontend.Addr.Addr()))}
		index, q = frontends.OnNode(d.setup, index, q, d.frontend)
		atFrontend := explain.Explain(index, q).Egress

		isExtended := slices.ContainsFunc(q.From.Policy.Egress.Rules, func(r policy.ResolvedRule) bool { return r.Ref.Service != "" })
		if d.frontend.DNSCache && atFrontend.Verdict == types.Deny && (isExtended || sp.Egress.AllowsByDefault()) {
			d.note(closedCache, atFrontend)
		}
		for _, q := range backends {
			q.From = client
			d.checkBackend(q, atFrontend)
		}
	}
}

func (d detour) checkBackend(q explain.Question, atFrontend *explain.Judgement) {
	direct := explain.Explain(d.Index, q).Egress
	if atFrontend.Verdict == types.Deny {
		isMeant := d.setup.Disabled || atFrontend.Decider().Kind == types.KindPolicy
		if direct.Verdict == types.Allow && !isMeant {
			d.note(someAllowed, direct)
		}
		return
	}
	if d.frontend.DNSCache {
		return
	}

	denial := frontends.DenialBehind(d.Index, q, d.service, d.frontend)
	switch {
	case denial != nil && denial.Direction == types.Ingress:
		if direct.Verdict == types.Allow && frontends.HidesPods(d.service, d.frontend) {
			d.note(hiddenPod, direct)
		}
	case direct.Verdict == types.Deny && direct.Decider().Kind == types.KindPolicy:
		d.note(bypassed, direct)
	case denial != nil:
		d.note(judgedTwice, atFrontend)
	}
}

// backends returns a question without a client for each kind of backend.
func (d detour) backends() (out []explain.Question) {
	if d.service == nil {
		return nil
	}

	f := d.frontend
	isCalled := func(p workload.ServicePort) bool { return p.Port == f.Addr.Port() && p.Proto == f.Proto }
	target := d.service.Ports[slices.IndexFunc(d.service.Ports, isCalled)].Target
	selector := backendSelector(d.service)

	for _, pod := range d.pods {
		port := cmp.Or(pod.NamedPorts[types.NamedPort{Name: target.Name, Proto: f.Proto}], target.Number)
		if port == 0 || !selector.Matches(pod.Labels) {
			continue
		}

		// A pod whose address is made up has only one family.
		ends, _ := d.Ends(pod.Name)
		end := ends[max(0, slices.IndexFunc(ends, func(e simulate.End) bool { return e.Addr.Is4() == f.Addr.Addr().Is4() }))]
		q := explain.Question{To: peerOf(end), Proto: f.Proto, Port: port}
		q.To.Policy = d.Policy(end)
		out = append(out, q)
	}
	return out
}
