package impact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/why"
)

// The values of gen.Disruption.
const (
	atEnforcement = "enforcement"
	atUninstall   = "uninstall"
	cut           = "cut"
	reset         = "reset"
	unjudged      = "unjudged"
)

// Note is the line of chained mode in the agent's status.
func Note(rows []*endpoint.Row, node policytypes.Mode, open []pernamespace.Exposure) gen.Component {
	var audited, exempt int
	enforced := map[string]bool{}
	for _, r := range rows {
		switch {
		case adopt.IgnoresPolicies(r, node):
			exempt++
		case r.SettingsInForce().Audit:
			audited++
		default:
			enforced[r.Pod.Namespace] = true
		}
	}

	message := fmt.Sprintf("pods in audit: %d, enforced: %d", audited, len(rows)-audited-exempt)
	if len(enforced) > 0 {
		var names []string
		for _, namespace := range slices.Sorted(maps.Keys(enforced)) {
			names = append(names, namespace+openness(namespace, open))
		}
		message += " (in " + spell.FirstFew(names, 10) + ")"
	}
	if exempt > 0 {
		message += fmt.Sprintf(", with enforcement off: %d", exempt)
	}

	return gen.Component{
		Name:    "chained",
		State:   gen.StateOk,
		Message: message,
		Next:    "weir check enforcement lists the connections that enforcement or an uninstall would end",
	}
}

// openness qualifies an enforced namespace in which all pods may call some or all workloads.
func openness(namespace string, open []pernamespace.Exposure) (words string) {
	for _, e := range open {
		switch {
		case e.Namespace != namespace:
		case e.OnPurpose:
			return " [open on purpose]"
		case e.Workload == "":
			return " [open]"
		default:
			words = " [partly open]"
		}
	}
	return words
}

// Reporter lists what a change of mode would disrupt.
type Reporter struct {
	Maps         *pinned.Maps
	Explainer    why.Explainer
	Masquerading *connections.MasqueradeWatcher
	Frontends    Frontends
	OwnDrops     *OwnDrops
}

// group stands for connections that differ only in the client's port.
type group struct {
	client           netip.Addr
	server           netip.AddrPort
	protocol         types.Proto
	outside, proxied bool
	forwarded        bool // as in ctmap.Flow
	hidden, exempt   bool // kube-proxy may hide the client; the programs know that

	called   netip.AddrPort // the exposed frontend that leads to the server, if any
	presumed bool           // the server is only one of its backends
}

// Disruptions judges the node's open connections by the policies in force, and adds what Weir would drop by itself.
func (r Reporter) Disruptions(ctx context.Context) ([]gen.Disruption, error) {
	groups, err := r.groups()
	if err != nil {
		return nil, err
	}

	counts := map[gen.Disruption]int{}
	for g, count := range groups {
		e, err := r.explainCall(g)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for _, d := range r.disruptionsOf(g, e) {
			counts[d] += count
		}
	}

	all := append([]gen.Disruption{}, r.OwnDrops.disruptions(r.Explainer.Endpoints.Rows())...)
	for d, count := range counts {
		d.Connections = count
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b gen.Disruption) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.At, b.At),
			cmp.Compare(a.From, b.From),
			cmp.Compare(a.To, b.To),
			cmp.Compare(a.Port, b.Port),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Rule, b.Rule),
		)
	})
	return all, nil
}

// groups counts the open connections. One through a Service may be listed for both of its pods.
func (r Reporter) groups() (map[group]int, error) {
	open, err := connections.List(r.Maps, connections.PodsOf(r.Explainer.Endpoints.Rows()))
	tracked, unread := connections.TrackedOf(r.Maps, open)

	groups := map[group]int{}
	counted := map[nfct.Tuple]bool{}
	for _, c := range open {
		t := c.Judged
		flow := tracked[c.Seen]
		attempt := !c.Answered && types.Proto(t.Protocol) == types.ProtoTCP
		if counted[t] || attempt || t.From.Addr() == t.To.Addr() || flow.Leg == ctmap.Server {
			continue
		}

		counted[t] = true
		g := group{
			client:    t.From.Addr(),
			server:    t.To,
			protocol:  types.Proto(t.Protocol),
			outside:   c.Outside,
			forwarded: flow.Forwarded,
			proxied:   flow.Leg == ctmap.Client,
			hidden:    r.Masquerading.HidesPod(c),
			exempt:    flow.Exempt,
		}
		groups[r.throughFrontend(g, c)]++
	}
	return groups, errors.Join(err, unread)
}

func (r Reporter) explain(g group) (explain.Explanation, error) {
	explainer := r.Explainer
	explainer.WatchedNames = nil // no later lookup helps a connection that is open

	result, err := explainer.Explain(why.Question{
		From: why.Side{Addr: g.client}, To: why.Side{Addr: g.server.Addr()}, Port: g.server.Port(), Proto: g.protocol,
	})
	if err != nil {
		return explain.Explanation{}, err
	}

	q := result.Answers[0].Explanation.Question
	q.From.Audit, q.To.Audit = false, false
	origin := ipcache.Origin{Outside: g.outside, Forwarded: g.forwarded, Chained: true}
	client := ipcache.Entry{Identity: q.From.Identity, PrefixIdentity: q.From.PrefixIdentity}.OfClient(g.client, origin)
	if client.Identity != q.From.Identity {
		q.From.Name = "world"
		q.From.Identity, q.From.PrefixIdentity = client.Identity, client.PrefixIdentity
	}
	return explain.Explain(r.Explainer.Policies.Index(), q), nil
}

// disruptionsOf returns those that the policy of each local end causes, under that end's namespace.
func (r Reporter) disruptionsOf(g group, e explain.Explanation) (found []gen.Disruption) {
	redirects := func(j *explain.Judgement) bool { return j != nil && j.Proxy != nil }
	unexplained := !redirects(e.Egress) && !redirects(e.Ingress) // a connection stays in the proxy when its rule goes
	ends := []struct {
		addr netip.Addr
		*explain.Judgement
	}{{g.client, e.Egress}, {g.server.Addr(), e.Ingress}}

	for _, end := range ends {
		local := r.Explainer.Endpoints.ByAddr(end.addr)
		if local == nil || end.Judgement == nil {
			continue
		}

		row := local.Row()
		tcp := g.protocol == types.ProtoTCP
		add := func(at, effect string) {
			found = append(found, gen.Disruption{
				Namespace: row.Pod.Namespace,
				At:        at,
				Effect:    effect,
				From:      e.From.Name,
				To:        e.To.Name,
				Port:      int(g.server.Port()),
				Protocol:  g.protocol.String(),
				Rule:      end.Direction.String() + ": " + end.Decider().String(),
			})
		}

		audit := row.SettingsInForce().Audit
		neverJudged := (audit && g.hidden) || (!audit && g.exempt)
		switch {
		case end.Verdict != policytypes.Allow && neverJudged:
			add(atEnforcement, unjudged)
			found[len(found)-1].Rule = "they go on, because kube-proxy may hide a pod behind this node's address"
		case !audit:
		case end.Verdict != policytypes.Allow:
			add(atEnforcement, cut)
			if end.Direction == policytypes.Egress && r.mayNeedLookup(e) {
				found[len(found)-1].Rule += "; " + chained.LookupHint
				found[len(found)-1].NeedsLookup = true
			}
		case tcp && !g.proxied && redirects(end.Judgement):
			add(atEnforcement, reset)
		}

		if tcp && g.proxied && (redirects(end.Judgement) || unexplained) {
			add(atUninstall, reset)
		}
	}
	return found
}

// mayNeedLookup reports whether a pod with toFQDNs rules connects to an outside address.
func (r Reporter) mayNeedLookup(e explain.Explanation) bool {
	to, _ := r.Explainer.Policies.Index().Labels(e.To.Identity)
	return to.HasWorld() && slices.ContainsFunc(e.From.Policy.Egress.Rules, func(rule policy.ResolvedRule) bool {
		return slices.ContainsFunc(rule.Peers, func(p policytypes.Peer) bool { return p.Name != "" })
	})
}
