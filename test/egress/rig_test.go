package egress

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	echoPort, sourcePort, httpPort, dnsPort = 7000, 7001, 8080, 53

	namespace = "t"
	patience  = time.Minute
)

// Lists of addresses have IPv4 first.
var (
	routerAddrs = addresses("198.19.0.254", "fd00:198:19::254")
	bankCIDRs   = []string{"203.0.113.0/24", "2001:db8:1::/64"}
	otherCIDRs  = []string{"192.0.2.0/24", "2001:db8:2::/64"}
	allCIDRs    = []string{"0.0.0.0/0", "::/0"}

	echoPorts = []lab.Port{{Proto: types.ProtoTCP, Port: echoPort}, {Proto: types.ProtoUDP, Port: echoPort}}
)

// mode is the way of packets between pods.
type mode string

const (
	native    mode = "native"
	tunnel    mode = "tunnel"
	encrypted mode = "encrypted"
)

func needs() []testutils.Need {
	all := []testutils.Need{testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("ss")}
	if testmode.Long() {
		all = append(all, testutils.Tool("wireguard-go"))
		all = append(all, apiserver.Needs()...)
	}
	return all
}

func addresses(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// own returns the addresses of the node with a number.
func own(node int) []netip.Addr { return lab.NodeSpecs(node)[node-1].Uplink }

// fixed returns the further addresses of n2 or n3. which is 0 or 1.
func fixed(node, which int) []netip.Addr {
	return addresses(fmt.Sprintf("198.19.0.%d%d", node, which+1), fmt.Sprintf("fd00:198:19::%d%d", node, which+1))
}

type options struct {
	mode  mode
	flags []string // of the agents
	kube  bool     // an API server replaces the folder
}

// site has three nodes on a bridge, whose namespace is the router to two outside hosts. The nodes n2
// and n3 have the label role=egress.
type site struct {
	*box.Cluster
	t           *testing.T
	mode        mode
	n1, n2, n3  *box.Box
	bank, other *host
	api         *apiserver.Server // nil: the nodes read a folder
	applied     map[string]string // to the API server, by name
}

func startSite(t *testing.T, env *testutils.Env, o options) *site {
	s := &site{t: t, mode: o.mode, applied: map[string]string{}}
	routing := map[mode][]string{
		native:    {"--routing=native"},
		tunnel:    {"--routing=vxlan"},
		encrypted: {"--routing=vxlan", "--encryption=wireguard"},
	}[o.mode]

	specs := lab.NodeSpecs(3)
	served := append([]lab.Port{{Proto: types.ProtoTCP, Port: httpPort}, {Proto: types.ProtoUDP, Port: dnsPort}}, echoPorts...)
	s.Cluster = box.StartCluster(t, box.Options{
		BPFRoot:    env.BPFRoot,
		Encryption: o.mode == encrypted,
		Files:      map[string]string{"site.yaml": siteObjects("n2", "n3")},
		AgentFlags: slices.Concat(routing, []string{"--enable-egress-gateway", "--masquerade=nftables", "--node-check=500ms"}, o.flags),
		Hosts: []lab.Host{
			{Name: "bank", Addresses: addresses("203.0.113.10", "2001:db8:1::10"), Ports: served},
			{Name: "other", Addresses: addresses("192.0.2.10", "2001:db8:2::10"), Ports: served},
		},
	}, specs)
	s.n1, s.n2, s.n3 = s.Boxes[0], s.Boxes[1], s.Boxes[2]
	s.n1.Write("site.yaml", siteObjects("n2", "n3")) // the lab has added what the objects say already

	for i, n := range s.Boxes {
		box.Sh(t, n.Node(), "sysctl -w net.ipv4.conf.all.rp_filter=1")
		for which := 0; i > 0 && which < 2; which++ {
			a := fixed(i+1, which)
			box.Sh(t, n.Node(), "ip addr add %s/24 dev eth0; ip addr add %s/64 dev eth0 nodad preferred_lft 0", a[0], a[1])
		}
	}
	s.bank = startHost(t, s.Record.Hosts[0])
	s.other = startHost(t, s.Record.Hosts[1])

	if o.kube {
		s.moveToAPIServer()
	}
	return s
}

// siteObjects returns the namespace and the nodes, of which some get the label role=egress.
func siteObjects(gateways ...string) string {
	objects := []string{"{apiVersion: v1, kind: Namespace, metadata: {name: " + namespace + "}}"}
	for _, n := range lab.NodeSpecs(3) {
		role := "worker"
		if slices.Contains(gateways, n.Name) {
			role = "egress"
		}
		objects = append(objects, fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s, labels: {kubernetes.io/hostname: %[1]s, role: %s}},
  spec: {podCIDRs: [%q, %q]}, status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}`,
			n.Name, role, n.Pools[0], n.Pools[1], n.Uplink[0], n.Uplink[1]))
	}
	return strings.Join(objects, "\n---\n")
}

// moveToAPIServer restarts the agents with an API server as their only source.
func (s *site) moveToAPIServer() {
	t := s.t
	s.api = apiserver.Start(t, apiserver.Options{Netns: string(s.Node()), Addr: routerAddrs[0]})
	operator := box.CommandIn(t.Context(), s.Node(), box.Binary(t, "weir-operator"),
		"--kubeconfig="+s.api.Admin, "--egress-gateway", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
	apiserver.Run(t, operator, filepath.Join(t.TempDir(), "operator.log")).Await(t, func() error {
		if code, answer := s.api.Do(http.MethodGet, "/apis/cilium.io/v2/ciliumegressgatewaypolicies", ""); code != http.StatusOK {
			return errors.New(answer)
		}
		return nil
	})

	_, err := s.api.Kubectl(siteObjects("n2", "n3"), "create", "-f", "-") // apply would leave the status out
	require.NoError(t, err)
	for _, n := range s.Boxes {
		require.NoError(t, n.KillAgent())
	}
	s.n1.Write("site.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: unused}}") // an empty folder would be held
	for _, n := range s.Boxes {
		n.Restart(t, "--kubeconfig="+s.api.Admin)
	}
}

// apply creates or replaces the objects of a name. It does not wait for the agents.
func (s *site) apply(name, objects string) {
	if s.api == nil {
		s.n1.Write(name+".yaml", objects)
		return
	}
	s.api.Apply(objects)
	s.applied[name] = objects
}

func (s *site) remove(name string) {
	if s.api == nil {
		s.n1.Remove(name + ".yaml")
		return
	}
	_, err := s.api.Kubectl(s.applied[name], "delete", "--grace-period=0", "--force", "-f", "-")
	require.NoError(s.t, err)
}

func podObject(n *box.Box, name, app string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s, labels: {app: %s}}, spec: {nodeName: %s, containers: [{name: c, image: i}]}}\n---\n",
		name, namespace, app, n.Record.NodeName)
}

// run starts a pod with the label app, which echoes.
func (s *site) run(n *box.Box, name, app string) *lab.AttachedPod {
	s.apply("pod-"+name, podObject(n, name, app))
	s.awaitObjects(n)
	return n.Add(lab.Pod{Namespace: namespace, Name: name, Ports: echoPorts})
}

// awaitObjects returns when a node has read the folder. With an API server, a new pod waits by itself.
func (s *site) awaitObjects(n *box.Box) {
	if s.api == nil {
		n.Settle()
	}
}

// policy is a CiliumEgressGatewayPolicy for the pods with a label app.
type policy struct {
	name, app              string
	destinations, excluded []string
	node                   string // of the gateway; empty: those with the label role=egress
	egressIP, iface        string
	failover               string
}

func (p policy) String() string {
	type object = map[string]any
	selector := func(key, value string) object { return object{"matchLabels": object{key: value}} }

	gateway := object{"nodeSelector": selector("role", "egress")}
	if p.node != "" {
		gateway["nodeSelector"] = selector("kubernetes.io/hostname", p.node)
	}
	metadata := object{"name": p.name}
	spec := object{"selectors": []object{{"podSelector": selector("app", p.app)}}, "destinationCIDRs": p.destinations, "egressGateway": gateway}
	if p.egressIP != "" {
		gateway["egressIP"] = p.egressIP
	}
	if p.iface != "" {
		gateway["interface"] = p.iface
	}
	if p.excluded != nil {
		spec["excludedCIDRs"] = p.excluded
	}
	if p.failover != "" {
		metadata["annotations"] = object{"weir.net/failover": p.failover}
	}

	text, _ := json.Marshal(object{"apiVersion": "cilium.io/v2", "kind": "CiliumEgressGatewayPolicy", "metadata": metadata, "spec": spec}) // it cannot fail
	return string(text) + "\n---\n"
}

// as returns the policy once for each family, with an address. Its lists must have one member for each.
func (p policy) as(egress []netip.Addr) (objects string) {
	for i, a := range egress {
		one := p
		one.name += []string{"-4", "-6"}[i]
		one.destinations = p.destinations[i : i+1]
		one.egressIP = a.String()
		if p.excluded != nil {
			one.excluded = p.excluded[i : i+1]
		}
		objects += one.String()
	}
	return objects
}

// host is an outside host that records the source of every packet.
type host struct {
	ns    lab.Netns
	addrs []netip.Addr

	t    *testing.T            // which the captures last for
	seen map[netip.Addr][]byte // the first packet of each source; it belongs to the capture until stop has returned
	stop func()
}

func startHost(t *testing.T, attached *lab.AttachedHost) *host {
	h := &host{ns: attached.Netns, addrs: attached.Addresses, t: t}
	h.tellSources()
	h.record()
	return h
}

// tellSources answers each client of the sourcePort with its address.
func (h *host) tellSources() {
	var tcp net.Listener
	var udp *net.UDPConn
	require.NoError(h.t, h.ns.Do(func() (err error) {
		if tcp, err = net.ListenTCP("tcp", &net.TCPAddr{Port: sourcePort}); err == nil {
			udp, err = net.ListenUDP("udp", &net.UDPAddr{Port: sourcePort})
		}
		return err
	}))

	var servers sync.WaitGroup
	h.t.Cleanup(func() {
		_ = tcp.Close()
		_ = udp.Close()
		servers.Wait()
	})
	servers.Go(func() {
		for c, err := tcp.Accept(); err == nil; c, err = tcp.Accept() {
			_, _ = io.WriteString(c, c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap().String()) // the client notices a failure
			_ = c.Close()
		}
	})
	servers.Go(func() {
		for {
			_, from, err := udp.ReadFromUDPAddrPort(make([]byte, 1))
			if err != nil {
				return
			}
			_, _ = udp.WriteToUDPAddrPort([]byte(from.Addr().Unmap().String()), from)
		}
	})
}

func (h *host) record() {
	seen := map[netip.Addr][]byte{}
	h.seen = seen
	h.stop = box.Capture(h.t, h.ns, func(p box.Packet) {
		ofRouter := p.Source == lab.NodeAddr(p.Source) || slices.Contains(routerAddrs, p.Source)
		if p.Source.IsGlobalUnicast() && !ofRouter && !slices.Contains(h.addrs, p.Source) && seen[p.Source] == nil {
			seen[p.Source] = slices.Clone(p.Data)
		}
	})
}

// sources returns those since the last call. The next capture begins before this one ends.
func (h *host) sources() []netip.Addr {
	seen, stop := h.seen, h.stop
	h.record()
	stop()
	return slices.SortedFunc(maps.Keys(seen), netip.Addr.Compare)
}

// sawOnly fails if a packet since the last call had another source.
func (h *host) sawOnly(t *testing.T, right ...netip.Addr) {
	t.Helper()
	seen := h.seen
	for _, a := range h.sources() {
		if !slices.Contains(right, a) {
			t.Fatalf("the outside host saw the source %s; right are %v. The packet begins %.100x", a, right, seen[a])
		}
	}
}

// source returns the address that a host sees of a client.
func source(from lab.Netns, network string, to netip.Addr) (netip.Addr, error) {
	return sourceWithin(time.Second, from, network, netip.AddrPortFrom(to, sourcePort))
}

func sourceWithin(limit time.Duration, from lab.Netns, network string, to netip.AddrPort) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c, err := from.Dial(ctx, network, to.String())
	if err != nil {
		return netip.Addr{}, err
	}
	defer func() { _ = c.Close() }()

	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return netip.Addr{}, err
	}
	if network == "udp" {
		if _, err := c.Write([]byte{0}); err != nil {
			return netip.Addr{}, err
		}
	}
	answer := make([]byte, 64)
	n, err := c.Read(answer)
	if err != nil {
		return netip.Addr{}, err
	}
	return netip.ParseAddr(string(answer[:n]))
}

// checkSource tries TCP and UDP in the family of each wanted address.
func checkSource(pod *lab.AttachedPod, to *host, want ...netip.Addr) error {
	for _, a := range want {
		for _, network := range []string{"tcp", "udp"} {
			got, err := source(pod.Netns, network, to.addrs[a.BitLen()/128])
			if err != nil {
				return fmt.Errorf("pod %s: %w", pod.Name, err)
			}
			if got != a {
				return fmt.Errorf("%s of pod %s has the source %s instead of %s", network, pod.Name, got, a)
			}
		}
	}
	return nil
}

func awaitSource(t *testing.T, pod *lab.AttachedPod, to *host, want ...netip.Addr) {
	t.Helper()
	box.Await(t, func() error { return checkSource(pod, to, want...) })
}

// awaitDropped waits until neither TCP nor UDP gets an answer, in both families.
func awaitDropped(t *testing.T, pod *lab.AttachedPod, to *host) {
	t.Helper()
	box.Await(t, func() error {
		var tries sync.WaitGroup
		answered := make([]error, 4)
		for i := range answered {
			tries.Go(func() {
				network := []string{"tcp", "udp"}[i%2]
				if got, err := sourceWithin(300*time.Millisecond, pod.Netns, network, netip.AddrPortFrom(to.addrs[i/2], sourcePort)); err == nil {
					answered[i] = fmt.Errorf("%s of pod %s arrives from %s", network, pod.Name, got)
				}
			})
		}
		tries.Wait()
		return errors.Join(answered...)
	})
}
