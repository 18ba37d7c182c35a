package simulate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// detour is a way to a port of a Service that may get another verdict than its backends.
// Without a cache or an exposed address, it is that of the outside clients which nodes forward.
type detour struct {
	service string // namespace/name
	route   string
	cache   *standin.Frontend
	exposed *Frontend
}

func (w detour) String() string {
	switch {
	case w.cache != nil:
		return w.route + " through " + DescribeDNSCache(w.cache)
	case w.exposed != nil:
		return w.route + " through " + w.exposed.String()
	}
	return w.route + " through a node port or load balancer"
}

// isFor reports whether the clients of a class take the detour in a family. One class may stand for both.
func (w detour) isFor(from *class, f family) bool {
	switch {
	case from == nil || from == absent:
		return false
	case w.cache != nil:
		return from.Pod && (f == ipv4) == w.cache.Addr.Addr().Is4()
	case w.exposed != nil:
		return from.Pod && (w.exposed.IsNodePort() || (f == ipv4) == w.exposed.Addr.Addr().Is4())
	}
	return from.Labels.HasWorld()
}

// reach sums up the connections from a client to all backends. It is zero if there are none.
type reach struct{ allowed, denied bool }

func (r *reach) add(allowed bool) {
	r.allowed = r.allowed || allowed
	r.denied = r.denied || !allowed
}

func (r reach) String() string {
	switch {
	case !r.allowed:
		return "deny"
	case r.denied:
		return "partly allow"
	}
	return "allow"
}

// detours compares the verdicts that Weir gives on detours. Those of other plugins are not known.
func (d *differ) detours() {
	if !d.clusters[0].world.setup.RunsWeir || !d.clusters[1].world.setup.RunsWeir {
		return
	}

	var asked []string
	if target.HasBackends(d.To) {
		asked, _ = d.askedRoutes() // routes reports the error
	}
	for _, w := range slices.Concat(d.podDetours(), d.outsideDetours()) {
		if (d.To == "" && d.Ports == nil) || slices.Contains(asked, w.route) {
			d.compareDetour(w)
		}
	}
}

// podDetours returns the DNS caches and the exposed addresses of either cluster.
func (d *differ) podDetours() []detour {
	byName := map[string]detour{}
	add := func(w detour) { byName[w.String()] = w }
	for _, c := range d.clusters {
		for _, f := range c.world.standIns.All() {
			add(detour{service: f.Service, route: DNSCacheRoute(f), cache: f})
		}
		for _, f := range c.frontends() {
			if !f.IsClusterIP {
				add(detour{service: f.Service.Key(), route: f.Route(), exposed: &f})
			}
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b detour) int { return cmp.Compare(a.String(), b.String()) })
}

// outsideDetours returns the ports of the Services that both clusters expose.
func (d *differ) outsideDetours() (out []detour) {
	old, now := d.clusters[0].Catalog().Services, d.clusters[1].Catalog().Services
	for _, key := range slices.Sorted(maps.Keys(now)) {
		if old[key] == nil || old[key].Exposure == nil || now[key].Exposure == nil {
			continue
		}
		for _, p := range now[key].Ports {
			port := target.Port{Number: p.Port, Proto: p.Proto}
			out = append(out, detour{service: key, route: target.ServicePrefix + key + ":" + port.String()})
		}
	}
	return out
}

func (d *differ) compareDetour(w detour) {
	to := &group{names: []string{w.String()}}
	old, now := d.newDetourJudge(0, w), d.newDetourJudge(1, w)

	for _, from := range d.sources() {
		var found [families]finding
		for f := range families {
			before, after := from.classes[0][f], from.classes[1][f]
			if !w.isFor(before, f) || !w.isFor(after, f) || !from.mayUse(w.route) {
				continue
			}

			old.family, now.family = f, f
			was, is := old.indirect(before, &found[f].rules[0]), now.indirect(after, &found[f].rules[1])
			if was == is || was == (reach{}) || is == (reach{}) {
				continue
			}
			if was == old.direct(before) && is == now.direct(after) { // the backends show this change already
				continue
			}
			found[f].turn = d.turn(was.String(), is.String(), !was.allowed || !is.denied, PortSet{})
		}
		d.record(from, to, &found)
	}
	d.finish(to)
}

// detourJudge judges a detour in one cluster.
type detourJudge struct {
	*Cluster
	detour
	family   family // of the client
	backends []backends
	called   []End // the addresses of exposed, as far as policies tell them apart
}

func (d *differ) newDetourJudge(cluster int, w detour) detourJudge {
	c := d.clusters[cluster]
	return detourJudge{Cluster: c.Cluster, detour: w, backends: d.backendsOf(cluster, c.route(w.route)), called: c.addressesOf(w.exposed)}
}

// questions returns one for each kind of backend.
func (j detourJudge) questions(from *class) (out []explain.Question) {
	for _, b := range j.backends {
		if to := b.classes[j.family]; to != nil {
			q := j.Question(from.End, to.End)
			q.Proto, q.Port = b.port.Proto, b.port.Number
			q.Policies = nil // the changes are not needed
			out = append(out, q)
		}
	}
	return out
}

func (j detourJudge) direct(from *class) (r reach) {
	for _, q := range j.questions(from) {
		r.add(explain.Explain(j.Index, q).Verdict == types.Allow)
	}
	return r
}

// indirect judges the way of a client through the Service's address. It adds the numbers of the rules that decide for a
// pod.
func (j detourJudge) indirect(from *class, rules *[]int) (r reach) {
	switch {
	case j.cache != nil:
		return j.throughCache(from, rules)
	case j.exposed != nil:
		return j.throughExposed(from, rules)
	}

	isHidden := HidesClients(j.world.setup, j.Catalog().Services[j.service])
	for _, q := range j.questions(from) {
		isCut := isHidden && NeedsClientAddress(j.Index, q)
		r.add(!isCut && explain.Explain(j.Index, q).Verdict == types.Allow)
	}
	return r
}

func (j detourJudge) throughCache(from *class, rules *[]int) (r reach) {
	f := j.world.standIns.At(j.cache.Frontend)
	if f == nil { // only the other cluster has a cache
		return j.direct(from)
	}

	q := j.Question(from.End, j.End(f.Addr.Addr()))
	q.To.Policy, q.Policies = nil, nil
	j.Index, q = AsWeir(j.Index, q, f)
	egress := explain.Explain(j.Index, q).Egress
	r.add(egress.Verdict == types.Allow)
	*rules = append(*rules, int(j.number(egress.Decider())))
	return r
}

func (j detourJudge) throughExposed(from *class, rules *[]int) (r reach) {
	for _, called := range j.called {
		if called.family() != j.family {
			continue
		}

		q := j.Question(from.End, called)
		q.Proto, q.Port = j.exposed.Proto, j.exposed.Addr.Port()
		q.To.Policy, q.Policies = nil, nil
		atAddress := explain.Explain(j.Index, q).Egress

		for _, q := range j.questions(from) {
			e := j.exposed.Judge(explain.Explain(j.Index, q), atAddress)
			r.add(e.Verdict == types.Allow)
			for _, side := range []*explain.Judgement{e.Egress, e.Ingress} {
				if side != nil && side.Verdict == e.Verdict && side.Decider().Kind != types.KindNotIsolated {
					*rules = append(*rules, int(j.number(side.Decider())))
				}
			}
		}
	}

	if r == (reach{}) { // only the other cluster has the address
		return j.direct(from)
	}
	return r
}

// addressesOf returns the ends at which the cluster has a frontend, which may be nil. For a node port, these are
// the nodes that policies tell apart, and one that the input may lack.
func (c *Cluster) addressesOf(f *Frontend) (ends []End) {
	if f == nil {
		return nil
	}

	var candidates []End
	if !f.IsNodePort() {
		candidates = []End{c.End(f.Addr.Addr())}
	} else {
		for _, h := range c.world.Hosts {
			candidates = append(candidates, c.byName[h.Name]...)
		}
		remote := End{Labels: labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))}
		if !slices.ContainsFunc(candidates, func(e End) bool { return e.Labels.HasReserved(labels.NameRemoteNode) }) {
			candidates = append(candidates, c.locate(pool4.Addr(), remote), c.locate(pool6.Addr(), remote))
		}
	}

	for _, e := range candidates {
		at, found := c.FrontendAt(e, f.Proto, f.Addr.Port())
		isAlike := func(o End) bool { return o.Identity == e.Identity && o.Prefix == e.Prefix && o.family() == e.family() }
		if found && at.Route() == f.Route() && !slices.ContainsFunc(ends, isAlike) {
			ends = append(ends, e)
		}
	}
	return ends
}
