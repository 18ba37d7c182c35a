package ui

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

func TestTheAgentDecidesWhetherAPodIsOpen(t *testing.T) {
	endpoints := &flowv1.ListEndpointsResponse{Endpoints: []*flowv1.Endpoint{
		{Name: "cache/admits-all", Open: new(true)},
		{Name: "shop/denies-by-default", Open: new(false)},
	}}
	assert.Equal(t, []string{"cache/admits-all"}, openPods(endpoints))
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
