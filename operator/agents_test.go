package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

var tcp80 = lab.Port{Proto: types.ProtoTCP, Port: 80}

// Three real agents get their prefixes from a pool, and go from local numbers to shared ones. The
// test plays the kubelets. In the long form the API server also goes away for a minute, and comes
// back without identities, slices, claims and WeirNodes.
func (c cluster) agents(env *testutils.Env) {
	c.clear()
	specs := lab.NodeSpecs(3)
	all := box.StartCluster(c, box.Options{BPFRoot: env.BPFRoot, Files: map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}}, specs)
	c.operator("--leader-elect=false")
	for i, b := range all.Boxes {
		n := specs[i]
		c.must("POST", nodes, "{metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}", n.Name, n.Uplink[0], n.Uplink[1])
		c.restart(b, "--source-dir=", "--ipv4-pool=", "--ipv6-pool=", "--ipam=cluster-pool", "--kubeconfig="+c.proxy(string(b.Node()), "weir", n.Name, nil))
	}
	n1, n2, n3 := all.Boxes[0], all.Boxes[1], all.Boxes[2]
	friend, foe, server := c.start(n1, "friend", "friend"), c.start(n2, "foe", "foe"), c.start(n3, "server", "server")
	for _, p := range []*lab.AttachedPod{friend, foe, server} {
		c.must("PATCH", pods+"/"+p.Name+"/status", "status: {phase: Running, podIP: %q, podIPs: [{ip: %[1]q}, {ip: %q}]}", p.Addresses[0], p.Addresses[1])
	}
	n3.Serve(server.Netns, tcp80)
	c.awaitOpen(n2, foe, server)

	require.NoError(c, n2.KillAgent())
	c.must("POST", policies, "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: friends}, spec: "+
		"{endpointSelector: {matchLabels: {role: server}}, ingress: [{fromEndpoints: [{matchLabels: {role: friend}}]}]}}")
	c.await(policies+"/friends", `"message":"2/3, not on n2"`)
	require.NoError(c, n2.StartAgent())
	c.await(policies+"/friends", `"message":"3/3"`)
	table, err := c.Kubectl("", "get", "cnp")
	require.NoError(c, err)
	require.Regexp(c, `VALID +ENFORCED.*\nfriends +True +3/3`, table)
	c.awaitOpen(n1, friend, server)
	stop := c.streams(friend, foe, server)

	var snapshot string
	if testmode.Long() { // the agents write their WeirNodes again, but later
		c.must("DELETE", own+"weirnodes", "")
		c.must("DELETE", own+"weirclaims", "")
		c.Stop()
		snapshot = c.Snapshot()
		c.Resume()
		c.awaitPrefixes()
	}
	for _, b := range []*box.Box{n2, n3, n1} {
		c.restart(b, "--identity-store=crd")
	}
	numbers := c.awaitNumbers(all)
	if testmode.Long() {
		c.Stop()
		time.Sleep(time.Minute)
		c.Restore(snapshot)
		c.Resume()
		require.Equal(c, numbers, c.awaitNumbers(all), "T7: the numbers come back")
		c.awaitPrefixes()
		time.Sleep(time.Minute) // longer than lost entries stay in force
	}
	c.awaitOpen(n2, c.start(n2, "unreported", "friend"), server) // only its slice has its addresses
	if testmode.Long() {
		for _, b := range []*box.Box{n3, n1, n2} {
			c.restart(b, "--identity-store=local")
		}
	}
	stop()
}

// awaitPrefixes waits until each node was granted the prefixes that it uses.
func (c cluster) awaitPrefixes() {
	for _, name := range []string{"n1", "n2", "n3"} {
		c.retry("the prefixes of "+name, func(ctx context.Context) error {
			n, err := c.admin.Nodes.Get(ctx, name)
			if len(n.Spec.PodCIDRs) != 2 || !slices.Equal(n.Spec.PodCIDRs, n.Status.PodCIDRs) {
				return fmt.Errorf("it uses %v and has %v; %v", n.Spec.PodCIDRs, n.Status.PodCIDRs, err)
			}
			return nil
		})
	}
}

// restart kills an agent, and waits until the next one is ready.
func (c cluster) restart(b *box.Box, flags ...string) {
	b.Record.AgentArgs = append(b.Record.AgentArgs, flags...)
	require.NoError(c, b.KillAgent())
	require.NoError(c, b.StartAgent())
	c.awaitReady(b)
}

func (c cluster) awaitReady(b *box.Box) {
	c.retry(b.Record.NodeName+" is ready", func(ctx context.Context) error {
		s, err := b.Agent.Status(ctx)
		if err == nil && !s.Ready {
			return fmt.Errorf("its status is %+v", s.Components)
		}
		return err
	})
}

// start does the work of a kubelet for a new pod, but reports no status.
func (c cluster) start(b *box.Box, name, role string) *lab.AttachedPod {
	p, err := b.PreparePod(lab.Pod{Namespace: "default", Name: name, UID: c.pod(b.Record.NodeName, name, role)})
	require.NoError(c, err)
	c.retry("ADD of "+name, func(ctx context.Context) error { return b.Attach(ctx, p) })
	require.True(c, netip.MustParsePrefix("10.1.0.0/16").Contains(p.Addresses[0]), "%v is not of the pool", p.Addresses)
	return p
}

func (c cluster) awaitOpen(b *box.Box, from, to *lab.AttachedPod) {
	for i, a := range to.Addresses {
		c.retry(from.Name+" reaches "+a.String(), func(context.Context) error { return b.Try(from.Netns, from.Addresses[i], a, tcp80) })
	}
}

// awaitNumbers waits until the three roles have a WeirIdentity, and all agents use exactly these numbers.
func (c cluster) awaitNumbers(all *box.Cluster) (want map[uint32]string) {
	note := func(into map[uint32]string, number uint32, labels []string) {
		if i := slices.IndexFunc(labels, func(l string) bool { return strings.HasPrefix(l, "k8s:role=") }); i >= 0 {
			into[number] = labels[i]
		}
	}
	c.retry("equal numbers", func(ctx context.Context) error {
		stored, err := c.admin.Identities.List(ctx)
		want = map[uint32]string{}
		for _, id := range stored {
			note(want, id.Spec.Number, id.Spec.Labels)
		}
		for _, b := range all.Boxes {
			ids, failure := b.Agent.Identities(ctx, nil)
			have := map[uint32]string{}
			for _, id := range ids {
				note(have, id.ID, id.Labels)
			}
			if len(want) != 3 || !maps.Equal(have, want) {
				return errors.Join(err, failure, fmt.Errorf("%s has %v, the API server has %v", b.Record.NodeName, have, want))
			}
		}
		return nil
	})
	c.Log("on all nodes:", want)
	return want
}

// streams sends datagrams from friend and foe in both families until stop is called. Each of the
// friend's must arrive, and none of the foe's.
func (c cluster) streams(friend, foe, server *lab.AttachedPod) (stop func()) {
	listen := func(p *lab.AttachedPod, family int) (conn *net.UDPConn) {
		require.NoError(c, p.Netns.Do(func() (err error) {
			conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.Addresses[family], 0)))
			return err
		}))
		c.Cleanup(func() { conn.Close() })
		return conn
	}
	ctx, cancel := context.WithCancel(c.Context())
	var senders sync.WaitGroup
	var sent atomic.Int64
	begun, gap := time.Now(), testmode.Size(20*time.Millisecond, time.Millisecond)
	for family := range 2 {
		allowed, denied, in, other, buf := listen(friend, family), listen(foe, family), listen(server, family), listen(server, family), make([]byte, 1)
		senders.Go(func() {
			for due := time.Now(); ctx.Err() == nil; due = due.Add(gap) {
				if time.Until(due) > 0 {
					time.Sleep(5 * gap) // small bursts need much less CPU
				}
				_, errDenied := denied.WriteTo(buf, other.LocalAddr())
				_, errAllowed := allowed.WriteTo(buf, in.LocalAddr())
				in.SetReadDeadline(time.Now().Add(storetest.Patience))
				_, err := in.Read(buf)
				if sent.Add(1); !assert.NoError(c, errors.Join(errDenied, errAllowed, err), "a datagram was lost at %s", due) {
					return
				}
			}
			other.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
			_, err := other.Read(buf)
			assert.ErrorIs(c, err, os.ErrDeadlineExceeded, "a denied datagram arrived")
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		senders.Wait()
		c.Logf("%d allowed and as many denied datagrams in %s", sent.Load(), time.Since(begun).Round(time.Second))
	})
	c.Cleanup(stop)
	return stop
}
