package ui

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

func TestAPodIsOpenIfNoPolicyIsolatesItsIngress(t *testing.T) {
	endpoints := &flowv1.ListEndpointsResponse{Endpoints: []*flowv1.Endpoint{
		{Name: "shop/web-1", Node: "default/n1"},
		{Name: "ops/sender-1", Node: "default/n1"},
		{Name: "ops/bare-1", Node: "default/n1"},
		{Name: "ops/far-1", Node: "default/n2"},
	}}
	policies := &flowv1.ListPoliciesResponse{UnavailableNodes: []string{"n2"}, Policies: []*flowv1.Policy{
		{Name: "suggested-namespace", Isolates: []string{"ingress"}, Pods: []string{"shop/web-1"}},
		{Name: "sender", Isolates: []string{"egress"}, Pods: []string{"ops/sender-1"}},
	}}
	assert.Equal(t, []string{"ops/sender-1", "ops/bare-1"}, openPods(endpoints, policies))
}

func TestTheAgentDecidesWhetherAPodIsOpen(t *testing.T) {
	endpoints := &flowv1.ListEndpointsResponse{Endpoints: []*flowv1.Endpoint{
		{Name: "cache/admits-all", Open: new(true)},
		{Name: "shop/denies-by-default", Open: new(false)},
	}}
	policies := &flowv1.ListPoliciesResponse{Policies: []*flowv1.Policy{{Isolates: []string{"ingress"}, Pods: []string{"cache/admits-all"}}}}
	assert.Equal(t, []string{"cache/admits-all"}, openPods(endpoints, policies))
}

func TestAPodBelongsToTheCardOfItsWorkload(t *testing.T) {
	s := recordedAt(noon,
		call("shop/api", "shop/api-worker", 80),
		call("shop/etl", "shop/api", 80, func(r *history.Row) { r.Example.FromPod = "shop/task-7" }),
	)

	for pod, want := range map[string][]string{
		"shop/api-5d9-x":        {"shop/api"},
		"shop/api-worker-5d9-x": {"shop/api-worker"},
		"shop/task-7":           {"shop/etl"},
		"my-shop/api-5d9-x":     nil,
		"n1:17":                 nil,
	} {
		assert.Equal(t, want, s.cardsOfPods([]string{pod}), pod)
	}
}
