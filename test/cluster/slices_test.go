package cluster

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/cli/lab"
)

// sliceOf is an EndpointSlice with one pod for the newest Service, in both families. Its port 70 leads to namePort.
func (x *trio) sliceOf(pod *lab.AttachedPod) (text string) {
	for i, family := range []string{"IPv4", "IPv6"} {
		text += fmt.Sprintf(`---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: %s-%d, namespace: t, labels: {kubernetes.io/service-name: s%d}}, addressType: %s,
  endpoints: [{addresses: [%q]}], ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}, {name: c, port: %d, protocol: UDP}]}
`, pod.Name, i, x.services+1, family, pod.Addresses[i], namePort)
	}
	return text
}

// nameAt returns the name of the pod that answers a UDP flow.
func (x *trio) nameAt(c net.Conn) string {
	x.t.Helper()
	_, err := c.Write([]byte("?"))
	require.NoError(x.t, err)
	name, _ := receive(x.t, c.(*net.UDPConn))
	return name
}

// The Service has three slices. The next agent can read none of them, and then one after the
// other. A UDP flow would leave a backend that is missing for a moment.
func (x *trio) flowsOutliveLateSlices() {
	pods, texts := []*lab.AttachedPod{x.near, x.far, x.third}, map[string]string{}
	for _, pod := range pods {
		x.serveName(pod)
		texts[pod.Name] = x.sliceOf(pod)
		x.n1.Write(pod.Name+"-slice.yaml", texts[pod.Name])
	}
	flows := map[net.Conn]string{}
	var connections []net.Conn
	for _, ip := range x.service("type: ClusterIP", 3) {
		for seen := map[string]bool{}; len(seen) < 3; {
			c, err := x.dial(x.client.Netns, "udp", ip, 70)
			require.NoError(x.t, err)
			flows[c] = x.nameAt(c)
			seen[flows[c]] = true
			c, err = x.dial(x.client.Netns, "tcp", ip, 8000)
			require.NoError(x.t, err)
			connections = append(connections, c)
			require.Less(x.t, len(flows), 300, "only %v answer", seen)
		}
	}
	allLive := func() {
		x.n1.Settle()
		for c, backend := range flows {
			require.Equal(x.t, backend, x.nameAt(c))
		}
		for _, c := range connections {
			require.NoError(x.t, ask(c))
		}
	}
	require.NoError(x.t, x.n1.KillAgent())
	for _, pod := range pods {
		x.n1.Write(pod.Name+"-slice.yaml", "kind: [")
	}
	x.n1.Restart(x.t)
	allLive()
	for _, pod := range pods {
		x.n1.Write(pod.Name+"-slice.yaml", texts[pod.Name])
		allLive()
	}
}

// A Service goes, the agent restarts, and another Service comes with a backend of its own.
func (x *trio) oldFlowsReachNoOtherService() {
	var datagrams, connections []net.Conn
	former, next := udp(x.t, x.far.Netns, netip.Addr{}, 7000), udp(x.t, x.third.Netns, netip.Addr{}, 7000)
	for _, ip := range x.service("selector: {pod: far}", 1) {
		c, err := x.dial(x.client.Netns, "udp", ip, 70)
		require.NoError(x.t, err)
		c.Write([]byte("?"))
		receive(x.t, former)
		datagrams = append(datagrams, c)
		c, err = x.dial(x.client.Netns, "tcp", ip, 8000)
		require.NoError(x.t, err)
		connections = append(connections, c)
	}
	x.removeService()
	x.n1.Restart(x.t)
	for i, ip := range x.service("selector: {pod: third}", 1) {
		c, err := x.dial(x.client.Netns, "udp", ip, 70)
		require.NoError(x.t, err)
		datagrams[i].Write([]byte("old")) // it may be refused
		c.Write([]byte("new"))
		text, _ := receive(x.t, next)
		require.Equal(x.t, "new", text)
		require.NoError(x.t, ask(connections[i]), "another backend would reset the connection")
	}
	requireSilence(x.t, next)
}

// removeService removes the newest Service.
func (x *trio) removeService() {
	name := fmt.Sprint("s", x.services)
	x.n1.Remove(name + ".yaml")
	x.until(name+" is gone", func() bool {
		_, err := x.n1.Agent.Service(x.t.Context(), "t", name)
		return v1.CodeOf(err) == v1.CodeNotFound
	})
}
