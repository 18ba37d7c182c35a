//go:build soak

package mesh

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	wtypes "github.com/weirnet/weir/pkg/types"
)

var (
	seed   = flag.Uint64("seed", 1, "of the random clusters")
	rounds = flag.Int("rounds", 12, "sets of random policies in each mode")
)

var namespaces = []string{"one", "two"}

// drawing makes the random objects of one cluster.
type drawing struct {
	*rand.Rand
	own, peer *cluster
}

func (d drawing) oneOf(choices ...string) string { return choices[d.IntN(len(choices))] }

func (d drawing) app() string { return d.oneOf("a", "b") }

// clusters is a member of matchExpressions. A cluster knows itself as default.
func (d drawing) clusters() string {
	return "{key: io.cilium.k8s.policy.cluster, operator: " + d.oneOf(
		"In, values: ["+d.peer.name+"]", "In, values: [default, "+d.peer.name+"]", "NotIn, values: [default]", "NotIn, values: ["+d.peer.name+"]", "Exists") + "}"
}

func (d drawing) selector() string {
	return fmt.Sprintf("{matchLabels: {%s}, matchExpressions: [%s]}", d.oneOf("", "app: "+d.app()), d.oneOf("", d.clusters(), d.clusters()))
}

func (d drawing) block() string {
	return d.oneOf(slices.Concat(d.peer.podCIDRs, d.peer.nodeCIDRs, d.own.podCIDRs, []string{"0.0.0.0/0", "::/0"})...)
}

// ciliumRule has "from" or "to" as its word.
func (d drawing) ciliumRule(word string) string {
	peers := d.oneOf(
		"Endpoints: ["+d.selector()+"]",
		"Endpoints: ["+d.selector()+"]",
		"Endpoints: [{matchLabels: {io.kubernetes.pod.namespace: "+d.oneOf(namespaces...)+"}, matchExpressions: ["+d.clusters()+"]}]",
		"Entities: ["+d.oneOf("cluster", "cluster-mesh", "cluster-mesh", "world", "remote-node", "all")+"]",
		"CIDR: ['"+d.block()+"']")
	return "{" + word + peers + d.oneOf("", ", toPorts: [{ports: [{port: '8080', protocol: UDP}]}]", ", toPorts: [{ports: [{port: http, protocol: TCP}]}]") + "}"
}

func (d drawing) networkPolicyRule(word string) string {
	peer := d.oneOf(
		"podSelector: "+d.selector(),
		"namespaceSelector: {}",
		"namespaceSelector: {matchLabels: {team: "+d.app()+"}}, podSelector: "+d.selector(),
		"ipBlock: {cidr: '"+d.block()+"'}")
	return "{" + word + ": [{" + peer + "}]" + d.oneOf("", ", ports: [{port: 8080, protocol: UDP}]", ", ports: [{port: http}]") + "}"
}

func (d drawing) policy(name string) string {
	direction, word := "ingress", "from"
	if d.IntN(3) == 0 {
		direction, word = "egress", "to"
	}
	subject := "{matchLabels: {" + d.oneOf("", "app: "+d.app()) + "}}"
	metadata := fmt.Sprintf("metadata: {name: %s, namespace: %s}", name, d.oneOf(namespaces...))
	rules := fmt.Sprintf("%s: [%s, %s]", direction, d.ciliumRule(word), d.ciliumRule(word))
	if d.IntN(3) == 0 {
		rules += fmt.Sprintf(", %sDeny: [%s]", direction, d.ciliumRule(word))
	}

	return d.oneOf(
		fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, %s, spec: {endpointSelector: %s, %s}}", metadata, subject, rules),
		fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: %s}, spec: {endpointSelector: %s, %s}}", name, subject, rules),
		fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, %s, spec: {podSelector: %s, policyTypes: [%s], %s: [%s, %s]}}",
			metadata, subject, strings.ToUpper(direction[:1])+direction[1:], direction, d.networkPolicyRule(word), d.networkPolicyRule(word)))
}

// populate starts pods with random labels. It returns them, and the objects that describe the cluster offline.
func (d drawing) populate() (pods []*pod, objects []string) {
	node := d.own.specs[0]
	objects = append(objects, fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s},
  status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}`, node.Name, node.Uplink[0], node.Uplink[1]))

	for _, namespace := range namespaces {
		object := fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {team: %s}}}", namespace, d.app())
		d.own.apply(object)
		objects = append(objects, object)

		for _, name := range []string{"p", "q"} {
			app := d.app()
			p := d.own.run(0, namespace+"/"+name, "app="+app)
			pods = append(pods, p)
			objects = append(objects, fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s, labels: {app: %s}},
  spec: {nodeName: %s, containers: [{name: c, image: i, ports: [{name: http, containerPort: %d}]}]}, status: {podIPs: [{ip: %q}, {ip: %q}]}}`,
				name, namespace, app, node.Name, port, p.Addresses[0], p.Addresses[1]))
		}
	}
	return pods, objects
}

func sketchOf(t *testing.T, objects []string) simulate.Sketch {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "all.yaml"), []byte("---\n"+strings.Join(objects, "\n---\n")), 0o600))
	f, err := folder.Read(dir, folder.Options{ClusterName: "default", Labels: labels.DefaultFilter()}, types.ModeDefault)
	require.NoError(t, err)
	return f.Sketch
}

// cell is a connection with its offline verdict.
type cell struct {
	from, to *pod
	network  string
	address  netip.Addr
	allowed  bool
}

func offlineTable(t *testing.T, east, west simulate.Sketch, clients, servers []*pod) (table []cell) {
	world, err := east.WithPeer("west", west, map[string]string{"east": east.Cluster}).World()
	require.NoError(t, err)
	c, err := simulate.New(world, nil)
	require.NoError(t, err)

	for _, from := range clients {
		for _, to := range servers {
			if from == to {
				continue
			}
			for family, address := range to.Addresses {
				for network, proto := range map[string]wtypes.Proto{"tcp": wtypes.ProtoTCP, "udp": wtypes.ProtoUDP} {
					egress, ingress, err := c.Decide(c.End(from.Addresses[family]), c.End(address), proto, port)
					require.NoError(t, err)
					allowed := egress.Verdict == types.Allow && ingress.Verdict == types.Allow
					table = append(table, cell{from: from, to: to, network: network, address: address, allowed: allowed})
				}
			}
		}
	}
	return table
}

// contradicted sends a packet for each cell at once, and describes those that fare otherwise.
func contradicted(table []cell) (wrong []string) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, c := range table {
		asking.Go(func() {
			id, _ := ask(c.from.Netns, c.network, netip.AddrPortFrom(c.address, port))
			if (id == c.to.id) != c.allowed {
				mu.Lock()
				defer mu.Unlock()
				wrong = append(wrong, fmt.Sprintf("%s to %s (%s %s): offline, allowed is %v", c.from.id, c.to.id, c.network, c.address, c.allowed))
			}
		})
	}
	asking.Wait()
	slices.Sort(wrong)
	return wrong
}

func TestPacketsAgreeWithTheOfflineTablesOfRandomClusters(t *testing.T) {
	for stream, mode := range []mode{native, tunnel, encrypted} {
		t.Run(string(mode), func(t *testing.T) {
			m := startMesh(t, testutils.Kernel(t, needs()...), options{mode: mode}, "east", "west")
			east, west := m.clusters[0], m.clusters[1]
			random := rand.New(rand.NewPCG(*seed, uint64(stream)))
			drawings := []drawing{{random, east, west}, {random, west, east}}

			var clients, servers []*pod
			var fixed [2][]string
			for i, d := range drawings {
				var pods []*pod
				pods, fixed[i] = d.populate()
				node := &lab.AttachedPod{Netns: d.own.nodes[0].Node(), Addresses: d.own.specs[0].Uplink}
				servers = append(servers, pods...)
				clients = append(append(clients, pods...), &pod{AttachedPod: node, id: "node@" + d.own.name})
			}
			m.join(east, west)

			verdicts := map[bool]int{} // between the clusters
			for round := range *rounds {
				var policies, paths [2][]string
				var sketches [2]simulate.Sketch
				for i, d := range drawings {
					for n := range 1 + d.IntN(3) {
						policies[i] = append(policies[i], d.policy(fmt.Sprint("p", n)))
					}
					paths[i] = d.own.apply(strings.Join(policies[i], "\n---\n"))
					sketches[i] = sketchOf(t, slices.Concat(fixed[i], policies[i]))
				}

				table := offlineTable(t, sketches[0], sketches[1], clients, servers)
				eventually(t, func() error {
					if wrong := contradicted(table); len(wrong) > 0 {
						return fmt.Errorf("seed %d, round %d:\n%s\neast:\n%s\nwest:\n%s", *seed, round,
							strings.Join(wrong, "\n"), strings.Join(policies[0], "\n"), strings.Join(policies[1], "\n"))
					}
					return nil
				})

				for _, c := range table {
					if strings.HasSuffix(c.from.id, "@east") != strings.HasSuffix(c.to.id, "@east") {
						verdicts[c.allowed]++
					}
				}
				for i, d := range drawings {
					for _, path := range paths[i] {
						d.own.delete(path)
					}
				}
			}

			t.Logf("between the clusters, %d connections were allowed and %d denied", verdicts[true], verdicts[false])
			require.Positive(t, min(verdicts[true], verdicts[false]))
		})
	}
}
