package lbipam

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedRecordOfLabelsShowsARelabelling(t *testing.T) {
	const name = "egress/load-balancer.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		pool := formats.Objects[lbconfig.Object](f, name, "CiliumLoadBalancerIPPool")[0]
		cluster := lbconfig.Cluster{Services: formats.Objects[lbconfig.Service](f, name, "Service")}
		cluster.Objects = append(cluster.Objects, lbconfig.Kinds[0].Resolve(pool, ""))
		s := &cluster.Services[0]

		s.Labels["team"] = "blue"
		require.False(t, isRelabelled(cluster, s, poolsOf(cluster, s)), "the pool does not select by the team")

		s.Labels["app"] = "back"
		require.True(t, isRelabelled(cluster, s, poolsOf(cluster, s)))
	})
}
