package cluster

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
)

const namePort = 7100

// serveName answers with the pod's name over TCP and UDP, until the step ends.
func (x *trio) serveName(pod *lab.AttachedPod) {
	var l net.Listener
	require.NoError(x.t, pod.Netns.Do(func() (err error) { l, err = net.Listen("tcp", fmt.Sprint(":", namePort)); return err }))
	x.t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Read(make([]byte, 1))
			c.Write([]byte(pod.Name))
			c.Close()
		}
	}()
	for _, a := range pod.Addresses {
		socket := udp(x.t, pod.Netns, a, namePort)
		go func() {
			for _, from, err := socket.ReadFrom(make([]byte, 1)); err == nil; _, from, err = socket.ReadFrom(make([]byte, 1)) {
				socket.WriteTo([]byte(pod.Name), from)
			}
		}()
	}
}

// answerers returns the sorted names of the pods that answer new flows, or "refused". It asks
// until it has the expected number of names, and at least eight times.
func (x *trio) answerers(from *lab.AttachedPod, network string, to netip.Addr, expected int) string {
	names, buf := map[string]bool{}, make([]byte, 16)
	for i := 0; i < 8 || len(names) < expected && i < 200; i++ {
		x.lastPort++
		d := net.Dialer{Timeout: time.Minute, LocalAddr: &net.TCPAddr{Port: 10000 + int(x.lastPort)}}
		if network == "udp" {
			d.LocalAddr = &net.UDPAddr{Port: 10000 + int(x.lastPort)}
		}
		var n int
		err := from.Netns.Do(func() error {
			c, err := d.Dial(network, netip.AddrPortFrom(to, 80).String())
			if err != nil {
				return err
			}
			defer c.Close()
			c.SetDeadline(time.Now().Add(time.Minute))
			if _, err = c.Write([]byte("?")); err == nil {
				n, err = c.Read(buf)
			}
			return err
		})
		if errors.Is(err, syscall.ECONNREFUSED) {
			n, err = copy(buf, "refused"), nil
		}
		require.NoError(x.t, err)
		names[string(buf[:n])] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(names)), ",")
}

func (x *trio) fieldsChooseTheBackends() {
	const leaving, down = "conditions: {ready: false, serving: true, terminating: true}", "conditions: {ready: false, serving: false}"
	cases := []struct {
		name, spec string
		endpoints  []string // "pod fields", each in a slice of its own
		want       string   // for clients on n1, n2 and n3, each a regular expression
	}{
		{"spread", "", []string{"near", "far"}, "far,near far,near far,near"},
		{"affinity", "sessionAffinity: ClientIP", []string{"near", "far"}, "far|near far|near far|near"},
		{"local", "internalTrafficPolicy: Local", []string{"near " + leaving, "far"}, "near far refused"},
		{"ready-first", "", []string{"near " + leaving, "far", "third " + down}, "far far far"},
		{"terminating-last", "", []string{"near " + leaving, "far " + down}, "near near near"},
		{"t23-twice", "", []string{"near " + down, "near", "far", "far " + leaving}, "far,near far,near far,near"},
		{"hints", "", []string{"near hints: {forNodes: [{name: n2}]}", "far hints: {forNodes: [{name: n1}]}"}, "far near far,near"},
		{"zone-hints", "", []string{"near hints: {forZones: [{name: east}]}", "far hints: {forZones: [{name: west}]}"}, "far near far"},
		{"same-zone", "selector: {all: pods}, trafficDistribution: PreferSameZone", nil, "client,near,third far client,near,third"},
		{"same-node", "selector: {all: pods}, trafficDistribution: PreferSameNode", nil, "client,near far third"},
		{"missing-hint", "", []string{"near hints: {forNodes: [{name: n1}]}", "far"}, "far,near far,near far,near"},
		{"node", "", []string{"node", "third"}, "node,third node,third node,third"},
		{"g26-special", "", []string{"loopback", "link-local", "third"}, "third third third"},
		{"none-ready", "", []string{"near " + down}, "refused refused refused"},
	}
	addresses, nodes := map[string][]netip.Addr{"node": lab.NodeSpecs(1)[0].Uplink}, map[string]string{"node": "n1"}
	addresses["loopback"] = []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()}
	addresses["link-local"] = []netip.Addr{netip.MustParseAddr("169.254.0.9"), netip.MustParseAddr("fe80::9")}
	nodes["loopback"], nodes["link-local"] = "n1", "n1"
	x.serveName(&lab.AttachedPod{Pod: lab.Pod{Name: "node"}, Netns: x.n1.Node(), Addresses: addresses["node"]})
	for _, pod := range x.Record.Pods {
		x.serveName(pod)
		x.n1.Serve(pod.Netns, lab.Port{Proto: types.ProtoSCTP, Port: namePort})
		addresses[pod.Name], nodes[pod.Name] = pod.Addresses, x.NodeOf(pod.Key()).Record.NodeName
	}
	ips := func(i int) []netip.Addr {
		return []netip.Addr{netip.MustParseAddr(fmt.Sprint("10.96.1.", i)), netip.MustParseAddr(fmt.Sprint("fd00:96::", 100+i))}
	}
	listed := fmt.Sprintf("ports: [{name: t, port: %d}, {name: u, port: %[1]d, protocol: UDP}, {name: s, port: %[1]d, protocol: SCTP}]", namePort)
	served := fmt.Sprintf("ports: [{name: t, port: 80, targetPort: %d}, {name: u, port: 80, targetPort: %[1]d, protocol: UDP}, {name: s, port: %[1]d, protocol: SCTP}]", namePort)
	var text strings.Builder
	text.WriteString("{apiVersion: v1, kind: Service, metadata: {name: headless, namespace: t}, spec: {clusterIP: None, selector: {all: pods}, " + served + "}}\n")
	for i, c := range cases {
		fmt.Fprintf(&text, "---\n{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: t}, spec: {clusterIPs: [%q, %q], %s, %s}}\n", c.name, ips(i)[0], ips(i)[1], served, c.spec)
		for j, e := range c.endpoints {
			pod, fields, _ := strings.Cut(e, " ")
			for f, family := range []string{"IPv4", "IPv6"} {
				fmt.Fprintf(&text, "---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s-%d-%d-%d, namespace: t, labels: {kubernetes.io/service-name: %s}}, "+
					"addressType: %s, %s, endpoints: [{addresses: [%q], nodeName: %s, %s}]}\n", i, j, f, c.name, family, listed, addresses[pod][f], nodes[pod], fields)
			}
		}
	}
	x.n1.Write("fields.yaml", text.String())
	for n, from := range []*lab.AttachedPod{x.client, x.far, x.third} {
		for i, c := range cases {
			x.until(c.name+" is written", func() bool { _, err := x.Boxes[n].Agent.Service(x.t.Context(), "t", c.name); return err == nil })
			want := strings.Fields(c.want)[n]
			for _, ip := range ips(i) {
				for _, network := range []string{"tcp", "udp"} {
					require.Regexp(x.t, "^("+want+")$", x.answerers(from, network, ip, 1+strings.Count(want, ",")), "%s from %s to %s %s", c.name, from.Name, ip, network)
				}
			}
		}
		headless, err := x.Boxes[n].Agent.Service(x.t.Context(), "t", "headless")
		require.NoError(x.t, err)
		require.True(x.t, len(headless.Frontends)+len(headless.Problems) == 0 && strings.Contains(headless.Note, "headless"), "%+v", headless)
		for f, ip := range ips(0) {
			x.until("SCTP is answered", func() bool {
				return x.n1.Try(from.Netns, from.Addresses[f], ip, lab.Port{Proto: types.ProtoSCTP, Port: namePort}) == nil
			})
		}
	}
}

// T11: sockets that never get an answer keep sending while their Service shrinks, grows and goes.
func (x *trio) udpLeavesRemovedBackends() {
	ips := x.service("selector: {pod: near}", 1)
	servers := map[string]*net.UDPConn{}
	for _, pod := range []*lab.AttachedPod{x.near, x.far} {
		servers[pod.Name] = udp(x.t, pod.Netns, netip.Addr{}, 7000)
	}
	client := udp(x.t, x.client.Netns, netip.Addr{}, 0)
	reaches := func(backend string) {
		x.t.Helper()
		for range 10 {
			for _, ip := range ips {
				_, err := client.WriteToUDPAddrPort([]byte("?"), netip.AddrPortFrom(ip, 70))
				require.NoError(x.t, err)
				if backend != "" {
					receive(x.t, servers[backend])
				}
			}
		}
		for _, server := range servers {
			requireSilence(x.t, server)
		}
	}
	reaches("near")
	x.changeService("selector: {all: pods}", 4)
	reaches("near")
	x.changeService("selector: {pod: far}", 1)
	reaches("far")
	x.changeService("selector: {pod: nobody}", 0)
	reaches("")
	x.changeService("selector: {pod: near}", 1)
	reaches("near")
	x.removeService()
	reaches("")
}
