package api

import (
	"context"

	"github.com/weirnet/weir/api/v1/gen"
)

// ListNodes lists the nodes with the paths to their pods.
func (h *Handlers) ListNodes(context.Context, gen.ListNodesRequestObject) (gen.ListNodesResponseObject, error) {
	if h.src.Nodes == nil {
		return nil, notReady("nodes")
	}
	out := gen.ListNodes200JSONResponse{}
	for _, n := range h.src.Nodes() {
		node := gen.Node{Name: n.Name, Local: n.Local}
		for _, a := range n.Addresses {
			node.Addresses = append(node.Addresses, a.String())
		}
		for _, p := range n.Paths {
			path := gen.NodePath{Prefix: p.Prefix.String(), State: string(p.State), Problem: p.Problem}
			if p.Via.IsValid() {
				path.Via = p.Via.String()
			}
			node.Paths = append(node.Paths, path)
		}
		out = append(out, node)
	}
	return out, nil
}
