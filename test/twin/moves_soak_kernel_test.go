//go:build soak

package twin

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// installSpeakerCRDs then ends the operator, which would take over the addresses of the scenarios' load balancers.
func (w *twin) installSpeakerCRDs() {
	cmd := exec.CommandContext(w.t.Context(), "nsenter", "--net="+string(w.apiNetns), box.Binary(w.t, "weir-operator"),
		"--kubeconfig="+w.api.Admin, "--load-balancer", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
	operator := apiserver.Run(w.t, cmd, filepath.Join(w.t.TempDir(), "operator.log"))
	defer operator.Kill()

	operator.Await(w.t, func() error {
		const kinds = "ciliumloadbalancerippools,ciliuml2announcementpolicies,ciliumbgpclusterconfigs,ciliumbgppeerconfigs,ciliumbgpadvertisements"
		_, err := w.api.Kubectl("", "get", kinds)
		return err
	})
}

func (c *cluster) startSpeakers() {
	key := filepath.Join(c.dir, "gossip")
	require.NoError(c.t, os.WriteFile(key, []byte("the key of the twin's speakers"), 0o600))
	for _, n := range nodes {
		c.run(n, filepath.Join(c.bin, "weir-speaker"), "--kubeconfig="+c.api.Admin, "--node-name="+n.name,
			"--dir="+filepath.Join(c.dir, n.name, "run", "speaker"), "--gossip-key-file="+key)
	}
}

// serverOf gives each selected pod its own server. So no gateway must change a port, which its successor could not know.
func serverOf(pod host) host { return []host{outside, narrow}[pod.node-1] }

// newMovingScenario has no silence, because a moved UDP flow resumes only when its pod sends.
func newMovingScenario(seed uint64, index int) *scenario {
	s := newEgressScenario(seed, index)
	s.idle = 0
	if slices.Contains(selectedPods, s.client) && s.backends[0].node == 0 {
		s.backends = []host{serverOf(s.client)}
		s.newcomer = unselectedPods[0]
	}
	return s
}

// moveUnderLoad moves the addresses to n1 and back, as for the maintenance of each node. Plain Linux keeps them on n2.
func (w *twin) moveUnderLoad(out wayOut) {
	var stopped atomic.Bool
	var load sync.WaitGroup
	defer load.Wait()
	defer stopped.Store(true)
	for _, c := range w.clusters {
		for _, pod := range selectedPods {
			for family := range out.addrs {
				load.Go(c.openBusyConnections(pod, family, &stopped))
			}
		}
	}

	for i, successor := range nodes {
		w.setRole(successor, "egress")
		time.Sleep(2 * time.Second)
		w.setRole(nodes[1-i], "null")
		for _, c := range w.clusters[1:] {
			c.awaitGateway(out, successor)
			c.awaitEgressAddresses(out)
		}
	}
}

// openBusyConnections returns the function that uses them until they are stopped.
func (c *cluster) openBusyConnections(pod host, family int, stopped *atomic.Bool) func() {
	s := &scenario{family: family, client: pod, backends: []host{serverOf(pod)}, ways: []way{direct}, transport: tcp, pool: 8, size: 16}
	caller := &client{scenario: s, cluster: c, lastServer: map[int]string{}, seen: observations{}}
	talk := func() {
		assert.NoError(c.t, c.netns(pod.name).Do(func() error { caller.talk(firstPhase); return nil }))
	}
	talk()

	return func() {
		for ; !stopped.Load(); time.Sleep(50 * time.Millisecond) {
			talk()
		}
		closeAll(caller.open)
		assert.Equal(c.t, []string{works}, caller.seen[subject{openFlows, firstPhase, 0}], "%s: busy connections of %s", c.name, pod)
	}
}

// awaitGateway asks the router.
func (c *cluster) awaitGateway(out wayOut, n host) {
	mac := strings.Fields(c.sh(n.name, "ip -brief link show eth0"))[2]
	for _, a := range out.addrs {
		await(c.t, c.name+": the move to "+n.name, func() error {
			if entry := c.sh("router", "ip neigh show %s", a); !strings.Contains(entry, mac) {
				return errors.New(entry)
			}
			return nil
		})
	}
}
