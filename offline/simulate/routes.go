package simulate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// route is a port of a Service, or an Ingress, in one cluster.
type route struct {
	target.Resolved
	err error // why it has no backends
}

func (c *Cluster) route(name string) route {
	r, err := c.Catalog().Resolve(name)
	return route{r, err}
}

// routeNames lists all routes of the clusters, sorted.
func (g *grouping) routeNames() []string {
	names := map[string]bool{}
	for _, c := range g.clusters {
		addRouteNames(names, c.Catalog())
		for _, peer := range c.Catalog().Clusters {
			addRouteNames(names, *peer)
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func addRouteNames(names map[string]bool, c target.Catalog) {
	for key, s := range c.Services {
		for _, p := range s.Ports {
			names[target.ServicePrefix+target.InCluster(key, c.Cluster)+":"+target.Port{Number: p.Port, Proto: p.Proto}.String()] = true
		}
	}
	for key := range c.Ingresses {
		names[target.IngressPrefix+target.InCluster(key, c.Cluster)] = true
	}
}

// mayUse reports whether a group can be a client of a route: a Service has its address only in its own cluster.
func (g *group) mayUse(route string) bool {
	_, cluster := target.CutCluster(route)
	cluster, _, _ = strings.Cut(cluster, ":")
	c := cmp.Or(cmp.Or(g.classes[1][:]...), cmp.Or(g.classes[0][:]...))
	return g.outside || c.Cluster == cluster
}

// askedRoutes returns the routes of the query's destination. It fails if the destination
// has backends in none of the clusters.
func (g *grouping) askedRoutes() ([]string, error) {
	var r route
	for _, c := range g.clusters {
		if r = c.route(g.To); r.err == nil {
			ports := slices.DeleteFunc(g.routeNames(), func(name string) bool { return !strings.HasPrefix(name, r.Name+":") })
			if len(ports) == 0 {
				ports = []string{r.Name}
			}
			return ports, nil
		}
	}
	return nil, r.err
}

func backendName(b target.Backend) string { return cmp.Or(b.Pod, b.Host, b.Addr.String()) }

func backendPort(b target.Backend) target.Port { return target.Port{Number: b.Port, Proto: b.Proto} }

// texts lists the backends, sorted: "shop/api:9000/TCP".
func (r route) texts() []string {
	out := []string{}
	for _, b := range r.Backends {
		out = append(out, backendName(b)+":"+backendPort(b).String())
	}
	slices.Sort(out)
	return out
}

// backends are those backends of a route that have the same classes and port.
type backends struct {
	classes [families]*class
	port    target.Port
	names   []string
}

// backendsOf groups the backends of a route in one cluster. A DNS name that is no known
// host may have any outside address.
func (g *grouping) backendsOf(cluster int, r route) (out []backends) {
	c := g.clusters[cluster]
	for _, b := range r.Backends {
		add := func(name string, classes [families]*class) {
			i := slices.IndexFunc(out, func(o backends) bool { return o.classes == classes && o.port == backendPort(b) })
			if i < 0 {
				i, out = len(out), append(out, backends{classes: classes, port: backendPort(b)})
			}
			out[i].names = append(out[i].names, name)
		}
		name := backendName(b)
		ends := slices.Concat(c.byName[name], c.hostPods[name])
		if b.Addr.IsValid() {
			ends = []End{c.End(b.Addr)}
		}
		if b.Host != "" && len(ends) == 0 {
			for _, region := range g.those(func(x *group) bool { return x.regions != nil }) {
				classes := region.classes[cluster]
				for f, class := range classes {
					if class != nil {
						classes[f] = c.namedClass(class.End, b.Host)
					}
				}
				add(region.name(), classes)
			}
			continue
		}
		var classes [families]*class
		for _, e := range slices.Backward(ends) {
			classes[e.family()] = c.namedClass(e, b.Host)
		}
		add(name, classes)
	}
	return out
}

// routeColumns returns a column for each group of backends of the query's destination.
func (t *tabulator) routeColumns() error {
	names, err := t.askedRoutes()
	if err != nil {
		return err
	}
	for _, name := range names {
		r := t.clusters[0].route(name)
		if r.err != nil {
			return r.err
		}
		all := t.backendsOf(0, r)
		for _, b := range all {
			c := portColumn(t.links(b.classes, b.names), b.port)
			c.to, c.port = name, ""
			for i, from := range t.rows {
				if !from.mayUse(name) {
					c.cells[i] = blank
				}
			}
			if len(all) > 1 {
				c.to = fmt.Sprintf("%s->%s:%s", name, b.names[0], b.port)
			}
			t.columns = append(t.columns, c)
			t.note(fmt.Sprintf("%s leads to port %s of %s", c.to, b.port, target.Some(b.names)))
		}
		for _, text := range r.Notes {
			t.note(text)
		}
	}
	return nil
}

// RouteChange is a port of a Service, or an Ingress, whose backends differ.
type RouteChange struct {
	Name    string   `json:"name"` // "svc:shop/api:80/TCP" or "ing:shop/www"
	Old     []string `json:"old"`  // "shop/api:9000/TCP"
	New     []string `json:"new"`
	Problem string   `json:"problem,omitempty"` // why New is empty, unless it only selects nothing
}

// routeVerdicts are the verdicts about a route, from closed to open.
var routeVerdicts = []string{"no backends", "deny", "partly allow", "allow"}

// routes compares the routes of the query's destination, or those whose backends differ.
func (d *differ) routes() error {
	var names []string
	asked := target.HasBackends(d.To)
	if asked {
		var err error
		if names, err = d.askedRoutes(); err != nil {
			return err
		}
	} else if d.To == "" && d.Pod == "" && d.Ports == nil {
		names = d.routeNames()
	}
	sources := d.sources()
	for _, name := range names {
		was, is := d.clusters[0].route(name), d.clusters[1].route(name)
		change := RouteChange{Name: name, Old: was.texts(), New: is.texts()}
		if is.err != nil && !errors.Is(is.err, target.ErrNoBackends) {
			change.Problem = diagnosis.Of(is.err).Cause
		}
		moved := !slices.Equal(change.Old, change.New)
		if moved {
			d.Routes = append(d.Routes, change)
		}
		isNewAlias := len(was.Backends) == 0 && d.clusters[1].isAliasOfPods(name)
		if asked || (moved && !isNewAlias) || d.isNewlyExposed(name) {
			d.route(name, sources, [2][]backends{d.backendsOf(0, was), d.backendsOf(1, is)})
		}
	}
	return nil
}

// serviceOf returns nil for an Ingress, and for a Service that the cluster lacks.
func (c *Cluster) serviceOf(route string) *workload.Service {
	rest, isService := strings.CutPrefix(route, target.ServicePrefix)
	if !isService {
		return nil
	}
	key, _, _ := strings.Cut(rest, ":")
	return c.Catalog().Services[key]
}

// isNewlyExposed reports whether a Service gets its first node port or outside address.
func (d *differ) isNewlyExposed(route string) bool {
	old, now := d.clusters[0].serviceOf(route), d.clusters[1].serviceOf(route)
	return old != nil && now != nil && old.Exposure == nil && now.Exposure != nil
}

// isAliasOfPods reports whether a route leads only to pods that its clients can also address directly.
// The verdicts of those pods then show all that it allows.
func (c *Cluster) isAliasOfPods(route string) bool {
	s := c.serviceOf(route)
	if s == nil || len(c.Catalog().Imports[s.Key()]) > 0 {
		return false
	}
	return len(s.Selector) > 0 && s.ExternalName == "" && s.Exposure == nil && s.Invalid == ""
}

// route compares the verdicts about the connections to one route.
func (d *differ) route(name string, sources []*group, all [2][]backends) {
	to := &group{names: []string{name}}
	to.outside = slices.ContainsFunc(all[1], func(b backends) bool {
		c := cmp.Or(b.classes[:]...)
		return c != nil && c.Labels.HasWorld()
	})
	isNewlyExposed := d.isNewlyExposed(name)

	for _, from := range sources {
		if !from.mayUse(name) || d.skips(from, to) {
			continue
		}
		var found [families]finding
		for f := range families {
			former := all[0]
			if client := from.classes[0][f]; isNewlyExposed && client != nil && client.Labels.HasWorld() {
				former = nil // it could not call a cluster IP
			}

			was, okWas := routeVerdict(from, 0, f, former, &found[f].rules[0])
			is, okIs := routeVerdict(from, 1, f, all[1], &found[f].rules[1])
			// A connection fails both without backends and if it is denied.
			if found[f].asked = okWas && okIs; found[f].asked && max(was, 1) != max(is, 1) {
				found[f].turn = d.turn(routeVerdicts[was], routeVerdicts[is], is > was, PortSet{})
			}
		}
		d.record(from, to, &found)
	}
	d.finish(to)
}

// routeVerdict returns an index of routeVerdicts and adds the rules that decide. It
// reports false if no policy judges a connection to any of the backends.
func routeVerdict(from *group, cluster int, f family, all []backends, rules *[]int) (verdict int, judged bool) {
	var allowed, denied bool
	for _, b := range all {
		l, k := linkOf(from.classes[cluster][f], b.classes[f]), f.key(b.port)
		if !l.judged() || from.isOnly(b.names) {
			continue
		}
		egress, ingress := l.egress.at(k), l.ingress.at(k)
		for _, s := range []step{egress, ingress} {
			if s.rule != 0 && s.verdict == min(egress.verdict, ingress.verdict) {
				*rules = append(*rules, int(s.rule))
			}
		}
		allowed, denied = allowed || l.access(f, k) != none, denied || l.access(f, k) != full
	}
	if allowed {
		return 3 - bit(denied), true
	}
	return bit(denied), denied || len(all) == 0
}
