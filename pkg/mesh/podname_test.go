package mesh

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/v1/gen"
)

func TestReplicasOfAPeerShareTheNameOfTheirApplication(t *testing.T) {
	const pod = "shop/api-7d9f-x2k@west"
	assert.Equal(t, "shop/api@west", PodGroup(pod, []string{"k8s:app.version=2", "k8s:app=api"}))
	assert.Equal(t, "shop/loki-read@west", PodGroup(pod, []string{"k8s:app.kubernetes.io/component=read", "k8s:app.kubernetes.io/name=loki"}))
	assert.Equal(t, pod, PodGroup(pod, []string{"k8s:tier=back"}))
}

func TestThePodOfAnotherClusterThanTheJudgedOneGetsItsCluster(t *testing.T) {
	in := func(cluster, pod string) gen.EventPeer {
		return gen.EventPeer{Pod: pod, Labels: []string{"k8s:io.cilium.k8s.policy.cluster=" + cluster, "k8s:io.kubernetes.pod.namespace=shop"}}
	}
	for name, c := range map[string]struct {
		from, to  gen.EventPeer
		direction gen.Direction
		want      [2]string
	}{
		"one cluster":         {in("default", "shop/web"), in("default", "shop/api"), gen.DirectionEgress, [2]string{"shop/web", "shop/api"}},
		"named by the agent":  {in("default", "shop/web"), in("west", "shop/api@west"), gen.DirectionEgress, [2]string{"shop/web", "shop/api@west"}},
		"a server of a peer":  {in("default", "shop/web"), in("west", "shop/api"), gen.DirectionEgress, [2]string{"shop/web", "shop/api@west"}},
		"a client of a peer":  {in("east", "shop/web"), in("default", "shop/api"), gen.DirectionIngress, [2]string{"shop/web@east", "shop/api"}},
		"a pod that has left": {in("east", ""), in("default", "shop/api"), gen.DirectionIngress, [2]string{"shop/(unnamed)@east", "shop/api"}},
	} {
		source, destination := PodsOfEvent(&gen.Event{Source: c.from, Destination: c.to, Direction: c.direction})
		assert.Equal(t, c.want, [2]string{source, destination}, name)
	}
}
