package cluster

import (
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const withFirewalls = "./with-firewalls.sh"

var apiPort = lab.Port{Proto: types.ProtoTCP, Port: 6443}

// apiService leads to the addresses of an API server.
const apiService = `{apiVersion: v1, kind: Service, metadata: {name: kubernetes, namespace: default}, spec: {clusterIPs: [10.96.0.1, "fd00:96::1"], ports: [{port: 443}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: four, namespace: default, labels: {kubernetes.io/service-name: kubernetes}},
  addressType: IPv4, endpoints: [{addresses: [%q]}], ports: [{port: 6443}]}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: six, namespace: default, labels: {kubernetes.io/service-name: kubernetes}},
  addressType: IPv6, endpoints: [{addresses: [%q]}], ports: [{port: 6443}]}`

// Each firewall admits only the network of the nodes, and n2 has the API server. firewalld also masquerades.
func TestPodsWorkBehindTheFirewallsOfDistributions(t *testing.T) {
	for name, script := range map[string]string{
		"ufw": `ufw logging off; ufw allow from 198.19.0.0/24; ufw allow from fd00:198:19::/64; ufw --force enable
			echo running; sleep infinity`,
		"firewalld": `firewall-offline-cmd --zone=trusted --add-source=198.19.0.0/24 --add-source=fd00:198:19::/64
			firewall-offline-cmd --add-masquerade
			firewall-offline-cmd --add-rich-rule='rule family=ipv6 masquerade'
			firewalld --nofork --nopid &
			until nft list table inet firewalld | grep -q masquerade; do sleep 0.2; done
			echo running; wait`,
	} {
		t.Run(name, func(t *testing.T) {
			env := testutils.Kernel(t, append([]testutils.Need{testutils.Tool("iptables"), testutils.Tool("dbus-daemon")}, tools...)...)
			p := startCallingPair(t, env, "--service-cidrs="+serviceRanges)
			p.n2.Serve(p.n2.Node(), apiPort)
			p.n1.Write("api.yaml", fmt.Sprintf(apiService, p.other[0], p.other[1]))
			p.n1.Write("policy.yaml", policyOf("b", "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: a}}], toPorts: [{ports: [{port: '53'}]}]}]")+
				policyOf("a", "ingress: [{fromEndpoints: [{matchLabels: {pod: b}}]}]"))
			p.InForce(2)

			for _, n := range p.Boxes {
				log := filepath.Join(t.TempDir(), "firewall.log")
				box.Daemon(t, n.Node(), log, withFirewalls, script).Await(t, func() error {
					return exec.CommandContext(t.Context(), "grep", "-qx", "running", log).Run()
				})
			}
			p.workBehindFirewalls(t)

			// With host policy, the pods of other nodes come with their own addresses too.
			for _, n := range p.Boxes {
				n.Restart(t, "--host-policy=audit")
			}
			p.awaitAPIServer()
		})
	}
}

func (p callingPair) awaitAPIServer() {
	for i, clusterIP := range []netip.Addr{netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("fd00:96::1")} {
		for _, pod := range []*lab.AttachedPod{p.a, p.b} {
			p.n1.Eventually(fmt.Sprint(pod.Name, " reaches the API server by ", clusterIP), func() bool {
				return p.n1.Try(pod.Netns, pod.Addresses[i], clusterIP, lab.Port{Proto: types.ProtoTCP, Port: 443}) == nil
			})
		}
	}
}

func (p callingPair) workBehindFirewalls(t *testing.T) {
	p.awaitAPIServer()
	p.awaitTraffic(p.a, p.b)
	p.awaitTraffic(p.b, p.a)

	for i, other := range p.other {
		p.awaitCalls(i, other, 0, true)
		p.awaitCalls(i, outside.Addresses[i], 0, true)
		require.NoError(t, p.n2.Try(p.b.Netns, p.b.Addresses[i], p.a.Addresses[i], udp53))
		require.Error(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], p.b.Addresses[i], udp53), "the denied pod passes")

		require.Error(t, p.n2.Try(p.b.Netns, p.b.Addresses[i], other, tcp80), "the firewall admits the node's own pod to another port")
		require.Error(t, p.n2.Try(p.Record.Hosts[0].Netns, outside.Addresses[i], other, apiPort), "the firewall admits an outside host")
	}

	for _, n := range p.Boxes {
		out, code := n.Weir(t, "status")
		require.Zero(t, code, out)
		require.Contains(t, out, "host-routing")
	}
}
