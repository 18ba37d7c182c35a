package cluster

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

func TestFailuresOfACluster(t *testing.T) {
	box.WithStoresAndTunnel(t, func(t *testing.T) { startSite(t).failInAllWays() })
}

// No step needs an earlier one, so -run can choose some.
func (s *site) failInAllWays() {
	parent := s.t
	step := func(name string, run func()) {
		if !parent.Run(name, func(t *testing.T) { s.t = t; run() }) {
			parent.FailNow()
		}
	}
	step("the store is away", s.storeIsAway)
	step("the store is compacted", s.storeIsCompacted)
	step("a node is cut from the store", s.nodeIsCutFromTheStore)
	step("a node is cut from its peers", s.nodeIsCutFromItsPeers)
	step("a snapshot is restored", s.snapshotIsRestored)
	step("T7 the data folder is deleted", s.dataIsDeleted)
	if testmode.Long() {
		step("an agent is killed at each write", s.agentIsKilledAtEachWrite)
	}
	if !s.kube {
		step("T8 a lease is revoked", s.leaseIsRevoked)
	}
	step("a node is made anew", s.nodeIsMadeAnew)
}

func (s *site) storeIsAway() {
	leaving := s.add(s.n2, "leaving", "client")
	s.converge("an ADD")
	defer s.load(s.client)()
	s.stopStore(false)
	for _, n := range s.Boxes {
		awaitWarning(s.t, n, "has not answered")
	}
	s.del(s.n2, leaving)
	twin := s.add(s.n1, "twin", "server") // n1 has never claimed these labels
	s.n1.Serve(twin.Netns, tcp80)
	s.reaches(s.client, twin)
	waiting := s.add(s.n1, "new", "new") // for a shared number; it starts with a provisional one
	stay(10 * time.Minute)
	s.startStore()
	s.converge("the store's return")
	s.reaches(s.near, twin)

	s.reaches(waiting, s.server)
	s.alsoDeny("new")
	s.InForce(2)
	for i, a := range s.server.Addresses {
		require.Error(s.t, s.n1.Try(waiting.Netns, waiting.Addresses[i], a, tcp80), "the edited policy denies the new pod")
	}
}

// The changes that n3 has missed are no longer in the store's history when it comes back.
func (s *site) storeIsCompacted() {
	defer s.load(s.client)()
	defer s.keep(s.Boxes...)()
	leaving := s.add(s.n1, "compacted", "client")
	s.converge("an ADD")
	heal := s.cutFromStore()
	s.del(s.n1, leaving)
	missed := s.add(s.n1, "missed", "missed")
	s.n2.Eventually("n2 knows the new pod", func() bool { return s.inKernel(s.n2, missed.Addresses[0]) != identity.ReservedUnknownPod })
	s.advance()
	s.etcdctl(fmt.Sprint("compact --physical ", s.advance()))
	require.Equal(s.t, identity.ReservedUnknownPod, s.inKernel(s.n3, missed.Addresses[0]))
	heal()
	s.converge("the end of the cut")
	s.reaches(missed, s.server)
}

// In etcd, the keys of n3 end with its lease of 15 minutes, which the short form revokes. The
// other nodes then deny its pods, because no Pod object has their addresses.
func (s *site) nodeIsCutFromTheStore() {
	allowed, untouched := []*lab.AttachedPod{s.near, s.client}, s.Boxes
	if !s.kube {
		allowed, untouched = allowed[:1], untouched[2:]
	}
	defer s.load(allowed...)()
	defer s.keep(untouched...)()
	heal := s.cutFromStore()
	there, here := s.add(s.n1, "there", "client"), s.add(s.n3, "here", "server")
	s.n3.Serve(here.Netns, tcp80)
	s.reaches(s.near, here)
	stay(20 * time.Minute)
	if !s.kube {
		if !testmode.Long() {
			s.revokeLease("n3")
		}
		awaitIdentity(s.t, s.n1, identity.ReservedUnknownPod, s.server.Addresses...)
	}
	heal()
	s.converge("the end of the cut")
	s.reaches(there, here)
	stay(beyondGrace)
}

// The long form lasts 2 minutes, in which the kernels give their neighbours up. No later
// timeout concerns peers.
func (s *site) nodeIsCutFromItsPeers() {
	defer s.load(s.near)()
	defer s.keep(s.Boxes...)()
	for _, peer := range []string{"n1", "n2"} {
		require.NoError(s.t, s.Cut(s.t.Context(), "n3", peer))
	}
	require.Error(s.t, s.n1.Try(s.client.Netns, s.client.Addresses[0], s.server.Addresses[0], tcp80))
	parted := s.add(s.n1, "parted", "parted")
	s.converge("an ADD during the cut")
	stay(2 * time.Minute)
	require.NoError(s.t, s.Heal(s.t.Context()))
	healed := time.Now()
	s.reaches(parted, s.server)
	s.reaches(s.client, s.server)
	s.t.Logf("packets pass %s after the end of the cut", time.Since(healed).Round(10*time.Millisecond))
}

// The snapshot has a pod that is deleted since, and the former labels of a pod that is denied by now.
// It lacks a pod and its number. Only these changes matter, not its age.
func (s *site) snapshotIsRestored() {
	early, snapshot := s.add(s.n2, "early", "client"), filepath.Join(s.t.TempDir(), "snapshot")
	turned := s.add(s.n1, "turned", "client")
	s.converge("two ADDs")
	s.etcdctl("snapshot save " + snapshot)
	s.relabel(turned, "foe")
	s.del(s.n2, early)
	late := s.add(s.n1, "late", "late")
	s.converge("the snapshot")
	s.reaches(late, s.server)
	awaitIdentity(s.t, s.n3, identity.ReservedUnknownPod, early.Addresses...)
	awaitIdentity(s.t, s.n1, identity.ReservedUnknownPod, early.Addresses...)
	defer s.load(s.client, late, turned)()
	s.storeLosesData(s.advance(), func() {
		s.etcdctl("snapshot restore " + snapshot + " --data-dir=etcd-data --initial-cluster=default=unix://etcd:2 --initial-advertise-peer-urls=unix://etcd:2")
	})
}

func (s *site) dataIsDeleted() {
	defer s.load(s.client)()
	s.storeLosesData(0, func() {})
}

// storeLosesData restarts the store with the data that fill gives it. n2 comes back first. n3
// follows when the store has passed a revision, and n1 only when both have noticed the loss. On a
// loaded machine that can take longer than n2 keeps the pods of n1, so n2 is not watched.
func (s *site) storeLosesData(revision int64, fill func()) {
	defer s.keep(s.n1, s.n3)()
	losses := func(n *box.Box) int { return strings.Count(n.LogTail(1<<20), "replaced=true") }
	before := map[*box.Box]int{s.n2: losses(s.n2), s.n3: losses(s.n3)}
	notices := func(n *box.Box) {
		n.Eventually(n.Record.NodeName+" knows that the store was replaced", func() bool { return losses(n) > before[n] })
	}
	require.NoError(s.t, s.n1.KillAgent())
	heal := s.cutFromStore()
	s.stopStore(true)
	fill()
	s.startStore()
	notices(s.n2)
	for s.advance() <= revision {
	}
	heal()
	notices(s.n3)
	awaitWarning(s.t, s.n3, "has lost entries")
	s.n1.Restart(s.t)
	s.converge("the last agent's start")
	stay(beyondGrace)
}

// Nothing but the agent's own watch and writes tell it.
func (s *site) leaseIsRevoked() {
	former := s.leaseOf("n1")
	s.n1.Restart(s.t) // it has no warning of earlier steps then
	s.n1.Eventually("n1 has a new lease", func() bool { return s.leaseOf("n1") != former && !strings.Contains(warnings(s.t, s.n1), "etcd") })
	s.revokeLease("n1")
	s.converge("the end of the lease")
	s.reaches(s.client, s.server)
	awaitWarning(s.t, s.n1, "etcd has lost entries")
}

// n2 comes back with its name, but with other addresses and prefixes, while the agent of n1 is dead.
func (s *site) nodeIsMadeAnew() {
	former, anew := s.specs[1], lab.NodeSpecs(9)[8]
	anew.Name = former.Name
	s.n1.Eventually("n1 has saved the pod of n2", func() bool {
		return strings.Contains(box.Sh(s.t, s.Node(), "cat %s/run/state/remote-pods.json || true", s.n1.Dir()), "t/foe")
	})
	require.NoError(s.t, s.n1.KillAgent())
	require.NoError(s.t, s.n2.KillAgent()) // its entries stay in the store
	for _, p := range slices.Clone(s.n2.Record.Pods) {
		s.del(s.n2, p)
	}
	box.Sh(s.t, s.n2.Node(), "env -i PATH=\"$PATH\" %s cleanup '%s'; ip addr flush dev eth0 scope global; ip addr add %s/24 dev eth0; ip addr add %s/64 dev eth0 nodad",
		s.n2.Record.Agent, strings.Join(s.n2.Record.AgentArgs, "' '"), anew.Uplink[0], anew.Uplink[1])
	s.specs[1] = anew
	pair{n1: s.n1}.setNodes(s.t, s.specs...)
	s.n2.Restart(s.t, fmt.Sprint("--ipv4-pool=", anew.Pools[0]), fmt.Sprint("--ipv6-pool=", anew.Pools[1]))
	heir := s.add(s.n2, "heir", "server")
	s.n2.Serve(heir.Netns, tcp80)

	s.n1.Restart(s.t)
	s.converge("the return of n1")
	for n, other := range map[*box.Box]lab.NodeSpec{s.n1: s.specs[2], s.n3: s.specs[0]} {
		awaitRoutes(s.t, n, anew, other)
		awaitIdentity(s.t, n, identity.ReservedRemoteNode, anew.Uplink...)
		awaitIdentity(s.t, n, 0, slices.Concat(former.Uplink, s.foe.Addresses, []netip.Addr{former.Pools[0].Addr(), former.Pools[1].Addr()})...)
	}
	s.reaches(s.client, heir)
	s.reaches(s.near, heir)
}
