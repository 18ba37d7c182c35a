package encryption

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const (
	echoPort, httpPort, dnsPort, nodePort, hostPort = 7000, 8080, 53, 30001, 30002
	tunnelPort, firstWireGuardPort                  = 8472, 51870
)

var (
	ports   = []lab.Port{{Proto: types.ProtoTCP, Port: echoPort}, {Proto: types.ProtoUDP, Port: echoPort}, {Proto: types.ProtoTCP, Port: httpPort}, {Proto: types.ProtoUDP, Port: dnsPort}}
	outside = lab.Host{Name: "outside", Addresses: addresses("203.0.113.10", "2001:db8::10")}
	service = addresses("10.96.0.1", "fd00:96::1")
	tools   = []testutils.Need{testutils.Tool("wireguard-go"), testutils.Tool("wg"), testutils.Tool("nft"), testutils.Tool("ip")}
)

// objects send HTTP and DNS through the proxies of both ends. The host policy leaves only the
// built-in rule for the ports of WireGuard.
const objects = `
{apiVersion: v1, kind: Service, metadata: {name: b, namespace: t}, spec: {type: NodePort, selector: {pod: b}, clusterIPs: [10.96.0.1, "fd00:96::1"],
  ports: [{name: tcp, port: 7000, nodePort: 30001}, {name: udp, port: 7000, nodePort: 30001, protocol: UDP}]}}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: proxied, namespace: t}
spec:
  endpointSelector: {}
  egress:
  - {toEntities: [all], toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: "/.*"}]}}]}
  - {toEntities: [all], toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]}
  - {toEntities: [all], toPorts: [{ports: [{port: "7000", endPort: 7999, protocol: TCP}, {port: "7000", endPort: 7999, protocol: UDP}]}]}
  ingress:
  - {fromEntities: [all], toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: "/.*"}]}}]}
  - {fromEntities: [all], toPorts: [{ports: [{port: "53", protocol: UDP}, {port: "7000", endPort: 7999, protocol: TCP}, {port: "7000", endPort: 7999, protocol: UDP}]}]}
---
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: nodes}
spec:
  nodeSelector: {}
  ingress: [{fromEntities: [all], toPorts: [{ports: [{port: "7000", protocol: ANY}]}]}]
  egress: [{toEntities: [all], toPorts: [{ports: [{port: "7000", protocol: ANY}, {port: "30002", protocol: ANY}]}]}]
`

func addresses(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// site has the nodes n1, n2 and n3 with the pods a, b and c. Lists of addresses have IPv4 first.
type site struct {
	*box.Cluster
	specs      []lab.NodeSpec
	n1, n2, n3 *box.Box
	a, b, c    *lab.AttachedPod
	outer      int // the outer family, as an index of addresses
}

func startSite(t *testing.T, o box.Options, outer int, flags ...string) *site {
	o.Encryption, o.Hosts, o.Files = true, []lab.Host{outside}, map[string]string{"objects.yaml": objects}
	o.AgentFlags = append([]string{"--routing=vxlan", "--tunnel-underlay=" + []string{"ipv4", "ipv6"}[outer], "--kube-proxy-replacement=full",
		"--masquerade=nftables", "--service-cidrs=10.96.0.0/24,fd00:96::/112", "--host-policy=enforce", "--host-policy-grace=0", "--node-check=500ms"}, flags...)
	var pods []lab.Pod
	for _, name := range []string{"a", "b", "c"} {
		o.Files[name+".yaml"], pods = box.PodYAML("t", name, "", ""), append(pods, lab.Pod{Namespace: "t", Name: name})
	}
	o.Files["a.yaml"] = strings.Replace(o.Files["a.yaml"], "image: i", "image: i\n    ports: [{containerPort: 7000, hostPort: 30002, protocol: UDP}]", 1)
	s := &site{specs: lab.NodeSpecs(3), outer: outer}
	s.Cluster = box.StartCluster(t, o, s.specs, pods...)
	s.n1, s.n2, s.n3 = s.Boxes[0], s.Boxes[1], s.Boxes[2]
	s.a, s.b, s.c = s.Record.Pods[0], s.Record.Pods[1], s.Record.Pods[2]
	for i, n := range s.Boxes {
		box.Sh(t, n.Node(), "sysctl -w net.ipv4.conf.all.rp_filter=1")
		n.Serve(n.Node(), ports[:2]...)
		n.Serve(s.Record.Pods[i].Netns, ports...)
	}
	return s
}

// steps runs subtests, each of which builds on the last.
func steps(t *testing.T) func(name string, run func(*testing.T)) {
	return func(name string, run func(*testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}
}

func mustWeir(t *testing.T, n *box.Box, args ...string) string {
	t.Helper()
	out, code := n.Weir(t, args...)
	require.Zero(t, code, "weir %v:\n%s", args, out)
	return out
}

func encryptionOf(t *testing.T, n *box.Box) gen.Encryption {
	t.Helper()
	e, err := n.Agent.Encryption(t.Context())
	require.NoError(t, err)
	return e
}

// awaitEncrypted waits until these nodes have one key each, of one generation, and encrypt all their paths.
func awaitEncrypted(t *testing.T, nodes ...*box.Box) (generation int) {
	t.Helper()
	box.Await(t, func() error {
		generation = encryptionOf(t, nodes[0]).Generation
		for _, n := range nodes {
			e := encryptionOf(t, n)
			unready := func(p gen.EncryptionPeer) bool { return p.State != "encrypted" }
			if e.Rotating || e.Generation != generation || len(e.Problems) > 0 || len(e.Peers) != len(nodes)-1 || slices.ContainsFunc(e.Peers, unready) {
				return fmt.Errorf("%s has %+v", n.Record.NodeName, e)
			}
		}
		return nil
	})
	return generation
}

// setNodes replaces the Node objects.
func (s *site) setNodes(t *testing.T, nodes ...lab.NodeSpec) {
	text, err := lab.NodeObjects(nodes)
	require.NoError(t, err)
	s.n1.Write(lab.NodesFile, text)
}

// device returns the name by which ip and wg know the device of the node's newest key.
func device(t *testing.T, n *box.Box) string {
	slot := (encryptionOf(t, n).Generation - 1) % 2
	return strings.Fields(box.Sh(t, n.Node(), "ip -brief link show weir_wg%d", slot))[0]
}

// powerOff leaves a node as after a boot: without pods and state in the kernel. With wipe its disk is new too.
func powerOff(t *testing.T, n *box.Box, pod *lab.AttachedPod, wipe bool) {
	require.NoError(t, n.KillAgent())
	args := slices.Concat([]string{"cleanup"}, n.Record.AgentArgs)
	if !wipe {
		args = append(args, "--keep-data")
	}
	cmd := exec.CommandContext(t.Context(), n.Record.Agent, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := box.OutputIn(n.Node(), cmd)
	require.NoError(t, err, out)
	require.NotContains(t, box.Sh(t, pod.Netns, "ip link"), "eth0")
	require.NotRegexp(t, "inet weir|proto 87", box.Sh(t, n.Node(), "ip rule; ip -6 rule; ip route show table all; nft list tables"))
}

// powerOn starts the agent, and gives the pod its network again.
func powerOn(t *testing.T, n *box.Box, pod *lab.AttachedPod) {
	require.NoError(t, n.StartReady(box.WaitReady))
	former := pod.Addresses
	require.NoError(t, n.Attach(t.Context(), pod))
	require.Equal(t, former, pod.Addresses)
}
