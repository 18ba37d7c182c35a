package mesh

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// slowSteps need two nodes in each cluster.
func (s *shop) slowSteps() []step {
	steps := []step{
		{"pods keep their traffic while the peer's API server is away", s.watched(s.serverAway)},
		{"pods keep their traffic while the peer refuses the token", s.watched(s.tokenRefused)},
		{"pods keep their traffic through a restore of the peer's etcd", s.watched(s.etcdRestored)},
		{"local pods start while the peer is cut off", s.watched(s.pathBroken)},
		{"a Service avoids a single node of the peer that is cut off", s.nodeCutOff},
		{"a node outside the ranges is refused until they are widened", s.nodeOutsideTheRanges},
		{"isolated nodes keep the tunnel and the probes", s.watched(s.isolatedNodes)},
	}
	if s.mode == encrypted {
		steps = append(steps,
			step{"a rotation reaches the peer without loss", s.watched(s.rotationReachesThePeer)},
			step{"a partition that outlasts a rotation closes the paths", s.watched(s.partitionOutlastsARotation)})
	}
	return append(steps, step{"agents name the side that has not joined", s.oneSided})
}

// awaitPeer waits until the status of west's WeirPeer for east is as wanted.
func (s *shop) awaitPeer(t *testing.T, ok func(meshapi.PeerStatus) bool) {
	t.Helper()
	eventually(t, func() error {
		if status := s.west.peer(s.east).Status; !ok(status) {
			return fmt.Errorf("the status of east is %+v", status)
		}
		return nil
	})
}

func (s *shop) awaitConnected(t *testing.T) {
	t.Helper()
	s.awaitPeer(t, func(p meshapi.PeerStatus) bool { return p.State == meshapi.Connected && p.Problem == "" })
	s.west.awaitNoWarning("mesh-")
}

func (s *shop) serverAway(t *testing.T) {
	s.awaitConnected(t)
	stop := stream(t, s.web, s.api)
	s.east.api.Stop()
	s.west.awaitWarning("the peer east is stale")
	s.awaitUsualVerdicts(t)
	stop()

	s.west.setPeer(s.east, "{expireAfter: 31s}")
	s.west.awaitWarning("the peer east has expired")
	s.awaitVerdicts(t, map[*pod]string{s.web: "every-pod"})

	s.west.setPeer(s.east, "{expireAfter: null}")
	s.east.api.Resume()
	s.awaitConnected(t)
	s.awaitUsualVerdicts(t)
}

func (s *shop) tokenRefused(t *testing.T) {
	stream(t, s.web, s.api)
	s.east.delete("/api/v1/namespaces/kube-system/serviceaccounts/reader-west")
	s.west.awaitWarning("the peer east is stale")
	s.awaitUsualVerdicts(t)

	s.west.addPeer(s.east)
	s.awaitConnected(t)
}

func (s *shop) etcdRestored(t *testing.T) {
	late := s.east.prepare(0, "shop/late", "app=web,track=late")
	s.east.api.Stop()
	snapshot := s.east.api.Snapshot()
	s.east.api.Resume()
	s.east.attach(late)

	stream(t, late, s.api)
	stream(t, s.web, s.api)
	s.east.api.Stop()
	s.east.api.Restore(snapshot)
	s.east.api.Resume()

	// A pod that was not published again would go when the grace is over.
	awaitOpen(t, s.east.run(0, "shop/later", "app=web,track=later"), s.api)
	time.Sleep(store.Grace + 5*time.Second)
	awaitOpen(t, late, s.api)
	s.awaitUsualVerdicts(t)
}

func (s *shop) pathBroken(t *testing.T) {
	s.awaitPeer(t, func(p meshapi.PeerStatus) bool { return p.Probe.State == meshapi.Answering })
	stream(t, s.namesake, s.db)
	s.cut(s.east, s.west)
	s.cutAPI(s.west, s.east)

	s.west.awaitWarning("the peer east is silent")
	started := s.west.run(1, "shop/started", "app=started")
	awaitOpen(t, started, s.everyPod)
	awaitClosed(t, s.web, s.api)

	s.heal()
	awaitOpen(t, s.web, started)
	s.awaitConnected(t)
	s.awaitUsualVerdicts(t)
}

// awaitMeshStatus waits until weir mesh status fails with a text, or succeeds if that is empty.
func (s *shop) awaitMeshStatus(t *testing.T, in *cluster, problem string) {
	t.Helper()
	eventually(t, func() error {
		out, err := s.weir("mesh", "status", "--context", in.name)
		if (err == nil) != (problem == "") || !strings.Contains(out, problem) {
			return fmt.Errorf("the status in %s ends with %v: %s", in.name, err, out)
		}
		return nil
	})
}

func (s *shop) nodeCutOff(t *testing.T) {
	s.west.serveFront(s.namesake) // on west2
	s.west.setBackend(s.everyPod, false)
	global := clientOf("the global Service", s.web.Netns, 80, s.east.serveFront(s.job).Spec.ClusterIPs...)
	s.east.annotateFront("affinity", "remote")
	global.await(t, s.namesake)

	for _, from := range s.east.specs {
		require.NoError(t, s.Cut(t.Context(), from.Name, "west2"))
	}
	global.await(t, s.job)
	s.awaitMeshStatus(t, s.east, "the node west2 of west does not answer")

	s.heal()
	global.await(t, s.namesake)
	s.awaitMeshStatus(t, s.east, "")
	s.west.setBackend(s.everyPod, true)
	s.west.setBackend(s.namesake, false)
}

func (s *shop) nodeOutsideTheRanges(t *testing.T) {
	first := s.east.run(0, "shop/first", "app=web")
	stream(t, first, s.api)

	s.west.setPeer(s.east, fmt.Sprintf("{nodeCIDRs: %s}", asJSON(s.east.nodeCIDRs[:2])))
	s.awaitPeer(t, func(p meshapi.PeerStatus) bool {
		return slices.ContainsFunc(p.Refused, func(r meshapi.Refusal) bool { return r.Name == "east2" })
	})
	s.west.awaitNodesOf(s.east, 1)
	s.awaitMeshStatus(t, s.east, "west refuses the node east2 of this cluster")
	awaitClosed(t, s.web, s.api)

	s.west.setPeer(s.east, fmt.Sprintf("{nodeCIDRs: %s}", asJSON(s.east.nodeCIDRs)))
	s.awaitUsualVerdicts(t)
	s.awaitMeshStatus(t, s.east, "")
}

// isolated leaves a node only its cluster and the API servers.
const isolated = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {}, ingress: [{fromEntities: [cluster]}], egress: [{toEntities: [cluster]}, {toCIDR: [203.0.113.0/24]}]}}`

func (s *shop) isolatedNodes(t *testing.T) {
	s.awaitPeer(t, func(p meshapi.PeerStatus) bool { return p.Probe.State == meshapi.Answering })
	stream(t, s.web, s.api)
	defer s.east.delete(s.east.apply(isolated)[0])
	defer s.west.delete(s.west.apply(isolated)[0])

	// A closed port is refused only while no policy drops the packet.
	knock := func(from *cluster, to netip.Addr, port uint16) string {
		_, err := ask(from.nodes[0].Node(), "tcp", netip.AddrPortFrom(to, port))
		return fmt.Sprint(err)
	}
	eventually(t, func() error {
		for _, result := range []string{knock(s.east, s.west.specs[0].Uplink[0], 22), knock(s.west, s.east.specs[1].Uplink[0], 22)} {
			if !strings.Contains(result, "timeout") {
				return fmt.Errorf("a node of the peer passes a rule for the cluster: %s", result)
			}
		}
		return nil
	})

	for _, pool := range s.east.specs[1].Pools {
		eventually(t, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			conn, err := s.west.nodes[0].Node().Dial(ctx, "tcp", netip.AddrPortFrom(pool.Addr().Next(), 4240).String())
			if err != nil {
				return fmt.Errorf("the probe of %s: %w", pool, err)
			}
			return conn.Close()
		})
	}
	s.awaitVerdicts(t, map[*pod]string{s.web: "api every-pod", s.job: "every-pod"})
	assert.NotContains(t, s.west.warnings(), "mesh-silent")
}

func (s *shop) oneSided(t *testing.T) {
	s.east.delete(meshapi.PeersPath + "/" + s.west.name)
	s.east.awaitNodesOf(s.west, 0)
	s.west.awaitWarning("the peer east has not joined this cluster")
	awaitClosed(t, s.web, s.db)

	s.join(s.east, s.west)
	s.awaitConnected(t)
	s.awaitUsualVerdicts(t)
}
