package manifest

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// only returns the contents reduced to the given objects.
func (c *contents) only(ids map[string]bool) *contents {
	out := newContents()
	out.pods = filter(c.pods, func(p *workload.Pod) bool { return ids["Pod/"+p.Key()] })
	out.namespaces = filter(c.namespaces, func(n *workload.Namespace) bool { return ids["Namespace/"+n.Name] })
	out.nodes = filter(c.nodes, func(n *workload.Node) bool { return ids["Node/"+n.Name] })
	out.groups = filter(c.groups, func(g *workload.CIDRGroup) bool { return ids[groupID(g)] })
	out.services = filter(c.services, func(s *workload.Service) bool { return ids[serviceID(s)] })
	out.slices = filter(c.slices, func(s *workload.EndpointSlice) bool { return ids[sliceID(s)] })
	out.ingresses = filter(c.ingresses, func(i *workload.Ingress) bool { return ids[ingressID(i)] })
	for _, p := range out.pods {
		if ports, ok := c.ports[p.Key()]; ok {
			out.ports[p.Key()] = ports
		}
	}
	for _, id := range c.order {
		if !ids[id] {
			continue
		}
		out.order, out.lines[id] = append(out.order, id), c.lines[id]
		if p, ok := c.tolerated[id]; ok {
			out.tolerated[id] = p
		}
		if p, ok := c.policies[id]; ok {
			out.policies[id] = p
		}
	}
	return out
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}

// list returns the objects in the order of the text, without their file.
func (c *contents) list() []*objects.Object {
	values := make(map[string]any, len(c.order))
	for _, p := range c.pods {
		values["Pod/"+p.Key()] = p
	}
	for _, n := range c.namespaces {
		values["Namespace/"+n.Name] = n
	}
	for _, n := range c.nodes {
		values["Node/"+n.Name] = n
	}
	for _, g := range c.groups {
		values[groupID(g)] = g
	}
	for _, s := range c.services {
		values[serviceID(s)] = s
	}
	for _, s := range c.slices {
		values[sliceID(s)] = s
	}
	for _, i := range c.ingresses {
		values[ingressID(i)] = i
	}
	for id, p := range c.policies {
		values[id] = p
	}
	out := make([]*objects.Object, len(c.order))
	for i, id := range c.order {
		out[i] = &objects.Object{ID: id, Value: values[id], Line: int32(c.lines[id])}
		if p, ok := c.tolerated[id]; ok {
			out[i].Problem = new(p)
		}
	}
	return out
}

// version is one text of a file from which objects are in force.
type version struct {
	lastgood.Version
	contents *contents // of the objects in force; nil: the text cannot be read
	text     string    // text that must still be stored; empty: it is stored
	err      error     // why contents is nil
}

func newVersion(text string, c *contents) version {
	v := version{contents: c, text: text}
	ingest.Describe(&v.Version, c.list())
	return v
}

// ids returns the objects of the version that are in force, as far as they are known if
// the text cannot be read.
func (v version) ids() []string {
	switch {
	case v.contents != nil:
		return v.contents.order
	case v.Only != nil:
		return v.Only
	}
	var out []string
	for _, p := range slices.Concat(v.Policies, v.Gateways) {
		out = append(out, p.ID)
	}
	return out
}

// count returns how many objects of the version are in force.
func (v version) count() int {
	if v.Only != nil {
		return len(v.Only)
	}
	return v.Objects
}

// without returns the version without some objects; ok is false if none is left.
func (v version) without(gone map[string]bool) (out version, ok bool) {
	ids := filter(v.ids(), func(id string) bool { return !gone[id] })
	if len(ids) == 0 {
		return v, false
	}
	if len(ids) == v.count() {
		return v, true
	}
	kept := map[string]bool{}
	for _, id := range ids {
		kept[id] = true
	}
	if v.contents != nil {
		v.contents = v.contents.only(kept)
	}
	v.Only = slices.Sorted(maps.Keys(kept))
	v.Policies = filter(v.Policies, func(p lastgood.Policy) bool { return kept[p.ID] })
	v.Gateways = filter(v.Gateways, func(p lastgood.Policy) bool { return kept[p.ID] })
	v.Namespaces = filter(v.Namespaces, func(name string) bool { return kept["Namespace/"+name] })
	return v, true
}
