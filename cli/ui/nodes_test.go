package ui

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

func TestTheAPIServerHasOneNameAndIsRoutine(t *testing.T) {
	onOwnNode := func(r *history.Row) { r.To.Labels = []string{"reserved:host", "reserved:kube-apiserver"} }
	byService := func(r *history.Row) { r.Example.Service = "default/kubernetes" }
	s := recordedAt(noon,
		call("shop/operator", "host", 6443, onOwnNode, byService),
		call("shop/direct", "host", 6443, onOwnNode),
		call("shop/agent", "host", 10250, onOwnNode),
	)

	kinds := map[string]string{}
	s.connect()
	for key := range s.allEdges() {
		kinds[clientOf(key).name+" "+serverOf(key).name] = kindOf(key, s.routine, false)
	}
	assert.Equal(t, map[string]string{
		"operator kube-apiserver": apiCalls,
		"direct kube-apiserver":   apiCalls,
		"agent host":              nodeCalls,
	}, kinds)
}

func TestTheAPIServerHasOneNameWithoutAHistory(t *testing.T) {
	client := &flowv1.Workload{Namespace: "shop", Name: "operator"}
	m := &flowv1.GetMapResponse{Edges: []*flowv1.Edge{
		{Source: client, Destination: &flowv1.Workload{Namespace: "default", Name: "svc:kubernetes"}, Allowed: 1},
		{Source: client, Destination: &flowv1.Workload{Name: "kube-apiserver"}, Allowed: 2},
	}}

	nameAPIServerInRings(m)
	assert.Len(t, m.Edges, 1)
	assert.Equal(t, apiServer, serverOf(keyOf(m.Edges[0])))
	assert.EqualValues(t, 3, m.Edges[0].Allowed)
}

func TestOnlyTheUsersOwnHostNetworkWorkloadsAreNamed(t *testing.T) {
	s := snapshotOf()
	s.Nodes = []history.Coverage{
		{HostNetwork: []string{"ingress/haproxy", "kube-system/kube-proxy", "net/weir", "net/weir-operator"}},
		{HostNetwork: []string{"ingress/haproxy"}},
		{HostNetwork: []string{"ingress/former"}, Gone: true},
	}
	assert.Equal(t, []string{"ingress/haproxy"}, s.hostNetworkClients())
}

func TestACallFromANodeIsNoRoutineIfAWorkloadMayHaveMadeIt(t *testing.T) {
	key := edgeKey{"", "remote-node", "shop", "web", "8080/TCP"}
	assert.Equal(t, nodeCalls, kindOf(key, nil, false))
	assert.Empty(t, kindOf(key, nil, true))
}
