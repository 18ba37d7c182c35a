package laptop

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// Only the server's end stops a call to db, and only the client's end one of api, gateway or scanner.
const enforcedPolicies = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: vault-door, namespace: vault},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: backup}}}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: only-dns, namespace: shop},
  spec: {podSelector: {matchExpressions: [{key: app, operator: In, values: [api, gateway, scanner]}]},
    policyTypes: [Egress], egress: [{to: [{namespaceSelector: {}}], ports: [{port: 53, protocol: UDP}]}]}}
`

// The lab's own hosts have these addresses. The last two stand for metadata servers, beyond the node and on it.
var (
	payments   = netip.MustParseAddr("203.0.113.50")
	beyondNode = netip.MustParseAddr("169.254.77.1")
	onNode     = netip.MustParseAddr("169.254.77.2")

	zone = map[string]netip.Addr{"pay.example.test.": payments, "beyond.example.test.": beyondNode, "node.example.test.": onNode}
)

const metricsAddr = "127.0.0.1:9962"

// enforced is a scene whose agents read the API server. No operator runs.
type enforced struct {
	*scene
	kube     *box.KubeCluster
	nodes    []lab.NodeSpec
	resolver *lab.AttachedPod
	db       *lab.AttachedPod
}

// startEnforced starts two nodes and their API server, which has no objects yet.
func startEnforced(t *testing.T, env *testutils.Env, o box.Options) *enforced {
	s := &enforced{scene: &scene{netns: env.Path(), home: t.TempDir()}, nodes: lab.NodeSpecs(2)}
	s.kube = box.StartKubeCluster(t, env, o, s.nodes)
	s.Cluster, s.server = s.kube.Cluster, s.kube.API
	return s
}

func newEnforced(t *testing.T, env *testutils.Env) *enforced {
	s := startEnforced(t, env, box.Options{
		Hosts:      []lab.Host{{Name: "outside", Addresses: []netip.Addr{payments, beyondNode}, Ports: []lab.Port{tcp80}}},
		AgentFlags: []string{"--deny-response=reject", "--prometheus-serve-addr=" + metricsAddr},
	})

	for _, namespace := range []string{"network", "shop", "vault", "blog"} {
		s.create(t, "namespaces", "{metadata: {name: "+namespace+"}}")
	}
	s.connectLaptop(t)
	require.NoError(t, os.WriteFile(filepath.Join(s.home, "first.yaml"), []byte(enforcedPolicies), 0o600))
	box.CreateCRDs(t, s.server, "cilium*")
	s.run(t, 0, "mkdir policies; mv first.yaml policies; kubectl apply -f policies")

	for i, b := range s.Boxes {
		s.kube.AddNode(t, s.nodes[i])
		b.Restart(t)
	}

	s.db = s.deploy(t, 1, "vault", "db")
	s.resolver = s.deploy(t, 1, "kube-system", "dns")
	serveZone(t, s.resolver.Netns, ":53")
	return s
}

func (s *enforced) restartAgent(t *testing.T, b *box.Box, flags ...string) {
	b.Restart(t, flags...)
}

func (s *enforced) startAgent(t *testing.T, b *box.Box) {
	require.NoError(t, b.StartAgent())
	require.NoError(t, box.WaitReady(b.Socket()))
}

// serve handles the connections to an address of a network namespace until the test ends.
func serve(t *testing.T, netns lab.Netns, address string, handle func(net.Conn)) {
	var l net.Listener
	require.NoError(t, netns.Do(func() (err error) {
		l, err = net.Listen("tcp", address)
		return err
	}))
	t.Cleanup(func() { _ = l.Close() })

	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				handle(c)
				_ = c.Close()
			}()
		}
	}()
}

func serveZone(t *testing.T, netns lab.Netns, address string) {
	server := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		name := query.Question[0].Name
		answer := new(dns.Msg).SetReply(query)
		answer.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: zone[name].AsSlice()}}
		_ = w.WriteMsg(answer)
	})}
	require.NoError(t, netns.Do(func() (err error) {
		server.PacketConn, err = net.ListenPacket("udp4", address)
		return err
	}))

	go func() { _ = server.ActivateAndServe() }()
	t.Cleanup(func() { _ = server.Shutdown() })
}

func (s *enforced) lookUp(t *testing.T, from *lab.AttachedPod, name string) netip.Addr {
	require.NoError(t, ask(from, s.resolver.Addresses[0], name))
	return zone[name+"."]
}

func ask(from *lab.AttachedPod, server netip.Addr, name string) error {
	return from.Netns.Do(func() error {
		client := dns.Client{Timeout: 20 * time.Second}
		_, _, err := client.Exchange(new(dns.Msg).SetQuestion(name+".", dns.TypeA), server.String()+":53")
		return err
	})
}

// jobName is that of the only workload that is a Job, and no Deployment.
const jobName = "migrate"

// onlyPodOf returns the labels and the owner of the only pod of a workload.
func onlyPodOf(name string) (metadata string) {
	owner := "apiVersion: apps/v1, kind: ReplicaSet, name: " + name + "-5d8b8ccc4"
	if name == jobName {
		owner = "apiVersion: batch/v1, kind: Job, name: " + name
	}
	return fmt.Sprintf("labels: {app: %s, pod-template-hash: 5d8b8ccc4}, ownerReferences: [{%s, uid: a, controller: true}]", name, owner)
}

// schedule creates the only pod of a workload, and returns its UID.
func (s *enforced) schedule(t *testing.T, node, namespace, name string) string {
	return s.scheduleWith(t, node, namespace, name, onlyPodOf(name))
}

func (s *enforced) scheduleWith(t *testing.T, node, namespace, name, metadata string) string {
	code, text := s.server.Do("POST", "/api/v1/namespaces/"+namespace+"/pods", fmt.Sprintf(`---
{metadata: {name: %s, %s}, spec: {nodeName: %s, containers: [{name: c, image: c}]}}`, name, metadata, node))
	require.Equal(t, http.StatusCreated, code, text)

	var pod corev1.Pod
	require.NoError(t, json.Unmarshal([]byte(text), &pod))
	return string(pod.UID)
}

func (s *enforced) reportRunning(t *testing.T, namespace, name string, addrs ...netip.Addr) {
	var ips []string
	for _, a := range addrs {
		ips = append(ips, fmt.Sprintf("{ip: %q}", a))
	}

	code, text := s.server.Do("PATCH", "/api/v1/namespaces/"+namespace+"/pods/"+name+"/status",
		fmt.Sprintf("status: {phase: Running, podIP: %q, podIPs: [%s]}", addrs[0], strings.Join(ips, ", ")))
	require.Equal(t, http.StatusOK, code, text)
}

// deploy does the work of the controllers and the kubelet, and returns when both nodes know the pod.
func (s *enforced) deploy(t *testing.T, node int, namespace, name string) *lab.AttachedPod {
	return s.deployWith(t, node, namespace, name, onlyPodOf(name))
}

func (s *enforced) deployWith(t *testing.T, node int, namespace, name, metadata string) *lab.AttachedPod {
	b := s.Boxes[node]
	uid := s.scheduleWith(t, s.nodes[node].Name, namespace, name, metadata)
	pod, err := b.PreparePod(lab.Pod{Namespace: namespace, Name: name, UID: uid})
	require.NoError(t, err)
	b.Eventually(name+" starts", func() bool { return b.Attach(t.Context(), pod) == nil })
	b.Serve(pod.Netns, tcp80)

	s.reportRunning(t, namespace, name, pod.Addresses[0])
	s.awaitAddress(t, 1-node, pod.Addresses[0])
	return pod
}

func (s *enforced) awaitAddress(t *testing.T, node int, addr netip.Addr) {
	s.await(t, "weir bpf ipcache --socket "+s.Boxes[node].Socket(), regexp.QuoteMeta(addr.String())+`\b`)
	s.Boxes[node].Settle()
}

func (s *enforced) reaches(from *lab.AttachedPod, to netip.Addr) bool {
	return s.Boxes[0].Try(from.Netns, from.Addresses[0], to, tcp80) == nil
}
