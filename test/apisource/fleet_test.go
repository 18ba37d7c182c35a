package apisource

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const weirSlices = "/apis/weir.net/v1alpha1/weirendpointslices"

// front stands between one program and the API server. It counts the answers, and can delay watches.
type front struct {
	kubeconfig string

	mu       sync.Mutex
	bytes    int
	delays   map[string]time.Duration // by resource
	isNarrow bool                     // the last request for Pods was for those of one node
}

type frontBody struct {
	io.ReadCloser
	*front
	watched string // the resource; empty: it is no watch
}

func (b frontBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	b.bytes += n
	delay := b.delays[b.watched]
	b.mu.Unlock()
	time.Sleep(delay)
	return n, err
}

func (f *front) inspect(answer *http.Response) error {
	query, body := answer.Request.URL.Query(), frontBody{ReadCloser: answer.Body, front: f}
	if query.Has("watch") {
		body.watched = path.Base(answer.Request.URL.Path)
	}
	answer.Body = body

	f.mu.Lock()
	defer f.mu.Unlock()
	if answer.Request.URL.Path == "/api/v1/pods" {
		f.isNarrow = strings.HasPrefix(query.Get("fieldSelector"), "spec.nodeName=")
	}
	return nil
}

func (f *front) delay(resource string, by time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delays[resource] = by
}

// read returns the bytes since the last call.
func (f *front) read() (bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	bytes, f.bytes = f.bytes, 0
	return bytes
}

func (f *front) watchesOwnPods() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.isNarrow
}

// fleet is three nodes with the store crd, a fourth without an agent, and the operator. All have the rights of the manifest.
type fleet struct {
	*cluster
	random *rand.Rand
	netns  lab.Netns // of the server and the operator

	agents []*box.Box
	bare   *box.Box
	fronts []*front // of the agents, and then of the operator

	operator        *apiserver.Process // nil: it is down
	operatorProgram string
	operatorLog     string

	servers  []*lab.AttachedPod // one for each agent; they admit only friends
	barePods int
}

// newFleet leaves the operator down, and the agents stopped without any state.
func newFleet(t *testing.T, env *testutils.Env) *fleet {
	specs, seed := lab.NodeSpecs(4), testmode.Size(1, uint64(time.Now().UnixNano()))
	if text := os.Getenv("RAPID_SEED"); text != "" {
		_, err := fmt.Sscan(text, &seed)
		require.NoError(t, err)
	}
	t.Log("RAPID_SEED is", seed)

	all := box.StartKubeCluster(t, env, box.Options{Idle: true}, specs)
	f := &fleet{
		cluster:         &cluster{t: t, api: all.API, n1: all.Boxes[0], n2: all.Boxes[1]},
		random:          rand.New(rand.NewPCG(seed, 0)),
		netns:           lab.Netns(env.Path()),
		agents:          all.Boxes[:3],
		bare:            all.Boxes[3],
		operatorProgram: box.Binary(t, "weir-operator"),
		operatorLog:     filepath.Join(t.TempDir(), "operator.log"),
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("end of the operator's log:\n" + apiserver.Tail(f.operatorLog))
		}
	})

	for _, n := range specs {
		f.createNode(n)
	}
	for i, b := range f.agents {
		front := f.addFront(b.Node(), "weir", b.Record.NodeName)
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--ipv4-pool=", "--ipv6-pool=", "--ipam=kubernetes", "--identity-store=crd",
			"--kubeconfig="+front.kubeconfig, "--service-cidrs="+apiserver.ServiceCIDRs)
		for family, pool := range specs[i].Pools {
			box.Sh(t, f.bare.Node(), "ip route add %s via %s", pool, specs[i].Uplink[family])
		}
	}
	f.addFront(f.netns, "weir-operator", "")
	return f
}

func (f *fleet) addFront(ns lab.Netns, account, node string) *front {
	cfg, err := k8s.Access{Kubeconfig: f.api.Admin, Dial: f.api.Dial}.Config()
	require.NoError(f.t, err)
	cfg.WrapTransport = nil // the proxy must not pause or repeat anything
	cfg.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:kube-system:" + account,
		Extra:    map[string][]string{"authentication.kubernetes.io/node-name": {node}},
	}

	front := &front{delays: map[string]time.Duration{}}
	front.kubeconfig = f.proxy(ns, cfg, front.inspect)
	f.fronts = append(f.fronts, front)
	return front
}

var isRight = regexp.MustCompile(`(?m)^kind: ((Cluster)?Role|ValidatingAdmissionPolicy)(Binding)?$`)

// grant applies the roles and admission policies of a manifest.
func (f *fleet) grant(manifest string) {
	text, err := os.ReadFile(manifest)
	require.NoError(f.t, err)
	var rights []string
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		if isRight.MatchString(document) {
			rights = append(rights, document)
		}
	}
	f.api.Apply(strings.Join(rights, "\n---\n"))
}

func (f *fleet) startOperator() {
	f.operator = box.Daemon(f.t, f.netns, f.operatorLog, f.operatorProgram, "--kubeconfig="+f.fronts[len(f.agents)].kubeconfig,
		"--own-kinds", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
	f.await("the server has the slices", func() bool {
		code, _ := f.api.Do(http.MethodGet, weirSlices, "")
		return code == http.StatusOK
	})
}

func (f *fleet) killOperator() {
	f.operator.Kill()
	f.operator = nil
}

// startAgents waits for the last CRD that they need.
func (f *fleet) startAgents() {
	for _, resource := range []string{"weirclaims", "weiridentities", "weirnodes"} {
		f.await("the server has "+resource, func() bool {
			code, _ := f.api.Do(http.MethodGet, path.Dir(weirSlices)+"/"+resource, "")
			return code == http.StatusOK
		})
	}
	for _, b := range f.agents {
		require.NoError(f.t, b.StartAgent())
	}
	for _, b := range f.agents {
		f.awaitReady(b)
	}
}

// runBare does the work of a kubelet for a new pod of the node without an agent.
func (f *fleet) runBare(name, role string) *lab.AttachedPod {
	f.barePods++
	p := &lab.AttachedPod{Pod: f.schedule(f.bare.Record.NodeName, name, role, ""), Netns: f.bare.Node()}
	p.Addresses = addrs(fmt.Sprintf("10.77.4.%d", 10+f.barePods), fmt.Sprintf("fd00:77:4::%d", 10+f.barePods))
	box.Sh(f.t, p.Netns, "ip address add %s dev lo; ip address add %s dev lo nodad", p.Addresses[0], p.Addresses[1])
	f.report(name, p.Addresses)
	return p
}

// startStreams lets a friend and a foe of each node send to the server of the next one, and those of the bare node to all.
func (f *fleet) startStreams() (stop func()) {
	f.allow("server", "friend", "server")
	for i, b := range f.agents {
		f.servers = append(f.servers, f.run(b, fmt.Sprint("server-", i+1), "server", ""))
	}

	var streams []stream
	bareFriend, bareFoe := f.runBare("friend-4", "friend"), f.runBare("foe-4", "foe")
	for i, b := range f.agents {
		server := f.servers[(i+1)%len(f.servers)]
		friend, foe := f.run(b, fmt.Sprint("friend-", i+1), "friend", ""), f.run(b, fmt.Sprint("foe-", i+1), "foe", "")
		f.awaitVerdict(friend, server, true)
		f.awaitVerdict(bareFriend, server, true)
		f.awaitVerdict(foe, server, false)
		streams = append(streams,
			stream{from: friend, to: server, port: 7001, allowed: true},
			stream{from: foe, to: server, port: 7002},
			stream{from: bareFriend, to: server, port: 7003, allowed: true},
			stream{from: bareFoe, to: server, port: 7004})
	}
	return f.send(streams...)
}

// awaitVerdict waits until datagrams of both families arrive, or until none does.
func (f *fleet) awaitVerdict(from, to *lab.AttachedPod, allowed bool) {
	f.t.Helper()
	f.await(fmt.Sprintf("%s reaches %s: %v", from.Name, to.Name, allowed), func() bool {
		return f.arrives(from, to, 0) == allowed && f.arrives(from, to, 1) == allowed
	})
}

func (f *fleet) arrives(from, to *lab.AttachedPod, family int) bool {
	out, in := f.udp(from, family, 0), f.udp(to, family, 7000)
	defer func() { _, _ = out.Close(), in.Close() }()
	_, _ = out.WriteToUDPAddrPort([]byte{0}, netip.AddrPortFrom(to.Addresses[family], 7000)) // a refusal counts as a loss
	require.NoError(f.t, in.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err := in.Read(make([]byte, 1))
	return err == nil
}

// awaitScope waits until all agents watch only their own Pods, or all Pods.
func (f *fleet) awaitScope(isNarrow bool) {
	f.t.Helper()
	for i, b := range f.agents {
		f.await(fmt.Sprintf("%s watches only its own Pods: %v", b.Record.NodeName, isNarrow), func() bool { return f.fronts[i].watchesOwnPods() == isNarrow })
	}
}

func (f *fleet) restart(b *box.Box, flags ...string) {
	b.Record.AgentArgs = append(b.Record.AgentArgs, flags...)
	f.crash(b)
	f.awaitReady(b)
}
