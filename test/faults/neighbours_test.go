package faults

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/sharing/kvstore"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// neighbour is a process beside the agent that only one stage needs. It adds operations, and
// compares the state files that depend on it with the model.
type neighbour interface {
	perform(op []string) error
	check() error
}

// readState decodes a state file of the node. No operation waits for these files, so it fails
// until the writer has passed the point after the rename.
func (n *node) readState(path string, into any) error {
	text, err := os.ReadFile(filepath.Join(n.Dir(), path))
	return cmp.Or(err, json.Unmarshal(text, into), errIf(n.points.within("rename "+path), "%s is being renamed", path))
}

// restartWith gives the agent more flags. The last flag stays the mode, which "restart" replaces.
func (n *node) restartWith(flags ...string) {
	n.Record.AgentArgs = slices.Insert(n.Record.AgentArgs, len(n.Record.AgentArgs)-1, flags...)
	_, err := n.run("kill")
	require.NoError(n.t, err)
}

// otherNode publishes a pod in etcd: "publish ADDRESS|none".
type otherNode struct {
	*node
	store *kvstore.Store
}

func startOtherNode(n *node) {
	var err error
	n.Record.Etcd, err = filepath.EvalSymlinks(apiserver.Program("etcd"))
	require.NoError(n.t, cmp.Or(err, n.StartEtcd()))
	url := "unix://" + filepath.Join(n.Dir(), lab.EtcdSocket)
	s, err := kvstore.New(kvstore.Config{Access: kvstore.Access{Endpoints: []string{url}}, Logger: slog.New(slog.DiscardHandler), Node: "other"})
	require.NoError(n.t, err)
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx, store.Unread{}) })
	n.closers = append(n.closers, func() { cancel(); running.Wait() })
	n.restartWith("--identity-store=etcd", "--etcd-endpoints="+url)
	n.neighbour = otherNode{n, s}
}

func (o otherNode) perform([]string) error {
	if !o.world.published.IsValid() {
		return o.store.Publish(o.t.Context(), nil)
	}
	set := labels.PodLabels(labels.Pod{Namespace: "x"})
	id, err := o.store.Claim(o.t.Context(), set, 0)
	return cmp.Or(err, o.store.Publish(o.t.Context(), []store.Endpoint{{Node: "other", Pod: "x/remote", Addresses: []netip.Addr{o.world.published}, Identity: id, Set: store.SetName(set)}}))
}

func (o otherNode) check() error {
	var saved []store.Endpoint
	err := o.readState("run/state/remote-pods.json", &saved)
	have, want := facts{}, facts{}
	for _, e := range saved {
		have.add(e.Pod, e.Addresses[0])
	}
	if o.world.published.IsValid() {
		want.add("x/remote", o.world.published)
	}
	return cmp.Or(err, same("remote-pods.json", have, want))
}

// kubernetes is an API server with the node's prefixes and the policy "kube". With
// "down forget-prefixes", the next agent has no stored prefixes.
type kubernetes struct {
	*node
	api      *apiserver.Server
	outdated *version // the last one before a change of the policy
}

type version struct {
	ResourceVersion int `json:",string"`
}

const storedPrefixes = "data/api-server/pod-prefixes.json"

func startKubernetes(n *node) {
	api := apiserver.Start(n.t, apiserver.Options{Netns: string(n.Node())})
	n.closers = append(n.closers, api.Stop)
	api.Apply(`{apiVersion: v1, kind: Namespace, metadata: {name: x}}
---
{apiVersion: v1, kind: Node, metadata: {name: box}, spec: {podCIDRs: [10.78.0.0/16, "fd00:78::/112"]}}`)
	n.restartWith("--kubeconfig="+api.Admin, "--ipam=kubernetes", "--ipv4-pool=", "--ipv6-pool=")
	n.empty["weir_ipcache"] += 2 // the addresses of forwarded clients
	n.neighbour = kubernetes{n, api, &version{}}
}

func (k kubernetes) perform(op []string) error {
	const policies = "/apis/networking.k8s.io/v1/namespaces/x/networkpolicies"
	method, path, body := http.MethodDelete, policies+"/kube", ""
	switch op[0] {
	case "forget-prefixes":
		return os.Remove(filepath.Join(k.Dir(), storedPrefixes))
	case "policy":
		method, path, body = http.MethodPost, policies, policy{op[2], op[3], op[4], op[5]}.yaml("kube")
	}
	_, answer := k.api.Do(http.MethodGet, policies, "")
	var list struct{ Metadata version }
	err := json.Unmarshal([]byte(answer), &list)
	*k.outdated = list.Metadata
	code, answer := k.api.Do(method, path, body)
	return cmp.Or(err, errIf(code >= 300, "%s: %s", method, answer))
}

func (k kubernetes) check() error {
	var record struct{ Kinds map[string]version }
	var prefixes []netip.Prefix
	return cmp.Or(k.readState("data/api-server/store.json", &record), k.readState(storedPrefixes, &prefixes),
		errIf(record.Kinds["NetworkPolicy"].ResourceVersion <= k.outdated.ResourceVersion, "store.json is from before the last change"),
		errIf(len(prefixes) != 2, "the stored prefixes are %v", prefixes))
}

// resolver is a DNS server in pod 0, which pod 1 asks through the proxy: "resolve". With
// "stop-proxy", the proxy saves its names and ends.
type resolver struct {
	*node
	stopped *int // the last proxy that was told to end
}

func startResolver(n *node) {
	_, err := n.run("policy api-1 a ingress b 53", "policy dns b egress a 53")
	require.NoError(n.t, err)
	require.NoError(n.t, n.points.listen(lab.Netns(n.Dir()+"/run/proxy.netns")))
	var ttl atomic.Uint32 // each answer changes the proxy's names
	server := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		answer := new(dns.Msg).SetReply(query)
		header := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 3600 + ttl.Add(1)}
		answer.Answer = []dns.RR{&dns.A{Hdr: header, A: address(podCount, 0).AsSlice()}}
		_ = w.WriteMsg(answer) // the client asks again
	})}
	require.NoError(n.t, n.pods[0].Netns.Do(func() (err error) { server.PacketConn, err = net.ListenPacket("udp4", ":53"); return err }))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() }) // it ends with the socket
	n.closers = append(n.closers, func() { server.PacketConn.Close(); serving.Wait() })
	n.neighbour = resolver{n, new(0)}
}

func (r resolver) proxies() []int { return (&proxy.Process{RunDir: r.Dir() + "/run"}).PIDs() }

func (r resolver) perform(op []string) error {
	if op[0] == "stop-proxy" {
		*r.stopped = r.proxies()[0]
		return unix.Kill(*r.stopped, unix.SIGTERM)
	}
	return r.await(func() error {
		return r.pods[1].Netns.Do(func() error {
			answer, err := dns.Exchange(new(dns.Msg).SetQuestion("example.test.", dns.TypeA), netip.AddrPortFrom(address(0, 0), 53).String())
			return cmp.Or(err, errIf(err == nil && len(answer.Answer) == 0, "the answer is empty"))
		})
	})
}

func (r resolver) check() error {
	if r.world.policy("dns") == (policy{}) {
		return nil
	}
	if pids := r.proxies(); len(pids) != 1 || pids[0] == *r.stopped {
		return fmt.Errorf("the proxies are %v", pids)
	}
	var saved struct{ Content wire.Policy }
	err := cmp.Or(r.readState("run/state/proxy/policy.json", &saved), errIf(len(saved.Content.NameSets) == 0, "the proxy's policy has no names"))
	if err != nil || *r.stopped == 0 {
		return err
	}
	var answers struct {
		Content struct {
			Clients []struct{ Records map[string]any }
		}
	}
	err = r.readState("run/state/proxy/answers.json", &answers)
	learned := map[string]bool{}
	for _, client := range answers.Content.Clients {
		for address := range client.Records {
			learned[address] = true
		}
	}
	return cmp.Or(err, errIf(len(learned) != 1, "the proxy has saved the addresses %v", learned), r.perform([]string{"resolve"}))
}
