package services

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/test/box"
)

const (
	clientBlocks   = `203.0.113.0/25, "2001:db8:1::/48"`
	strangerBlocks = `203.0.113.128/25, "2001:db8:2::/48"`

	allButStranger = `ingress: [{fromCIDRSet: [{cidr: 0.0.0.0/0, except: [203.0.113.128/25]}, {cidr: "::/0", except: ["2001:db8:2::/48"]}]}]`
)

// enforce replaces the policy of all pods.
func (s *site) enforce(rules string) {
	s.Boxes[0].Write("policy.yaml", "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {}, "+rules+"}}")
	s.InForce(1)
}

// throughBothNodes returns the ways to all frontends on n1, and to the node port of n2.
func (s *site) throughBothNodes(from end) []way {
	return slices.Concat(s.allKinds(from), ways(from, s.n2.addrs, nodePort))
}

func (s *site) answers(all []way, backend end) {
	s.Helper()
	for _, w := range all {
		require.Equal(s, backend.name, s.ask(w).name, "%s", w)
	}
}

// rulesByAddress requires that the policy of the only backend sees outside clients through both nodes. It needs the tunnel.
func (s *site) rulesByAddress(backend end) {
	node := slices.Index([]string{"n1", "n2"}, backend.node)
	defer func() { s.Boxes[0].Remove("policy.yaml"); s.InForce(0) }()

	s.enforce(allButStranger)
	s.answers(s.throughBothNodes(s.client), backend)
	s.unanswered(s.throughBothNodes(s.stranger))
	s.sharedClientPort(backend)
	s.fragmentedFirstDatagram(backend)

	for family := range 2 {
		entry := netip.AddrPortFrom(s.n1.addrs[family], nodePort)
		for verdict, from := range map[string]end{"allow": s.client, "deny": s.stranger} {
			require.Contains(s, s.weir(node, fmt.Sprintf("why %s %s -o json", from.addrs[family], entry)), fmt.Sprintf(`"verdict": %q`, verdict))
		}
		s.Boxes[node].Eventually("a flow names the denied client", func() bool {
			return strings.Contains(s.weir(node, "observe --verdict dropped --ip "+s.stranger.addrs[family].String()), "x/"+backend.name)
		})
	}
	require.NotContains(s, s.weir(node, "status"), "forwarded-clients")

	// Each new policy judges the open connections again, although their records have left the table.
	open := s.open(s.throughBothNodes(s.client))
	s.evictTranslations(node)
	s.enforce(`ingress: [{fromEntities: [world]}], ingressDeny: [{fromCIDR: [` + strangerBlocks + `]}]`)
	for _, c := range open {
		_, err := exchange(c, "again", patience)
		require.NoError(s, err, "%s", c.RemoteAddr())
	}
	s.unanswered(s.throughBothNodes(s.stranger))

	s.enforce(`ingress: [{fromCIDR: [` + strangerBlocks + `]}]`)
	s.answers(s.throughBothNodes(s.stranger), backend)
	for _, c := range open {
		_, err := exchange(c, "denied", silence/5)
		require.Error(s, err, "%s", c.RemoteAddr())
	}
}

// sharedClientPort keeps connections from one port of the client open through two frontends and two nodes.
func (s *site) sharedClientPort(backend end) {
	s.edits++
	all := s.throughBothNodes(s.client)
	for i := range all {
		all[i].port = 24000 + uint16(s.edits)
	}

	for i, c := range s.open(all) {
		r, err := exchange(c, fmt.Sprint("connection", i), patience)
		require.NoError(s, err, "%s", all[i])
		require.Equal(s, backend.name, r.name)
	}
}

func (s *site) fragmentedFirstDatagram(backend end) {
	for _, w := range ways(s.client, s.n1.addrs, nodePort) {
		// Client and backend may first have to learn the MTU of the path.
		s.Boxes[0].Eventually(w.String(), func() bool {
			r, err := w.ask(strings.Repeat("x", 5000), 2*silence)
			return err == nil && r.name == backend.name
		})
	}
}

// evictTranslations empties the table that has the records of forwarded clients.
func (s *site) evictTranslations(node int) {
	outer, err := ebpf.LoadPinnedMap(filepath.Join(s.Boxes[node].Record.BPFRoot, "maps/weir_svcflows"), nil)
	require.NoError(s, err)
	defer func() { require.NoError(s, outer.Close()) }()

	var table *ebpf.Map
	require.NoError(s, outer.Lookup(uint32(0), &table))
	defer func() { require.NoError(s, table.Close()) }()

	evicted := 0
	for key := make([]byte, table.KeySize()); table.NextKey(nil, &key) == nil; evicted++ {
		require.NoError(s, table.Delete(key))
	}
	require.Positive(s, evicted)
}

// httpRulesByAddress gives the client and the stranger a path each at a backend on n2. expose makes a port of the backend that of the Service.
func (s *site) httpRulesByAddress(backend end, expose func(port int)) {
	const port = 8090
	var l net.Listener
	require.NoError(s, backend.ns.Do(func() (err error) { l, err = net.Listen("tcp", fmt.Sprint(":", port)); return err }))
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.NotFoundHandler()}}
	server.Start()
	defer server.Close()

	expose(port)
	const rule = `{fromCIDR: [%s], toPorts: [{ports: [{port: "%d", protocol: TCP}], rules: {http: [{path: /%s}]}}]}`
	s.enforce("ingress: [" + fmt.Sprintf(rule, clientBlocks, port, "client") + ", " + fmt.Sprintf(rule, strangerBlocks, port, "stranger") + "]")
	defer func() { s.Boxes[0].Remove("policy.yaml"); s.InForce(0) }()

	request := func() {
		const get = "for path in client stranger; do curl --noproxy '*' -gsm20 -o /dev/null -w '%%{http_code} ' http://%s/$path; done"
		for _, a := range s.n1.addrs {
			for want, from := range map[string]end{"404 403 ": s.client, "403 404 ": s.stranger} {
				require.Equal(s, want, box.Sh(s, from.ns, get, netip.AddrPortFrom(a, nodePort)), "%s by %s", from.name, a)
			}
		}
	}
	request()
	for _, a := range s.client.addrs {
		s.Boxes[1].Eventually("a request names its client", func() bool { return strings.Contains(s.weir(1, "observe --ip "+a.String()), "/stranger") })
	}

	// The pod refuses every other connection, so the proxy tries again from a port that no client has.
	box.Sh(s, backend.ns, "nft 'table inet busy { chain in { type filter hook input priority 0; tcp flags syn numgen inc mod 2 0 counter reject with tcp reset; }; }'")
	defer box.Sh(s, backend.ns, "nft delete table inet busy")
	request()
	require.Contains(s, box.Sh(s, backend.ns, "nft list table inet busy"), "packets 4 ")
}

// reusedSourcePort lets n1 give the stranger the port of the client's flow, which the backend's node still admits.
func (k *kubeSite) reusedSourcePort() {
	k.enforce(allButStranger)
	box.Sh(k, k.n1.ns, `nft 'table inet oneport { chain out { type nat hook postrouting priority 98;
	  ip daddr %s udp dport %d meta mark set 0 snat ip to %s:5000; ip6 daddr %s udp dport %[2]d meta mark set 0 snat ip6 to [%[5]s]:5000; }; }'`,
		k.far.addrs[0], targetPort, forwarded[0], k.far.addrs[1], forwarded[1])
	defer box.Sh(k, k.n1.ns, "nft delete table inet oneport")

	datagrams := func(from end) []way {
		require.NoError(k, k.n1.ns.Do(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }))
		return slices.DeleteFunc(ways(from, k.n1.addrs, nodePort), func(w way) bool { return w.network != "udp" })
	}
	k.answers(datagrams(k.client), k.far)
	k.unanswered(datagrams(k.stranger))
	k.answers(datagrams(k.client), k.far)

	// This time the announcement of the stranger's IPv6 address is lost.
	box.Sh(k, k.n2.ns, "nft 'table inet lossy { chain in { type filter hook input priority 0; udp dport 8472 @th,128,48 0x025745495204 counter drop; }; }'")
	defer box.Sh(k, k.n2.ns, "nft delete table inet lossy")
	k.unanswered(datagrams(k.stranger))
	require.NotContains(k, box.Sh(k, k.n2.ns, "nft list table inet lossy"), "packets 0 ")
}

// noLentRights calls through n1 from a node and from the API server, which the policy admits only on a direct way.
func (k *kubeSite) noLentRights(backend end) {
	apiServer := end{name: "the API server", ns: k.Node(), addrs: router}
	k.enforce("ingress: [{fromEntities: [remote-node, host, kube-apiserver]}]")
	k.answers(ways(k.n2, backend.addrs, targetPort), backend)
	k.unanswered(slices.Concat(ways(k.n2, k.n1.addrs, nodePort), ways(apiServer, k.n1.addrs[:1], nodePort)))

	k.answers(ways(apiServer, backend.addrs[:1], targetPort), backend)

	// A node keeps only the rights of its address.
	for _, c := range []struct {
		admitted end
		passes   bool
	}{{k.n2, true}, {k.n1, false}} {
		k.Boxes[0].Write("policy.yaml", fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x},
  spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: %s/32}}, {ipBlock: {cidr: "%s/128"}}]}]}}`, c.admitted.addrs[0], c.admitted.addrs[1]))
		k.InForce(1)
		if c.passes {
			k.answers(ways(k.n2, k.n1.addrs, nodePort), backend)
		} else {
			k.unanswered(ways(k.n2, k.n1.addrs, nodePort))
		}

		verdict := map[bool]string{true: "allow", false: "deny"}[c.passes]
		for family, entry := range k.n1.addrs {
			question := fmt.Sprintf("why %s %s -o json", k.n2.addrs[family], netip.AddrPortFrom(entry, nodePort))
			require.Contains(k, k.weir(slices.Index([]string{"n1", "n2"}, backend.node), question), fmt.Sprintf(`"verdict": %q`, verdict))
		}
	}
}
