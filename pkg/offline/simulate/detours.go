package simulate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirnet/weir/internal/offline/frontends"
	"github.com/weirnet/weir/internal/service/standin"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
)

// detour is a way to a port of a Service on which policies do not see both real ends.
type detour struct {
	service string // namespace/name
	route   string
	standIn *standin.Frontend // nil: nodes forward outside clients
}

func (w detour) String() string {
	if w.standIn == nil {
		return w.route + " through a node port or load balancer"
	}
	return w.route + " through " + frontends.Describe(w.standIn)
}

// isFor reports whether the clients of a class take the detour.
func (w detour) isFor(from *class) bool {
	switch {
	case from == nil || from == absent:
		return false
	case w.standIn == nil:
		return from.Labels.HasWorld()
	}
	return from.Pod && from.Addr.Is4() == w.standIn.Addr.Addr().Is4()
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
	for _, w := range slices.Concat(d.standInDetours(), d.outsideDetours()) {
		if (d.To == "" && d.Ports == nil) || slices.Contains(asked, w.route) {
			d.compareDetour(w)
		}
	}
}

// standInDetours returns the load balancers of both clusters, and the DNS caches of either.
func (d *differ) standInDetours() (out []detour) {
	old, now := d.clusters[0].world.standIns, d.clusters[1].world.standIns
	for _, f := range now.All() {
		if f.DNSCache || old.At(f.Frontend) != nil {
			out = append(out, detour{f.Service, frontends.Route(f), f})
		}
	}
	for _, f := range old.All() {
		if f.DNSCache && now.At(f.Frontend) == nil {
			out = append(out, detour{f.Service, frontends.Route(f), f})
		}
	}
	return out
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
			if !w.isFor(before) || !w.isFor(after) || !from.mayUse(w.route) {
				continue
			}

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
	backends []backends
}

func (d *differ) newDetourJudge(cluster int, w detour) detourJudge {
	c := d.clusters[cluster]
	return detourJudge{c.Cluster, w, d.backendsOf(cluster, c.route(w.route))}
}

// questions returns one for each kind of backend.
func (j detourJudge) questions(from *class) (out []explain.Question) {
	for _, b := range j.backends {
		if to := b.classes[from.family()]; to != nil {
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
	if j.standIn != nil {
		return j.throughStandIn(from, rules)
	}

	isHidden := frontends.HidesClients(j.Catalog().Services[j.service])
	for _, q := range j.questions(from) {
		isCut := isHidden && frontends.NeedsClientAddress(j.Index, q)
		r.add(!isCut && explain.Explain(j.Index, q).Verdict == types.Allow)
	}
	return r
}

func (j detourJudge) throughStandIn(from *class, rules *[]int) (r reach) {
	f := j.world.standIns.At(j.standIn.Frontend)
	if f == nil { // only the other cluster has a cache
		return j.direct(from)
	}

	q := j.Question(from.End, j.End(f.Addr.Addr()))
	q.To.Policy, q.Policies = nil, nil
	j.Index, q = frontends.OnNode(j.world.setup, j.Index, q, f)
	egress := explain.Explain(j.Index, q).Egress
	if f.DNSCache || egress.Verdict == types.Deny {
		r.add(egress.Verdict == types.Allow)
		*rules = append(*rules, int(j.number(egress.Decider())))
		return r
	}

	for _, q := range j.questions(from) {
		denial := frontends.DenialBehind(j.Index, q, j.Catalog().Services[f.Service], f)
		r.add(denial == nil)
		if denial != nil && denial.Direction == types.Egress {
			r.add(true) // from other nodes
		}
		*rules = append(*rules, int(j.number(cmp.Or(denial, egress).Decider())))
	}
	return r
}
