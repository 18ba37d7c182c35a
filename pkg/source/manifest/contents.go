package manifest

import (
	"slices"

	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Only returns the contents reduced to the given objects.
func (c *Contents) Only(ids map[string]bool) *Contents {
	out := NewContents()
	out.Pods = filter(c.Pods, func(p *workload.Pod) bool { return ids["Pod/"+p.Key()] })
	out.Namespaces = filter(c.Namespaces, func(n *workload.Namespace) bool { return ids["Namespace/"+n.Name] })
	out.Nodes = filter(c.Nodes, func(n *workload.Node) bool { return ids["Node/"+n.Name] })
	out.Groups = filter(c.Groups, func(g *workload.CIDRGroup) bool { return ids[GroupID(g)] })
	out.Services = filter(c.Services, func(s *workload.Service) bool { return ids[ServiceID(s)] })
	out.Slices = filter(c.Slices, func(s *workload.EndpointSlice) bool { return ids[SliceID(s)] })
	out.Ingresses = filter(c.Ingresses, func(i *workload.Ingress) bool { return ids[IngressID(i)] })
	for _, p := range out.Pods {
		if ports, ok := c.Ports[p.Key()]; ok {
			out.Ports[p.Key()] = ports
		}
	}
	for _, id := range c.Order {
		if !ids[id] {
			continue
		}
		out.Order, out.Lines[id] = append(out.Order, id), c.Lines[id]
		if p, ok := c.Tolerated[id]; ok {
			out.Tolerated[id] = p
		}
		if p, ok := c.Policies[id]; ok {
			out.Policies[id] = p
		}
	}
	return out
}

// List returns the objects in the order of the text, without their file.
func (c *Contents) List() []*objects.Object {
	values := make(map[string]any, len(c.Order))
	for _, p := range c.Pods {
		values["Pod/"+p.Key()] = p
	}
	for _, n := range c.Namespaces {
		values["Namespace/"+n.Name] = n
	}
	for _, n := range c.Nodes {
		values["Node/"+n.Name] = n
	}
	for _, g := range c.Groups {
		values[GroupID(g)] = g
	}
	for _, s := range c.Services {
		values[ServiceID(s)] = s
	}
	for _, s := range c.Slices {
		values[SliceID(s)] = s
	}
	for _, i := range c.Ingresses {
		values[IngressID(i)] = i
	}
	for id, p := range c.Policies {
		values[id] = p
	}
	out := make([]*objects.Object, len(c.Order))
	for i, id := range c.Order {
		out[i] = &objects.Object{ID: id, Value: values[id], Line: int32(c.Lines[id])}
		if p, ok := c.Tolerated[id]; ok {
			out[i].Problem = new(p)
		}
	}
	return out
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}
