package ui

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

// The cards of the ends that have a node's address, and the one that agents give to the Service of the API server.
var (
	ownNode    = card{name: labels.NameHost}
	otherNode  = card{name: labels.NameRemoteNode}
	apiServer  = card{name: labels.NameKubeAPIServer}
	apiService = card{"default", "svc:kubernetes"}
)

func isNode(c card) bool { return c == ownNode || c == otherNode || c == apiServer }

// apiPortsOf returns the ports behind the Service of the API server.
func apiPortsOf(rows []*history.Row) map[string]bool {
	ports := map[string]bool{}
	for _, r := range rows {
		if r.Example.Service == "default/kubernetes" && r.To.Is(labels.NameKubeAPIServer) {
			ports[fmt.Sprintf("%d/%s", r.Port, r.Protocol)] = true
		}
	}
	return ports
}

// nameAPIServer gives the API server one name, whether a pod has called its Service or its port on the own node.
func nameAPIServer(e *flowv1.Edge, ports map[string]bool) {
	server := serverOf(keyOf(e))
	if server == apiService || (server == ownNode && ports[e.Port]) {
		e.Destination = &flowv1.Workload{Name: apiServer.name}
	}
}

// nameAPIServerInRings does so for a map without a history, and joins the edges that become equal.
func nameAPIServerInRings(m *flowv1.GetMapResponse) {
	edges := wire.Map{}
	for _, e := range m.Edges {
		nameAPIServer(e, nil)
		edges.Add(e)
	}
	edges.Fill(m)
}

// hostNetworkClients returns the workloads that a call from a node may stand for, as namespace/name.
// It leaves out kube-system and Weir, which run in the network of every cluster's nodes.
func (s *snapshot) hostNetworkClients() []string {
	if s == nil { // no history was read
		return nil
	}

	clients := map[string]bool{}
	for _, n := range s.Nodes {
		for _, workload := range n.HostNetwork {
			namespace, name, _ := strings.Cut(workload, "/")
			isWeir := name == "weir" || strings.HasPrefix(name, "weir-")
			if namespace != "kube-system" && !isWeir && !n.Gone {
				clients[wire.Printable(workload)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(clients))
}

// comesFromANode reports whether the explained flow began in a node's own network.
func comesFromANode(x *flowv1.ExplainResponse) bool {
	var e gen.Event
	if err := json.Unmarshal([]byte(x.Event), &e); err != nil {
		return false
	}

	source := &history.End{Labels: e.Source.Labels}
	return !e.Source.Forwarded && (source.Is(labels.NameHost) || source.Is(labels.NameRemoteNode))
}
