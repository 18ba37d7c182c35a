package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/operator/gc"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The steps share one API server, because it is slow to start. Each builds on the last.
func TestOwnKindsOnARealAPIServer(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm", "nft")...)
	c := startCluster(t, env)
	c.step("T15 the collector fails before the CRDs exist", func(c cluster) {
		require.ErrorContains(c, c.collector("weir-operator", nil).Sync(c.Context()), "weirclaims")
	})
	c.install()
	c.step("wrong objects and changes of meaning are refused", cluster.schemas)
	c.step("G20 an agent writes only for its own node", cluster.admission)
	c.step("T22 an agent does not use an older CRD", cluster.olderSchema)
	c.step("the contract of a store", func(c cluster) {
		storetest.Run(c.T, storetest.Backend{Sets: testmode.Size(12, 200),
			Open: func(t *testing.T, node string) store.Store { return cluster{c.Server, t, c.netns, c.admin}.store(node) },
			Wipe: func(*testing.T) { c.wipe() }})
	})
	c.step("an agent notices that its objects were deleted", cluster.deletedBehindItsBack)
	c.step("T2 an operator is killed at each write of an allocation", cluster.killedAllocator)
	c.step("T4 a pool shrinks and grows again", cluster.changedPool)
	c.step("T15 T16 only unused objects are collected", cluster.collection)
	c.step("the collector also works without the right to watch", cluster.collectionWithoutWatches)
	c.step("two operators without an election, under churn", cluster.churn)
	c.step("the leader removes taints", cluster.taints)
	if testmode.Long() {
		c.step("T3 a leader that lost its Lease gives way", cluster.takeOver)
	}
	c.step("three agents under traffic", func(c cluster) { c.agents(env) })
}

// clear deletes all objects but the pools.
func (c cluster) clear() {
	for _, path := range []string{own + "weiridentities", own + "weirclaims", own + "weirendpointslices", own + "weirnodes", nodes, pods} {
		c.must("DELETE", path+"?gracePeriodSeconds=0", "")
	}
}

func (c cluster) store(node string) *k8s.Store { return k8s.NewStore(c.client("weir", node), node) }

// wipe makes the CRD of identities anew, and deletes all claims and slices.
func (c cluster) wipe() {
	c.must("DELETE", own+"weirclaims", "")
	c.must("DELETE", own+"weirendpointslices", "")
	c.must("DELETE", crds+"weiridentities.weir.net", "")
	c.await(crds+"weiridentities.weir.net", `"NotFound"`)
	c.install()
}

func (c cluster) schemas() {
	for spec, want := range map[string]string{
		"ipv4: {cidrs: [10.0.0.1/16], maskSize: 24}":              "without host bits",
		"ipv4: {cidrs: [10.0.0.0/16], maskSize: 31}":              "at most 30",
		"ipv4: {cidrs: [10.0.0.0/16], maskSize: 8}":               "at least the length",
		"ipv6: {cidrs: [10.0.0.0/16], maskSize: 24}":              "give IPv6 prefixes",
		"ipv4: {cidrs: [10.0.0.0/16, 10.0.8.0/21], maskSize: 24}": "may not overlap",
		"": "give ipv4, ipv6 or both",
	} {
		_, answer := c.create("WeirPool", "wrong", "spec: {"+spec+"}")
		require.Contains(c, answer, want)
	}
	c.mustCreate("WeirIdentity", "x", "spec: {number: 300, labels: [a]}")
	c.mustCreate("WeirClaim", "x", "spec: {holder: a}")
	c.mustCreate("WeirNode", "x", "spec: {}")
	c.must("PATCH", own+"weirnodes/x/status", "status: {podCIDRs: [10.0.0.0/24]}")
	for path, change := range map[string]string{"weiridentities/x": "spec: {number: 301}", "weirclaims/x": "spec: {holder: b}", "weirnodes/x/status": "status: {podCIDRs: null}"} {
		_, answer := c.Do("PATCH", own+path, change)
		require.Contains(c, answer, "never changes")
		c.must("DELETE", own+strings.TrimSuffix(path, "/status"), "")
	}
}

func errOf[T any](_ T, err error) error { return err }

func (c cluster) admission() {
	agent, ctx := c.client("weir", "n1").Own(), c.Context()
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Name: name} }
	c.retry("the admission policy", func(context.Context) error {
		_, err := agent.Nodes.Create(ctx, v1alpha1.WeirNode{ObjectMeta: named("n2")})
		if c.Do("DELETE", own+"weirnodes/n2", ""); !strings.Contains(fmt.Sprint(err), "only the WeirNode of its own node") {
			return fmt.Errorf("the answer is %v", err)
		}
		return nil
	})
	for name, node := range map[string]string{"n1-0": "n2", "n2-0": "n1", "n1-1-0": "n1"} {
		require.ErrorContains(c, errOf(agent.Slices.Create(ctx, v1alpha1.WeirEndpointSlice{ObjectMeta: named(name), Spec: v1alpha1.SliceSpec{Node: node}})), "of its own node")
	}
	require.ErrorContains(c, errOf(agent.Claims.Create(ctx, v1alpha1.WeirClaim{ObjectMeta: named("podcidr-10.0.0.0-8")})), "only identity numbers")
	n, err := agent.Nodes.Create(ctx, v1alpha1.WeirNode{ObjectMeta: named("n1"), Status: v1alpha1.NodeStatus{PodCIDRs: []string{"10.0.0.0/8"}}})
	require.NoError(c, err)
	require.Empty(c, n.Status.PodCIDRs)
	for _, err := range []error{
		errOf(agent.Nodes.Patch(ctx, n, "status", map[string]any{"problem": "x"})), errOf(agent.Pools.Create(ctx, v1alpha1.WeirPool{ObjectMeta: named("p")})),
		errOf(agent.Identities.Update(ctx, v1alpha1.WeirIdentity{ObjectMeta: named("i")})), agent.Claims.Delete(ctx, v1alpha1.WeirClaim{ObjectMeta: named("c")}),
	} {
		require.ErrorContains(c, err, "(403)")
	}
	require.NoError(c, c.admin.Nodes.Delete(ctx, n))
}

func (c cluster) olderSchema() {
	c.must("PATCH", crds+"weirendpointslices.weir.net", `metadata: {labels: {weir.net/schema: "0"}}`)
	s, mirror := c.store("n1"), &storetest.Mirror{}
	var running sync.WaitGroup
	c.Cleanup(running.Wait)
	running.Go(func() { s.Run(c.Context(), mirror) })
	want := fmt.Sprintf("weirendpointslices.weir.net has schema 0, and this agent needs schema %d", v1alpha1.OldestSchema)
	c.retry("the status", func(context.Context) error {
		if problem := s.Status().Problem; !strings.Contains(fmt.Sprint(problem), want) {
			return fmt.Errorf("the problem is %v", problem)
		}
		return nil
	})
	require.ErrorContains(c, errOf(s.Claim(c.Context(), storetest.Set("a"), 0)), want)
	require.ErrorContains(c, s.Publish(c.Context(), []store.Endpoint{storetest.Endpoint("n1", 1, "a", 300)}), want)
	c.operator("--leader-elect=false")
	mirror.Await(c.T, "the upgraded CRD", func(v storetest.View) bool { return v.Lists > 0 })
}

func (c cluster) deletedBehindItsBack() {
	n, set := storetest.Start(c.T, c.store("n1")), storetest.Set("kept")
	e := storetest.Endpoint("n1", 1, "kept", n.Number(c.T, set, 4000))
	n.Tell(c.T, e)
	for _, path := range []string{"weiridentities/i-" + e.Set, "weirendpointslices/n1-0"} {
		both := func(v storetest.View) bool { return v.Identities[4000] != nil && v.Endpoints[e.Key()].Pod != "" }
		n.Await(c.T, "both objects", both)
		c.must("DELETE", own+path, "")
		n.Await(c.T, "the loss of "+path, func(v storetest.View) bool { return !both(v) })
		require.EqualValues(c, 4000, n.Number(c.T, set, 4000))
		n.Tell(c.T, e)
		c.must("GET", own+path, "")
	}
	n.Await(c.T, "the call of Lost for the slice", func(v storetest.View) bool { return v.Lost > 0 })
	c.mustCreate("WeirIdentity", "i-"+store.SetName(storetest.Set("forged")), `spec: {number: 4000, labels: ["k8s:app=forged", "k8s:example.com/team=a"]}`)
	c.retry("the second meaning of a number is left out", func(context.Context) error {
		if n.Status().Damaged != 1 {
			return errors.New("it is not counted")
		}
		return nil
	})
	n.Await(c.T, "the first meaning", func(v storetest.View) bool { return v.Identities[4000].Equal(set) })
	c.clear()
}

// join creates a Node, and asks for its prefixes as an agent does.
func (c cluster) join(name string) string {
	c.must("POST", nodes, "metadata: {name: %s}", name)
	ctx, cancel := context.WithTimeout(c.Context(), storetest.Patience)
	defer cancel()
	var why error
	prefixes, err := c.client("weir", name).PodPrefixes(ctx, name, "default", c.TempDir(), slog.New(slog.DiscardHandler), func(err error) { why = err })
	require.NoError(c, err, "%v", why)
	return fmt.Sprint(prefixes)
}

func (c cluster) killedAllocator() {
	page, err := os.ReadFile("../docs/operator.md")
	require.NoError(c, err)
	c.must("POST", own+"weirpools", "%s", regexp.MustCompile("(?s)apiVersion: weir.net[^`]*").Find(page))
	kills := c.doomedOperator()
	require.Equal(c, "[10.1.0.0/24 fd00:1::/64]", c.join("n1"))
	require.Equal(c, "[10.1.1.0/24 fd00:1:0:1::/64]", c.join("n2"))
	require.Len(c, list(c, c.admin.Claims), 4)
	c.awaitKills(kills, "PATCH weirnodes")
	require.Equal(c, 4, kills.counts()["POST weirclaims"])
}

func (c cluster) changedPool() {
	c.operator("--leader-elect=false")
	c.must("PATCH", own+"weirpools/default", "spec: {ipv4: {cidrs: [10.96.0.0/20]}}")
	c.mustCreate("WeirNode", "n3", "spec: {pool: default}")
	c.await(own+"weirnodes/n3", "has 10.96.0.0/20, which overlaps 10.96.0.0/16, the ServiceCIDR kubernetes")
	c.must("PATCH", own+"weirpools/default", "spec: {ipv4: {cidrs: [10.1.0.0/23], maskSize: 25}}")
	c.await(own+"weirnodes/n3", "has no free /25")
	c.must("PATCH", own+"weirpools/default", "spec: {ipv4: {cidrs: [10.1.0.0/16]}}")
	require.Equal(c, "[10.1.2.0/25 fd00:1:0:2::/64]", c.join("n3"))
}

// collector returns a collector whose clock moves by a period at each pass. before sees its requests.
func (c cluster) collector(user string, before func(*http.Request) error) *collector {
	config := c.config(user, "")
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return hook{next, before} })
	client, err := k8s.ClientFor(config)
	require.NoError(c, err)
	g := &collector{now: time.Now()}
	var group sync.WaitGroup
	c.Cleanup(group.Wait)
	g.Collector = gc.New(c.Context(), &group, gc.Config{Client: client, Caches: client.Caches(c.Context(), &group), After: time.Minute,
		Now: func() time.Time { return g.now }, Deleted: func(kind, name string) { g.deleted = append(g.deleted, kind+" "+name) }})
	return g
}

type collector struct {
	*gc.Collector
	now     time.Time
	deleted []string
}

// passes makes a pass after each of the pauses, in periods, and returns what they deleted.
func (g *collector) passes(c cluster, pauses ...time.Duration) []string {
	g.deleted = nil
	for _, pause := range pauses {
		g.now = g.now.Add(pause * g.After)
		for _, cache := range []interface{ CatchUp(context.Context) error }{ // the time for the watches is simulated too
			g.Caches.Claims, g.Caches.Identities, g.Caches.Agents, g.Caches.Slices, g.Caches.Nodes, g.Caches.Pods(),
		} {
			require.NoError(c, cache.CatchUp(c.Context()))
		}
		require.NoError(c, g.Sync(c.Context()))
	}
	slices.Sort(g.deleted)
	return g.deleted
}

type hook struct {
	next   http.RoundTripper
	before func(*http.Request) error
}

func (h hook) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.before != nil {
		if err := h.before(r); err != nil {
			return nil, err
		}
	}
	return h.next.RoundTrip(r)
}

func (c cluster) collection() {
	var before atomic.Value
	pass := func(*http.Request) error { return nil }
	before.Store(pass)
	g := c.collector("weir-operator", func(r *http.Request) error { return before.Load().(func(*http.Request) error)(r) })
	n1, n3 := storetest.Start(c.T, c.store("n1")), storetest.Start(c.T, c.store("n3"))
	kept, stale := storetest.Endpoint("n1", 1, "kept", n1.Number(c.T, storetest.Set("kept"), 500)), storetest.Endpoint("n1", 2, "kept", 500)
	unused := "WeirIdentity i-" + store.SetName(storetest.Set("unused"))
	n1.Number(c.T, storetest.Set("unused"), 501)
	require.Empty(c, g.passes(c, 0, 99, 99), "T15: no slices, so no identity goes")
	n1.Tell(c.T, kept, stale)
	require.Empty(c, g.passes(c, 0, 2), "T15: no Pods, so no entry goes")
	kept.UID = c.pod("n1", "kept", "kept")
	n1.Tell(c.T, kept, stale)
	before.Store(func(r *http.Request) error {
		if strings.HasSuffix(r.URL.Path, "slices") {
			return errors.New("no list")
		}
		return nil
	})
	g.now = g.now.Add(time.Hour)
	require.ErrorContains(c, g.Sync(c.Context()), "no list")
	before.Store(pass)
	require.Empty(c, g.passes(c, 99), "T15: the periods begin again after a failure")
	require.Equal(c, []string{"endpoint " + stale.Pod}, g.passes(c, 2))
	require.Equal(c, []string{unused}, g.passes(c, 1))
	require.Empty(c, g.passes(c, 0, 6), "the number rests")
	c.await(own+"weirclaims/identity-501", `"expiring":true`)
	require.NotEqualValues(c, 501, n1.Number(c.T, storetest.Set("other"), 501))
	require.Contains(c, g.passes(c, 0, 6), "WeirClaim identity-501")

	g.passes(c, 0, 6, 0, 6, 0, 6) // the set "other" goes too
	for range testmode.Size(3, 100) {
		c.must("DELETE", nodes+"/n2", "")
		require.Empty(c, g.passes(c, 1))
		c.must("POST", nodes, "metadata: {name: n2}")
		require.Empty(c, g.passes(c, 1), "T16: the Node is back")
	}
	c.must("DELETE", nodes+"/n2", "")
	before.Store(func(r *http.Request) error {
		if r.Method == http.MethodDelete {
			c.must("DELETE", own+"weirnodes/n2", "")
			c.mustCreate("WeirNode", "n2", "spec: {pool: default}")
			c.must("POST", nodes, "metadata: {name: n2}")
		}
		return nil
	})
	require.Empty(c, g.passes(c, 0, 1, 1, 1, 1), "T16: a late deletion takes neither the new WeirNode nor its claims")
	c.must("GET", nodes+"/n2", "")
	before.Store(pass)

	moved := storetest.Endpoint("n3", 3, "kept", 500)
	moved.UID = kept.UID
	n3.Tell(c.T, moved)
	c.must("DELETE", nodes+"/n3", "")
	require.Equal(c, []string{"WeirEndpointSlice n3-0", "WeirNode n3"}, g.passes(c, 0, 1))
	require.Equal(c, []string{"WeirClaim podcidr-10.1.2.0-25", "WeirClaim podcidr-fd00-0001-0000-0002-0000-0000-0000-0000-64"}, g.passes(c, 0, 1, 0, 1))
}

// A role that an administrator has written may let the operator only list these kinds.
func (c cluster) collectionWithoutWatches() {
	const rbac = "/apis/rbac.authorization.k8s.io/v1/"
	c.must("POST", rbac+"clusterroles", `{metadata: {name: former}, rules: [{verbs: [list], apiGroups: [""], resources: [pods, nodes]},
  {verbs: [list, update, delete], apiGroups: [weir.net], resources: ["*"]}]}`)
	c.must("POST", rbac+"clusterrolebindings", "{metadata: {name: former}, roleRef: {kind: ClusterRole, name: former}, subjects: [{kind: User, name: '%sformer'}]}", account)
	c.mustCreate("WeirNode", "gone", "spec: {}")
	c.mustCreate("WeirNode", "back", "spec: {}")

	g := c.collector("former", nil)
	c.retry("the report of the missing right", func(ctx context.Context) error {
		if err := g.Sync(ctx); g.Caches.Nodes.Unwatched() == nil || !strings.Contains(fmt.Sprint(err), "watch /api/v1/pods") {
			return fmt.Errorf("the error is %v", err)
		}
		return nil
	})
	c.must("POST", nodes, "metadata: {name: back}")
	g.now = g.now.Add(g.After)
	require.ErrorContains(c, g.Sync(c.Context()), "watch /api/v1/nodes")
	require.Equal(c, []string{"WeirNode gone"}, g.deleted)

	c.must("DELETE", own+"weirnodes/back", "")
	c.must("DELETE", nodes+"/back", "")
}

// Nodes and label sets come and go. The agents are the real store and the real request for
// prefixes; they do not repair anything, so every wrong deletion stays visible. The operator that is not
// killed wins most races, so the other one ends the long form alone.
func (c cluster) churn() {
	spared := c.operator("--leader-elect=false", "--gc-after=2s")
	kills := c.doomedOperator("--gc-after=2s")
	type member struct {
		storetest.Node
		endpoint store.Endpoint
		objects  []string // paths
		uids     []string
	}
	var members []member
	uid := func(path string) string {
		_, rest, _ := strings.Cut(c.must("GET", own+path, ""), `"uid":"`)
		return rest[:36]
	}
	nothingInUseIsGone := func() {
		for _, m := range members {
			for i, path := range m.objects {
				require.Equal(c, m.uids[i], uid(path), "%s was deleted", path)
			}
			require.Contains(c, c.must("GET", own+m.objects[1], ""), m.endpoint.UID)
		}
	}
	joined, begun := 0, time.Now()
	turn := func() {
		defer func() { joined++ }()
		name := fmt.Sprint("churn", joined)
		c.must("PATCH", own+"weirpools/default", "spec: {ipv4: {maskSize: %d}}", 24+joined%3)
		c.join(name)
		m := member{Node: storetest.Start(c.T, c.store(name)), endpoint: storetest.Endpoint(name, 1, name, 0)}
		m.endpoint.UID = c.pod(name, name, "churn")
		m.endpoint.Identity = identity.NumericIdentity(600 + joined%50) // later ones meet numbers that rest
		m.Tell(c.T, m.endpoint)                                         // on a slow machine the identity would be collected before its first use
		m.endpoint.Identity = m.Number(c.T, storetest.Set(name), m.endpoint.Identity)
		m.Tell(c.T, m.endpoint)
		m.objects = []string{"weirnodes/" + name, "weirendpointslices/" + name + "-0", "weiridentities/i-" + m.endpoint.Set, "weirclaims/" + v1alpha1.NumberClaim(uint32(m.endpoint.Identity))}
		for _, path := range m.objects {
			m.uids = append(m.uids, uid(path))
		}
		if members = append(members, m); len(members) > testmode.Size(2, 20) {
			old := members[1] // the first one stays to the end
			members = append(members[:1], members[2:]...)
			old.Stop()
			c.must("DELETE", nodes+"/"+old.endpoint.Node, "")
			c.must("DELETE", pods+"/"+old.endpoint.Node+"?gracePeriodSeconds=0", "")
		}
		c.nothingIsDouble()
		nothingInUseIsGone()
	}
	for joined < 4 || time.Since(begun) < testmode.Size(0, 10*time.Minute) {
		turn()
	}
	c.await(own+"weirnodes/churn1", `"NotFound"`)
	c.Logf("%d nodes joined in %s; the kills of one operator: %v", joined, time.Since(begun).Round(time.Second), kills.counts())
	if testmode.Long() {
		c.retry("the spared operator has collected all", func(context.Context) error {
			if claims, nodes := len(list(c, c.admin.Claims)), len(list(c, c.admin.Nodes)); claims != 2*nodes+len(list(c, c.admin.Identities)) {
				return fmt.Errorf("%d claims are left", claims)
			}
			return nil
		})
		spared.Kill()
		kills.clear()
		turn()
		gone := storetest.Endpoint(members[0].endpoint.Node, 2, members[0].endpoint.Node, members[0].endpoint.Identity) // it has no Pod
		members[0].Tell(c.T, members[0].endpoint, gone)
		c.awaitKills(kills, "POST weirclaims", "PATCH weirnodes", "DELETE weirnodes", "PUT weirendpointslices", "DELETE weirendpointslices",
			"PUT weirclaims", "DELETE weirclaims", "DELETE weiridentities")
		c.Logf("its kills when it was alone: %v", kills.counts())
	}
	c.nothingIsDouble()
	nothingInUseIsGone()
}

// nothingIsDouble checks that all prefixes and numbers have one holder, who also has their claim.
func (c cluster) nothingIsDouble() {
	claims := func(name, holder string, exists func() error) {
		if claim, err := c.admin.Claims.Get(c.Context(), name); err != nil || claim.Spec.Holder != holder {
			require.True(c, k8s.NotFound(exists()), "%s lacks its claim %s: %v, %v", holder, name, claim.Spec, err)
		}
	}
	var prefixes []netip.Prefix
	for _, n := range list(c, c.admin.Nodes) {
		for _, p := range v1alpha1.Prefixes(n.Status.PodCIDRs) {
			for _, other := range prefixes {
				require.False(c, p.Overlaps(other), "%s of %s overlaps %s", p, n.Name, other)
			}
			prefixes = append(prefixes, p)
			claims(v1alpha1.PrefixClaim(p), n.Name, func() error { return errOf(c.admin.Nodes.Get(c.Context(), n.Name)) })
		}
	}
	numbers := map[uint32]bool{}
	for _, id := range list(c, c.admin.Identities) {
		require.False(c, numbers[id.Spec.Number], "number %d has two sets", id.Spec.Number)
		numbers[id.Spec.Number] = true
		claims(v1alpha1.NumberClaim(id.Spec.Number), id.Name, func() error { return errOf(c.admin.Identities.Get(c.Context(), id.Name)) })
	}
}

func (c cluster) taints() {
	const agents = "/api/v1/namespaces/kube-system/pods"
	for _, name := range []string{"late", "ready"} {
		c.must("POST", nodes, `{metadata: {name: %s}, spec: {taints: [{key: node.weir.net/agent-not-ready, effect: NoSchedule}, {key: other, effect: NoSchedule}]},
  status: {conditions: [{type: NetworkUnavailable, status: "True"}]}}`, name)
		c.must("POST", agents, "{metadata: {name: %s, labels: {app.kubernetes.io/name: weir}}, spec: {nodeName: %[1]s, containers: [{name: c, image: i}]}}", name)
	}
	c.must("PATCH", agents+"/ready/status", `status: {conditions: [{type: Ready, status: "True"}]}`)
	c.operator("--taints")
	c.operator("--taints")
	c.await(nodes+"/ready", "WeirIsReady")
	require.Contains(c, c.must("GET", nodes+"/ready", ""), `"taints":[{"key":"other"`)
	require.Contains(c, c.must("GET", nodes+"/late", ""), "agent-not-ready")
	c.must("GET", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir-operator", "")
}

// The test takes the Lease for a while. operator/cmd tests the fence itself.
func (c cluster) takeOver() {
	const lease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir-operator"
	c.operator()
	c.join("before") // after the Lease of the killed replicas has run out
	for i := range 25 {
		c.must("PATCH", lease, "spec: {holderIdentity: thief-%d}", i)
		if time.Sleep(time.Second); i == 11 {
			c.mustCreate("WeirNode", "after", "spec: {pool: default}")
		}
	}
	require.NotContains(c, c.must("GET", own+"weirnodes/after", ""), "podCIDRs")
	c.join("after")
}
