package replay

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// scrapes returns a policy whose one rule names many workloads, and a call to each of them but the last.
func scrapes(workloads int) (simulate.Sketch, []*traffic.Connection) {
	selector := func(app string) labels.Selector { return labels.Equals(labels.New(labels.SourceK8s, "app", app)) }
	end := func(app string) *history.End {
		return &history.End{Labels: []string{"k8s:app=" + app, "k8s:io.kubernetes.pod.namespace=shop"}, Workload: "Deployment/" + app}
	}

	p := &types.Policy{Resource: types.Resource{Kind: "P", Name: "scraper"}, Subject: selector("scraper"), IsolatesEgress: true}
	rule := types.Rule{Ref: types.RuleRef{Resource: p.Resource, Section: "egress"}, Direction: types.Egress, Verdict: types.Allow}

	var calls []*traffic.Connection
	scraper := end("scraper")
	for i := range workloads {
		app := fmt.Sprint("app-", i)
		rule.Peers = append(rule.Peers, types.Peer{Labels: new(selector(app))})

		c := &traffic.Connection{}
		c.Key = history.Key{From: scraper, To: end(app), Protocol: wtypes.ProtoTCP, Port: 9090}
		c.Example = history.Example{FromAddr: netip.MustParseAddr("10.1.0.1"), ToAddr: netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})}
		calls = append(calls, c)
	}

	p.Rules = []types.Rule{rule}
	return simulate.Sketch{Cluster: "default", Policies: []*types.Policy{p}}, calls[:workloads-1]
}

func TestTheWorkForUnusedPeersFollowsTheirNumber(t *testing.T) {
	allocatedBytes := func(workloads int) uint64 {
		sketch, calls := scrapes(workloads)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found, err := FindUnused(calls, sketch)
		runtime.ReadMemStats(&after)

		require.NoError(t, err)
		require.Len(t, found, 1)
		require.Equal(t, fmt.Sprint("k8s:app=app-", workloads-1), found[0].Peer)
		return after.TotalAlloc - before.TotalAlloc
	}
	require.Less(t, allocatedBytes(1000), 15*allocatedBytes(100))
}
