package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// siteRules cut a client off as soon as one of the two nodes does not know the other pod.
var siteRules = policyOf("client", "egress: [{toEndpoints: [{matchLabels: {pod: server}}]}]") +
	policyOf("server", "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: foe}}]}]")

// site is three nodes with the tunnel and a shared store. No Pod object has addresses, so only
// the store tells a node of the pods of the others.
type site struct {
	*box.Cluster
	t          *testing.T // of the running step
	kube       bool       // the store is an API server
	specs      []lab.NodeSpec
	n1, n2, n3 *box.Box

	client, foe, server, near *lab.AttachedPod // on n1, n2, n3 and n3; near is a client too
	apps                      map[*lab.AttachedPod]string
	deleted                   []netip.Addr
}

func startSite(t *testing.T) *site {
	env := testutils.Kernel(t, apiserver.Needs("etcdctl", "nft", "ip", "ss")...)
	o := box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{"policy.yaml": siteRules}, AgentFlags: []string{"--service-cidrs=" + serviceRanges}}
	s := &site{t: t, kube: os.Getenv("WEIR_TEST_STORE") == "kube", specs: lab.NodeSpecs(3), apps: map[*lab.AttachedPod]string{}}
	s.Cluster = box.StartCluster(t, o, s.specs)
	s.n1, s.n2, s.n3 = s.Boxes[0], s.Boxes[1], s.Boxes[2]
	if !s.kube {
		s.relayEtcd()
	}
	s.client, s.foe = s.add(s.n1, "client", "client"), s.add(s.n2, "foe", "foe")
	s.server, s.near = s.add(s.n3, "server", "server"), s.add(s.n3, "near", "client")
	s.n3.Serve(s.server.Netns, tcp80)
	s.converge("the start")
	s.reaches(s.client, s.server)
	stay(beyondGrace)
	return s
}

// relayEtcd lets n3 reach etcd by TCP, because no packet filter can cut a unix socket.
func (s *site) relayEtcd() {
	const address = "127.0.0.1:2379"
	var l net.Listener
	require.NoError(s.t, s.n3.Node().Do(func() (err error) { l, err = net.Listen("tcp", address); return err }))
	s.t.Cleanup(func() { l.Close() })
	socket := filepath.Join(s.Dir(), lab.EtcdSocket)
	go func() {
		for agent, err := l.Accept(); err == nil; agent, err = l.Accept() {
			etcd, err := net.Dial("unix", socket)
			if err != nil {
				agent.Close()
				continue
			}
			go func() { io.Copy(etcd, agent); etcd.Close() }()
			go func() { io.Copy(agent, etcd); agent.Close() }()
		}
	}()
	s.n3.Record.AgentArgs = slices.DeleteFunc(s.n3.Record.AgentArgs, func(flag string) bool { return strings.HasPrefix(flag, "--etcd-endpoints=") })
	s.n3.Restart(s.t, "--etcd-endpoints=http://"+address)
}

// add starts a pod with the label pod=app.
func (s *site) add(n *box.Box, name, app string) *lab.AttachedPod {
	n.Write(name+".yaml", sharedPod(name, app))
	n.Settle()
	p := n.Add(lab.Pod{Namespace: "t", Name: name})
	s.apps[p] = app
	return p
}

func (s *site) relabel(p *lab.AttachedPod, app string) {
	s.n1.Write(p.Name+".yaml", sharedPod(p.Name, app))
	s.apps[p] = app
}

// alsoDeny makes the server deny one label beside foe.
func (s *site) alsoDeny(app string) {
	const foe = "{matchLabels: {pod: foe}}"
	s.n1.Write("policy.yaml", strings.Replace(siteRules, foe, foe+", {matchLabels: {pod: "+app+"}}", 1))
}

func (s *site) del(n *box.Box, p *lab.AttachedPod) {
	require.NoError(s.t, n.DelPod(s.t.Context(), p.Key()))
	delete(s.apps, p)
	s.deleted = append(s.deleted, p.Addresses...)
}

func (s *site) reaches(from, to *lab.AttachedPod) { pair{n1: s.n1}.awaitTraffic(from, to) }

// etcdctl asks Weir's etcd, or that of the API server. It runs in the folder of that etcd.
func (s *site) etcdctl(args string) string {
	dir := s.Dir()
	if s.kube {
		dir = filepath.Dir(s.Kubeconfig())
	}
	return box.Sh(s.t, s.Node(), "cd %s; %s --endpoints=unix://%s --dial-timeout=1m --command-timeout=1m %s", dir, apiserver.Program("etcdctl"), lab.EtcdSocket, args)
}

// etcdField returns a number that etcd names in an answer.
func (s *site) etcdField(args, name string) int64 {
	found := regexp.MustCompile(`"` + name + `" : (\d+)`).FindStringSubmatch(s.etcdctl(args + " --write-out=fields"))
	require.NotNil(s.t, found, "etcdctl %s names no %s", args, name)
	n, err := strconv.ParseInt(found[1], 10, 64)
	require.NoError(s.t, err)
	return n
}

// advance makes a new revision of etcd and returns it.
func (s *site) advance() int64 { return s.etcdField("put other-key 1", "Revision") }

func (s *site) leaseOf(node string) int64 {
	return s.etcdField("get --prefix weir/v1/default/state/endpoint/"+node+"/", "Lease")
}

func (s *site) revokeLease(node string) { s.etcdctl(fmt.Sprintf("lease revoke %x", s.leaseOf(node))) }

func (s *site) stopStore(wipe bool) {
	stop := s.StopEtcd
	if s.kube {
		stop = s.StopAPI
	}
	require.NoError(s.t, stop(wipe))
}

func (s *site) startStore() {
	start := s.StartEtcd
	if s.kube {
		start = s.StartAPI
	}
	require.NoError(s.t, start())
}

// cutFromStore drops all packets between n3 and the store. The short form also ends the
// connections, so that it need not wait for their timeouts.
func (s *site) cutFromStore() (heal func()) {
	rules := map[lab.Netns]string{
		s.n3.Node(): "tcp dport 2379 drop; tcp sport { 2379, 6443 } drop",
		s.Node():    fmt.Sprintf("ip saddr %s tcp dport 6443 drop", s.specs[2].Uplink[0]),
	}
	for ns, rule := range rules {
		box.Sh(s.t, ns, "nft 'table inet cut { chain c { type filter hook input priority 0; %s; }; }'", rule)
	}
	if !testmode.Long() {
		box.Sh(s.t, s.n3.Node(), "ss -Kt 'dport = 2379 or dport = 6443'")
	}
	awaitWarning(s.t, s.n3, "has not answered")
	return func() {
		for ns := range rules {
			box.Sh(s.t, ns, "nft delete table inet cut")
		}
	}
}

// inKernel returns the identity that the kernel of a node has for an address; 0: none.
func (s *site) inKernel(n *box.Box, a netip.Addr) identity.NumericIdentity {
	m, err := ipcachemap.Open(bpf.Root{Path: n.Record.BPFRoot})
	require.NoError(s.t, err)
	defer m.Close()
	e, _, err := m.Lookup(a)
	require.NoError(s.t, err)
	return identity.NumericIdentity(e.Identity)
}

// difference returns an error unless the kernels of all nodes and the store have each pod with
// the shared number of its labels. It asks no agent but that of n1.
func (s *site) difference() error {
	numbers := numbersOf(s.t, s.n1)
	for p, app := range s.apps {
		for _, n := range s.Boxes {
			for _, a := range p.Addresses {
				if id := s.inKernel(n, a); !store.Shareable(id) || numbers[uint32(id)] != app {
					return fmt.Errorf("%s has %d for %s of %s, and n1 has the numbers %v", n.Record.NodeName, id, a, p.Name, numbers)
				}
			}
		}
	}
	prefix := "weir/"
	if s.kube {
		prefix = "/registry/weir.net/"
	}
	stored := s.etcdctl("get --prefix " + prefix) // JSON in both
	for p := range s.apps {
		id := uint32(s.inKernel(s.n1, p.Addresses[0]))
		if !strings.Contains(stored, fmt.Sprintf(`%q],"identity":%d,`, p.Addresses[1], id)) || !regexp.MustCompile(fmt.Sprintf(`number(/|":)%d\b`, id)).MatchString(stored) {
			return fmt.Errorf("the store lacks %s or its number %d", p.Name, id)
		}
	}
	for _, a := range s.deleted {
		known := func(n *box.Box) bool { return store.Shareable(s.inKernel(n, a)) }
		// The short form is over before the entries go that an agent keeps after its start.
		if strings.Contains(stored, strconv.Quote(a.String())) || testmode.Long() && slices.ContainsFunc(s.Boxes, known) {
			return fmt.Errorf("the deleted pod at %s is still known", a)
		}
	}
	return nil
}

// converge waits until there is no difference, and logs how long that took.
func (s *site) converge(after string) {
	s.t.Helper()
	begun := time.Now()
	for err := s.difference(); err != nil; err = s.difference() {
		require.Less(s.t, time.Since(begun), 2*time.Minute, "after %s: %v", after, err)
		time.Sleep(50 * time.Millisecond)
	}
	s.t.Logf("all agree %s after %s", time.Since(begun).Round(10*time.Millisecond), after)
}

// load sends datagrams to the server from foe and from each of the pods, in both families, until
// stop is called. None may arrive from a pod with the label foe, and none of the others may be lost.
func (s *site) load(pods ...*lab.AttachedPod) (stop func()) {
	var checks []func()
	t, gap := s.t, 20*time.Millisecond // faster streams would starve the agents on a loaded machine
	if testmode.Long() {
		gap = time.Millisecond
	}
	for _, from := range append(pods, s.foe) {
		denied := s.apps[from] == "foe"
		for i, a := range s.server.Addresses {
			out, in := udp(t, from.Netns, from.Addresses[i], 0), udp(t, s.server.Netns, a, 0)
			end := streamBy(t, in, gap, func(int) { out.WriteTo([]byte{0}, in.LocalAddr()) })
			checks = append(checks, func() {
				if sent, delivered := end(); denied {
					assert.Zero(t, delivered, "opened")
				} else {
					assert.Equal(t, sent, delivered, "lost from %s", from.Name)
				}
			})
		}
	}
	return func() {
		for _, check := range checks {
			check()
		}
	}
}

// entriesOf returns the entries of the ipcache, the tunnel and the policy maps of a node.
func entriesOf(n *box.Box) (map[string]bool, error) {
	root, all := bpf.Root{Path: n.Record.BPFRoot}, map[string]bool{}
	addresses, err := ipcachemap.Open(root)
	if err != nil {
		return nil, err
	}
	defer addresses.Close()
	policies, err := policymap.OpenReader(root)
	if err != nil {
		return nil, err
	}
	defer policies.Close()
	peers, errPeers := tunnelsOf(n)
	for p, peer := range peers {
		all[fmt.Sprint("tunnel ", p, peer.Remote())] = true
	}
	slots, err := policies.Slots()
	for _, slot := range slots {
		lines, failure := policies.Dump(slot)
		for k, e := range lines {
			all[fmt.Sprintf("policy %+v deny:%v", k, e.Deny)] = true
		}
		err = errors.Join(err, failure)
	}
	return all, errors.Join(err, errPeers, addresses.Each(func(p netip.Prefix, e ipcachemap.Entry) { all[fmt.Sprint("ipcache ", p, e.Identity)] = true }))
}

// keep watches the kernel maps of nodes until stop is called. No entry may go or change.
func (s *site) keep(nodes ...*box.Box) (stop func()) {
	t := s.t
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	for _, n := range nodes {
		before, err := entriesOf(n)
		require.NoError(t, err)
		require.Greater(t, len(before), 10)
		for _, a := range s.deleted { // see difference
			maps.DeleteFunc(before, func(entry string, _ bool) bool { return strings.HasPrefix(entry, fmt.Sprintf("ipcache %s/", a)) })
		}
		watching.Go(func() {
			missing := map[string]bool{}
			for running := true; running; {
				running = wait.Sleep(ctx, 200*time.Millisecond)
				now, err := entriesOf(n)
				if !assert.NoError(t, err) {
					return
				}
				for entry := range before {
					if !now[entry] {
						missing[entry] = true
					}
				}
			}
			assert.Empty(t, slices.Sorted(maps.Keys(missing)), "these entries have left the kernel of %s", n.Record.NodeName)
		})
	}
	stop = func() { cancel(); watching.Wait() }
	t.Cleanup(stop)
	return stop
}
