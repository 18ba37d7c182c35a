package filesource

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
)

const podAt = `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: x, labels: {app: a}}
spec: {hostNetwork: %v, containers: [{name: c, image: i}]}
status: {podIPs: [%s]}
---
`

const twoNodes = `apiVersion: v1
kind: Node
metadata: {name: n1}
status: {addresses: [{type: InternalIP, address: 192.0.2.1}, {type: InternalIP, address: '2001:db8::1'}]}
---
apiVersion: v1
kind: Node
metadata: {name: n2}
status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}
`

func TestN55AnAddressThatNoPodHasIsNotTakenFromItsObject(t *testing.T) {
	s, _, tables, dir := newSource(t)
	ip := func(list ...string) (out string) {
		for i, a := range list {
			if i > 0 {
				out += ", "
			}
			out += "{ip: '" + a + "'}"
		}
		return out
	}
	foreign := []string{"192.0.2.1", "192.0.2.2", "2001:db8::1", "127.0.0.1", "::1", "169.254.1.1", "fe80::9", "224.0.0.1", "ff02::1", "0.0.0.0", "::", "255.255.255.255", "::ffff:192.0.2.2"}
	text := fmt.Sprintf(podAt, "host", true, ip("192.0.2.1", "2001:db8::1")) + fmt.Sprintf(podAt, "honest", false, ip("10.0.0.9", "fd00::9"))
	for i, a := range foreign {
		text += fmt.Sprintf(podAt, fmt.Sprintf("liar-%d", i), false, ip(a, fmt.Sprintf("10.0.1.%d", i+1)))
	}
	put(t, dir, "a-pods.yaml", text)
	put(t, dir, "z-nodes.yaml", twoNodes)
	scan(t, s)

	ips := map[string][]netip.Addr{}
	for p := range tables.Pods.All(tables.DB.ReadTxn()) {
		ips[p.Name] = p.IPs
	}
	require.Equal(t, []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}, ips["host"])
	require.Equal(t, []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("fd00::9")}, ips["honest"])
	var told []string
	for _, p := range s.Problems() {
		require.True(t, p.Warning, p.String())
		told = append(told, p.String())
	}
	require.Len(t, told, len(foreign))
	for i, a := range foreign {
		require.Equal(t, []netip.Addr{netip.MustParseAddr(fmt.Sprintf("10.0.1.%d", i+1))}, ips[fmt.Sprintf("liar-%d", i)], a)
		require.Contains(t, told[i], "status.podIPs: "+netip.MustParseAddr(a).Unmap().String()+" is ")
		require.True(t, strings.HasSuffix(told[i], fmt.Sprintf("(Pod x/liar-%d)", i)), told[i])
	}
	require.Contains(t, told[1], "node n2")

	// A Node that comes later takes its address from the pod that said to have it.
	put(t, dir, "late.yaml", "apiVersion: v1\nkind: Node\nmetadata: {name: n3}\nstatus: {addresses: [{type: InternalIP, address: 10.0.0.9}]}\n")
	scan(t, s)
	for p := range tables.Pods.All(tables.DB.ReadTxn()) {
		if p.Name == "honest" {
			require.Equal(t, []netip.Addr{netip.MustParseAddr("fd00::9")}, p.IPs)
		}
	}
}

// Each object keeps the addresses that are its own, whoever else it names.
func TestN55EveryObjectHasItsOwnAddressesAlone(t *testing.T) {
	s, _, tables, dir := newSource(t)
	pod := func(name, node string, hostNetwork bool, ips string) string {
		return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: x}\nspec: {nodeName: '%s', hostNetwork: %v, containers: [{name: c, image: i}]}\nstatus: {podIPs: [%s]}\n---\n", name, node, hostNetwork, ips)
	}
	node := func(name, addresses string) string {
		return fmt.Sprintf("apiVersion: v1\nkind: Node\nmetadata: {name: %s}\nstatus: {addresses: [%s]}\n---\n", name, addresses)
	}
	endpoints := func(name, family, list string) string {
		return fmt.Sprintf("apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: {name: %s, namespace: default, labels: {kubernetes.io/service-name: kubernetes}}\naddressType: %s\nendpoints: [{addresses: [%s]}]\n---\n", name, family, list)
	}
	put(t, dir, "all.yaml", twoNodes+"---\n"+
		node("n3", "{type: InternalIP, address: 127.0.0.1}, {type: ExternalIP, address: 192.0.2.1}, {type: InternalIP, address: 192.0.2.3}")+
		pod("web", "n1", false, "{ip: 10.0.0.1}")+
		pod("twin", "n2", false, "{ip: 10.0.0.1}")+
		pod("honest", "n2", true, "{ip: 192.0.2.2}")+
		pod("other-node", "n2", true, "{ip: 192.0.2.1}, {ip: 192.0.2.2}")+
		pod("loopback", "n2", true, "{ip: 127.0.0.1}, {ip: 224.0.0.1}, {ip: 192.0.2.2}")+
		pod("of-pod", "n1", true, "{ip: 10.0.0.1}, {ip: 192.0.2.1}")+
		pod("anywhere", "n1", true, "{ip: 8.8.8.8}")+
		pod("unknown-node", "ghost", true, "{ip: 192.0.2.9}, {ip: 10.0.0.1}, {ip: 192.0.2.1}")+
		endpoints("kubernetes", "IPv4", "127.0.0.1, 10.0.0.1, 192.0.2.1, 203.0.113.5"))
	scan(t, s)
	require.Empty(t, source.Errors(s.Problems()))

	have := map[string]string{}
	for p := range tables.Pods.All(tables.DB.ReadTxn()) {
		have["pod "+p.Name] = fmt.Sprint(p.IPs)
	}
	for n := range tables.Nodes.All(tables.DB.ReadTxn()) {
		have["node "+n.Name] = fmt.Sprint(n.Addresses)
	}
	require.Equal(t, map[string]string{
		"node n1": "[192.0.2.1 2001:db8::1]", "node n2": "[192.0.2.2]", "node n3": "[192.0.2.3]",
		"node default/kubernetes": "[192.0.2.1 203.0.113.5]",
		"pod web":                 "[10.0.0.1]", "pod twin": "[10.0.0.1]", "pod honest": "[192.0.2.2]", "pod other-node": "[192.0.2.2]", "pod loopback": "[192.0.2.2]",
		"pod of-pod": "[192.0.2.1]", "pod anywhere": "[]", "pod unknown-node": "[192.0.2.9]",
	}, have)
	told := ""
	for _, p := range s.Problems() {
		told += p.String() + "\n"
	}
	for _, want := range []string{
		"127.0.0.1 is a loopback address and is ignored as an address of the node; correct the field (Node n3)",
		"192.0.2.1 is an address of node n1 and is ignored as an address of the node; correct the field (Node n3)",
		"10.0.0.1 is also an address of Pod x/web; remove the object of the pod that no longer exists (Pod x/twin)",
		"192.0.2.1 is an address of node n1, and the pod uses the network of node n2, and is ignored as an address of the pod; correct the field (Pod x/other-node)",
		"127.0.0.1 is a loopback address and is ignored as an address of the pod; correct the field (Pod x/loopback)",
		"224.0.0.1 is a multicast address and is ignored as an address of the pod; correct the field (Pod x/loopback)",
		"10.0.0.1 is an address of Pod x/web and is ignored as an address of the pod; correct the field (Pod x/of-pod)",
		"8.8.8.8 is not an address of node n1, whose network the pod uses, and is ignored as an address of the pod; correct the field (Pod x/anywhere)",
		"127.0.0.1 is a loopback address and is ignored as an address of the service; correct the field (EndpointSlice default/kubernetes)",
		"10.0.0.1 is an address of Pod x/web and is ignored as an address of the API server; correct the field (EndpointSlice of Service default/kubernetes)",
	} {
		require.Contains(t, told, want)
	}
	require.NotContains(t, told, "honest")
	for _, w := range s.cfg.Warnings.List() {
		require.Contains(t, []string{"pod-address", "not-taken"}, w.Code, w.Text)
	}
}

// Where a Node object names no address, the pods in its network say which it has.
func TestN55ANodeWithoutAddressesContradictsNoPod(t *testing.T) {
	s, _, tables, dir := newSource(t)
	put(t, dir, "all.yaml", "apiVersion: v1\nkind: Node\nmetadata: {name: n1}\n---\n"+
		"apiVersion: v1\nkind: Pod\nmetadata: {name: proxy, namespace: x}\nspec: {nodeName: n1, hostNetwork: true, containers: [{name: c, image: i}]}\nstatus: {podIPs: [{ip: 192.0.2.1}]}\n")
	scan(t, s)
	require.Empty(t, s.Problems())
	for p := range tables.Pods.All(tables.DB.ReadTxn()) {
		require.Equal(t, []netip.Addr{netip.MustParseAddr("192.0.2.1")}, p.IPs)
	}
}

func TestOnlyATunnelChangesTheOrderOfANodesAddresses(t *testing.T) {
	for last, want := range map[bool]string{false: "[203.0.113.1 192.0.2.1]", true: "[192.0.2.1 203.0.113.1]"} {
		s, _, rows, dir := newSource(t)
		s.pipeline.Options.ExternalLast = last
		put(t, dir, "n.yaml", "{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: ExternalIP, address: 203.0.113.1}, {type: InternalIP, address: 192.0.2.1}]}}")
		scan(t, s)
		n, ok := rows.LocalNode(rows.DB.ReadTxn())
		require.True(t, ok)
		require.Equal(t, want, fmt.Sprint(n.Addresses))
	}
}
