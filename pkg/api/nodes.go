package api

import (
	"context"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/node/cluster"
)

// ListNodes lists the nodes with the paths to their pods.
func (h *Handlers) ListNodes(context.Context, gen.ListNodesRequestObject) (gen.ListNodesResponseObject, error) {
	if h.src.Nodes == nil || h.src.Probes == nil {
		return nil, notReady("nodes")
	}
	out := gen.ListNodes200JSONResponse{}
	probes := map[string][]gen.NodeProbe{}
	for _, p := range h.src.Probes() {
		probes[p.Node] = append(probes[p.Node], gen.NodeProbe{Path: string(p.Path), Address: p.Addr.String(), Result: string(p.Result), Meaning: p.Result.Meaning(), Time: p.Time})
	}
	peers := h.encryptedPeers()
	for _, n := range h.src.Nodes() {
		node := gen.Node{Name: n.Name, Local: n.Local, Probes: probes[n.Name]}
		for _, a := range n.Addresses {
			node.Addresses = append(node.Addresses, a.String())
		}
		for _, p := range n.Paths {
			path := gen.NodePath{Prefix: p.Prefix.String(), State: string(p.State), Problem: p.Problem}
			if p.Via.IsValid() {
				path.Via = p.Via.String()
			}
			if peer := peers[n.Name]; p.State == cluster.Tunnelled {
				path.Encryption, path.LastHandshake, path.Problem = peer.State.String(), peer.LastHandshake, peer.Problem
			}
			node.Paths = append(node.Paths, path)
		}
		out = append(out, node)
	}
	return out, nil
}
