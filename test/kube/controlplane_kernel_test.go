//go:build kube

package kube

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
)

const apiEndpoint = `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice,
  metadata: {name: node2, namespace: default, labels: {kubernetes.io/service-name: kubernetes}},
  addressType: IPv4, endpoints: [{addresses: [%q]}], ports: [{name: https, port: 6443}]}`

// node2 stands for a second node of the control plane: its port 6443 leads to the API server.
func TestAControlPlaneNodeServesPodsBeforeItsAgentStarts(t *testing.T) {
	const heldBack = time.Minute

	d := startNodesWithRelease(t, true, ordinaryNetwork(extras{}), "")
	node2 := d.nodes[1]
	d.must("kubectl label nodes --all agent=runs; helm install weir install/chart -n kube-system --set agent.nodeSelector.agent=runs")
	d.settle()
	d.requireRouting("vxlan")
	d.deploy("api")
	d.must("kubectl delete deployment caller2 --wait")

	// The server leaves the Service before its node goes down, and joins it right after the boot.
	d.must(`kubectl label node node2 agent-
		kubectl -n kube-system wait --for=delete --timeout=2m pod -l app.kubernetes.io/name=weir --field-selector spec.nodeName=node2`)
	d.reboot(node2)
	served := d.relayAPIServer(node2)
	d.Apply(fmt.Sprintf(apiEndpoint, node2.addrs[0]))
	time.Sleep(heldBack)

	d.must("! nsenter --net=" + node2.netns + " ip link show weir_vxlan")
	early := len(served)
	require.Greater(t, early, 10, "calls that node2 has served without an agent")

	d.must("kubectl label node node2 agent=runs")
	d.eventually("nsenter --net=" + node2.netns + " ip link show weir_vxlan")
	d.settle()
	time.Sleep(10 * time.Second)
	require.Greater(t, len(served), early)

	calls := d.tallies("^caller1")["caller1: api 10.96.0.1"]
	t.Logf("%d calls, %d of them slow; node2 has served %d before its agent", calls.good, calls.slow, early)
	require.Empty(t, calls.failures)
	require.Greater(t, calls.good, early)
}

// relayAPIServer serves the API server's port on a node. The channel gets a value for each connection.
func (d *day) relayAPIServer(n *node) (served chan struct{}) {
	var l net.Listener
	require.NoError(d.t, lab.Netns(n.netns).Do(func() (err error) {
		l, err = net.Listen("tcp", net.JoinHostPort(n.addrs[0], "6443"))
		return err
	}))
	d.t.Cleanup(func() { _ = l.Close() })

	served = make(chan struct{}, 10000)
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			served <- struct{}{}
			go d.relay(client)
		}
	}()
	return served
}

func (d *day) relay(client net.Conn) {
	defer func() { _ = client.Close() }()
	server, err := lab.Netns(d.netns).Dial(d.t.Context(), "tcp", net.JoinHostPort(d.nodes[0].addrs[0], "6443"))
	if err != nil {
		return // the client reports it
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}
