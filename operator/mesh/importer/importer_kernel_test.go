package importer_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/operator/gc"
	"github.com/weirnet/weir/operator/mesh/importer"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// westsPods are the copies in east at the start and end of each step.
var westsPods = map[string]string{
	"n1@west 10.2.1.5": "app=web,cluster=west",
	"n2@west 10.2.2.5": "app=api,cluster=west",
}

type pair struct{ east, west *cluster }

// WEIR_SOAK=1 adds the steps that restart a server, need a third one, or wait for half a minute.
func TestImporterOnRealAPIServers(t *testing.T) {
	testutils.Kernel(t, apiserver.Needs()...)
	n := newNetwork(t)
	p := pair{n.add("east"), n.add("west")}
	for _, c := range n.clusters {
		c.node(1)
		c.publish("n1-0", c.pod("web", fmt.Sprintf("10.%d.1.5", c.k)))
	}
	p.west.node(2)
	p.west.publish("n2-0", p.west.pod("api", "10.2.2.5"))
	var north *cluster
	if testmode.Long() {
		north = n.add("north")
	}

	n.step("without a join the operator only asks for the kind", p.withoutJoin)
	n.step("the CRD refuses a wrong WeirPeer", p.wrongPeers)
	n.step("a join needs no restart, and the status names the missing side", p.join)
	n.step("changes of the peer arrive, and damaged copies are mended", p.changes)
	n.step("the token reads six kinds and writes nothing", p.rights)
	n.step("bad objects are refused by name, and the rest goes on", p.badObjects)
	n.step("pods beyond the limit of label sets stay unknown", p.labelSets)
	n.step("the copies outlast a partition and a restart", p.partition)
	n.step("a refused token keeps the copies, and a new Secret is used", p.tokens)
	n.step("any of several servers will do", p.severalServers)
	n.step("what a list lacks stays for the grace", p.grace)
	n.step("the collector keeps the copies and their identities", p.collector)
	n.step("missing rights of the operator are reported", p.missingRights)
	n.step("a peer with the name of this cluster is refused", p.namesake)
	n.step("a WeirPeer that is made anew owns its copies, and then all is quiet", p.madeAnew)
	if testmode.Long() {
		n.step("a server that hangs is noticed, and left", p.hangingServer)
		n.step("the copies come back after the own etcd is restored", p.localRestore)
		n.step("a second first join needs no restart either", p.secondJoin)
		n.step("pods outlast a restored etcd", p.restore)
		n.step("pods expire", p.expiry)
		n.step("a mesh is not transitive", func(t *testing.T) { p.third(t, north) })
	}
	n.step("a newer peer does no harm", p.newerPeer)
	n.step("nothing remains of a peer that left", p.leave)

	log, err := os.ReadFile(p.east.log)
	require.NoError(t, err)
	assert.Contains(t, string(log), "refuses the token")
	assert.NotContains(t, string(log), p.west.token[:len(p.west.token)/2])
}

func (p pair) withoutJoin(t *testing.T) {
	p.east.requests.Clear()
	p.east.startImporter(usual)

	// It asks once whether a former mesh may have left imports.
	p.east.await(func(t *assert.CollectT) {
		assert.ElementsMatch(t, []string{"GET /apis/weir.net/v1alpha1", "GET /apis/multicluster.x-k8s.io/v1beta1"}, p.east.sent())
	})
	for range 3 {
		p.east.requests.Clear()
		p.east.await(func(t *assert.CollectT) { assert.NotEmpty(t, p.east.sent()) })
		assert.Equal(t, []string{"GET /apis/weir.net/v1alpha1"}, p.east.sent())
	}
}

func (p pair) wrongPeers(t *testing.T) {
	p.east.enable()
	const good = `{apiVersion: weir.net/v1alpha1, kind: WeirPeer, metadata: {name: west},
 spec: {servers: ["https://192.0.2.1:6443"], secret: s, podCIDRs: [10.2.0.0/16], nodeCIDRs: [192.0.2.0/24], expireAfter: 15m}}`
	p.east.must("POST", meshapi.PeersPath+"?dryRun=All", good)

	for _, c := range []struct{ from, to, want string }{
		{"name: west", "name: default", "give the peer another name"},
		{"name: west", "name: we.st", "lower-case letters"},
		{"https:", "http:", "give a URL"},
		{"https://", "https://me:secret@", "give a URL"},
		{"secret: s", "secret: ../s", "spec.secret"},
		{"10.2.0.0/16", "10.2.0.1/16", "without host bits"},
		{"192.0.2.0/24", "0.0.0.0/0", "without host bits"},
		{"15m", "1s", "at least 30s"},
		{"15m", "1d", "spec.expireAfter"},
	} {
		code, answer := p.east.api.Do("POST", meshapi.PeersPath+"?dryRun=All", strings.Replace(good, c.from, c.to, 1))
		assert.Equal(t, http.StatusUnprocessableEntity, code, c.to)
		assert.Contains(t, answer, c.want)
	}
}

func (p pair) join(t *testing.T) {
	p.west.setAway(true)
	p.east.addPeer(p.west)
	p.east.awaitState(p.west, meshapi.Connecting, "no route")
	p.east.awaitStatus(own+"weirendpointslices/west.mesh", http.StatusOK) // it wakes the agents

	p.west.setAway(false)
	p.east.awaitPods(westsPods)
	p.east.awaitPeer(p.west, func(t *assert.CollectT, s meshapi.PeerStatus) {
		assert.NotNil(t, s.LastContact)
		s.LastContact = nil
		assert.Equal(t, meshapi.PeerStatus{
			ObservedGeneration: 1, State: meshapi.Connected, Nodes: 2, Pods: 2, LabelSets: 2,
			Probe: meshapi.Probe{State: meshapi.Answering, Message: "3 of 3 nodes"},
		}, s)
	})

	p.west.enable()
	p.west.addPeer(p.east)
	p.west.startImporter(usual)
	p.west.awaitPods(map[string]string{"n1@east 10.1.1.5": "app=web,cluster=east"})
	p.east.awaitPeer(p.west, func(t *assert.CollectT, s meshapi.PeerStatus) { assert.Equal(t, "east", s.KnownAs) })
	p.west.awaitPeer(p.east, func(t *assert.CollectT, s meshapi.PeerStatus) { assert.Equal(t, "west", s.KnownAs) })
	assert.Equal(t, westsPods, p.east.copiedPods(t), "no copy comes back")
}

func (p pair) awaitNode(name string, want meshapi.NodeSpec) {
	p.east.Helper()
	p.east.await(func(t *assert.CollectT) {
		o, err := k8s.At[meshapi.WeirPeerNode](p.east.admin, meshapi.NodesPath).Get(context.Background(), meshapi.CopyName("west", name))
		assert.NoError(t, err)
		assert.Equal(t, want, o.Spec)
	})
}

func (p pair) changes(t *testing.T) {
	west := p.west
	west.publish("n1-0", west.pod("web", "10.2.1.5", "k8s:tier=front"), west.pod("db", "10.2.1.6"))
	p.east.awaitPods(with(with(westsPods, "n1@west 10.2.1.5", "app=web,cluster=west,tier=front"), "n1@west 10.2.1.6", "app=db,cluster=west"))
	west.publish("n1-0", west.pod("web", "10.2.1.5"))
	p.east.awaitPods(westsPods)

	west.must("POST", own+"weirnodes", "{apiVersion: weir.net/v1alpha1, kind: WeirNode, metadata: {name: n1, annotations: {weir.dev/encryption: KEYS}}, spec: {}}")
	west.must("PATCH", "/api/v1/nodes/n1/status", `status: {conditions: [{type: Ready, status: Unknown}], addresses: [
 {type: ExternalIP, address: 203.0.113.1}, {type: ExternalIP, address: 198.19.2.101}, {type: InternalIP, address: 198.19.2.1}, {type: Hostname, address: n1}]}`)
	p.awaitNode("n1", meshapi.NodeSpec{
		Peer: "west", Node: "n1", Addresses: []string{"198.19.2.1", "198.19.2.101"}, External: []string{"198.19.2.101"},
		PodCIDRs: []string{"10.2.1.0/24"}, Encryption: "KEYS", Silent: true,
	})

	all := p.east.copies(t, west)
	for _, resource := range []string{"weirendpointslices", "weiridentities", meshapi.NodeResource} {
		p.east.must("DELETE", own+resource+"?labelSelector="+meshapi.PeerLabel, "")
	}
	p.east.awaitPods(westsPods)
	p.east.await(func(t *assert.CollectT) { assert.Len(t, p.east.copies(t, west), len(all)-2, "all but two unused sets") })

	west.must("POST", "/api/v1/namespaces/default/services", "{metadata: {name: api}, spec: {ports: [{port: 80}]}}")
	const slice = "{metadata: {name: %s, labels: {%s}}, addressType: IPv4, endpoints: [{addresses: [10.2.2.5]}]}"
	west.must("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", slice, "copy", meshapi.PeerLabel+": north")
	west.must("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", slice, "api", "")
	p.east.await(func(t *assert.CollectT) {
		v := (*p.east.views.Load())[0]
		assert.Contains(t, string(asJSON(v.Services)), `"name":"api"`)
		require.Len(t, v.EndpointSlices, 1)
		assert.Equal(t, "api", v.EndpointSlices[0].Name)
		assert.NoError(t, v.CheckAddress(netip.MustParseAddr("10.2.2.5")))
		assert.Error(t, v.CheckAddress(netip.MustParseAddr("10.1.1.5")))
	})
}

// rights asks the server for all rules that apply to the token, and then tries some requests.
func (p pair) rights(t *testing.T) {
	reader := p.west.client(p.west.api.Admin, func(c *rest.Config) {
		c.CertData, c.KeyData = nil, nil
		c.BearerToken = p.west.token
	})
	reviews := k8s.At[authorizationv1.SelfSubjectRulesReview](reader, "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews")
	review, err := reviews.Create(t.Context(), authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: "kube-system"}})
	require.NoError(t, err)

	var allowed []string
	for _, rule := range review.Status.ResourceRules {
		for _, resource := range rule.Resources {
			if !strings.HasPrefix(resource, "selfsubject") && resource != "clustertrustbundles" { // every account has these
				allowed = append(allowed, resource+" "+strings.Join(rule.Verbs, ","))
			}
		}
	}
	assert.ElementsMatch(t, []string{
		"nodes list,watch", "services list,watch", "endpointslices list,watch",
		"weirnodes list,watch", "weiridentities list,watch", "weirendpointslices list,watch",
	}, allowed)

	for _, path := range []string{secrets, "/api/v1/pods", "/api/v1/configmaps", meshapi.PeersPath, meshapi.NodesPath, own + "weirclaims"} {
		_, err := k8s.Metadata(reader, path).List(t.Context())
		assert.ErrorContains(t, err, "(403)", path)
	}
	for _, path := range []string{
		"/api/v1/nodes", "/api/v1/namespaces/default/services", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
		own + "weirnodes", own + "weiridentities", own + "weirendpointslices",
	} {
		resource := k8s.At[metav1.PartialObjectMetadata](reader, path)
		o := metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		_, errCreate := resource.Create(t.Context(), o)
		_, errUpdate := resource.Update(t.Context(), o)
		_, errPatch := resource.Patch(t.Context(), o, "spec", nil)
		for _, err := range []error{errCreate, errUpdate, errPatch, resource.Delete(t.Context(), o)} {
			assert.ErrorContains(t, err, "(403)", path)
		}
	}
}

func (p pair) badObjects(*testing.T) {
	west := p.west
	west.nodeAt("far", "198.19.9.1", "10.9.1.0/24")
	west.nodeAt("wide", "198.19.2.7", "10.8.0.0/24")
	west.nodeAt("twin", "198.19.1.1", "10.2.8.0/24")
	west.nodeAt("thief", "198.19.2.8", "10.1.1.0/25")
	west.publish("far-0", west.pod("far", "10.9.1.5"))
	west.publish("thief-0", west.pod("thief", "10.1.1.5"))
	west.publish("n1-1",
		west.pod("good", "10.2.1.10", "container:"+labels.KeyCluster+"=east"),
		west.pod("local", "10.1.1.5"),
		west.pod("neighbour", "10.2.2.9"),
		west.pod("garbled", "10.2.1.\x1b[2J"),
		west.pod("host", "10.2.1.11", "reserved:host"),
		west.pod("name", "10.2.1.12", "fqdn:example.com"),
		west.pod("large", "10.2.1.13", "k8s:text="+strings.Repeat("x", 20_000)),
	)
	refused := map[string]string{
		"Node far":           "198.19.9.1 is outside nodeCIDRs",
		"Node wide":          "10.8.0.0/24 is outside podCIDRs",
		"Node twin":          "198.19.1.1 is outside nodeCIDRs",
		"Node thief":         "10.1.1.0/25 is outside podCIDRs",
		"Pod shop/local":     "outside the prefixes of its node",
		"Pod shop/neighbour": "outside the prefixes of its node",
		"Pod shop/garbled":   `"10.2.1.\x1b[2J" is not an IP address`,
		"Pod shop/host":      "no pod may have the label reserved:host",
		"Pod shop/name":      "no pod may have the label fqdn:example.com",
		"Pod shop/large":     "more than 16384 bytes",
	}
	p.east.awaitRefused(west, refused)
	pods := with(westsPods, "n1@west 10.2.1.10", "app=good,cluster=west")
	p.east.awaitPods(pods)

	// Wider ranges admit the far node, but never an address of this cluster.
	p.east.setSpec(west, "{podCIDRs: [10.0.0.0/8], nodeCIDRs: [198.19.0.0/16]}")
	delete(refused, "Node far")
	delete(refused, "Node wide")
	refused["Node twin"] = "198.19.1.1/32 overlaps the addresses of this cluster"
	refused["Node thief"] = "10.1.1.0/25 overlaps the addresses of this cluster"
	p.east.awaitRefused(west, refused)
	p.east.awaitPods(with(pods, "far@west 10.9.1.5", "app=far,cluster=west"))

	p.east.nodeAt("late", "198.19.1.9", "10.9.1.0/24")
	p.east.awaitRefused(west, with(refused, "Node far", "overlaps the addresses of this cluster"))
	p.east.awaitPods(pods)

	p.east.must("DELETE", "/api/v1/nodes/late", "")
	p.east.setSpec(west, "{podCIDRs: [10.2.0.0/16], nodeCIDRs: [198.19.2.0/24]}")
	for _, name := range []string{"far", "wide", "twin", "thief"} {
		west.must("DELETE", "/api/v1/nodes/"+name, "")
	}
	for _, name := range []string{"far-0", "thief-0", "n1-1"} {
		west.must("DELETE", own+"weirendpointslices/"+name, "")
	}
	p.east.awaitRefused(west, nil)
	p.east.awaitPods(westsPods)
}

func (p pair) labelSets(t *testing.T) {
	west := p.west
	identities := k8s.Metadata(p.east.admin, own+"weiridentities").Selected(meshapi.PeerLabel)
	before, err := identities.List(t.Context())
	require.NoError(t, err)
	p.east.startImporter(importer.Limits{Grace: usual.Grace, LabelSets: len(before) + 1})

	known := west.pod("web", "10.2.1.22")
	west.publish("n1-1", west.pod("last", "10.2.1.20"), west.pod("extra", "10.2.1.21"), known)
	pods := with(with(westsPods, "n1@west 10.2.1.20", "app=last,cluster=west"), "n1@west 10.2.1.22", "app=web,cluster=west")
	p.east.awaitRefused(west, map[string]string{"Pod shop/extra": fmt.Sprintf("more than %d label sets", len(before)+1)})
	p.east.awaitPods(pods)

	p.collect(t) // frees the sets of the former step
	p.east.awaitPods(with(pods, "n1@west 10.2.1.21", "app=extra,cluster=west"))

	west.must("DELETE", own+"weirendpointslices/n1-1", "")
	p.east.awaitPods(westsPods)
	p.east.startImporter(usual)
}

// collect runs the collector of east as if hours passed.
func (p pair) collect(t *testing.T) (deleted []string) {
	now := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	c := gc.New(ctx, &group, gc.Config{Client: p.east.admin, Caches: p.east.admin.Caches(ctx, &group), After: time.Minute, Now: func() time.Time { return now }})
	c.Deleted = func(kind, _ string) { deleted = append(deleted, kind) }
	for range 2 {
		require.NoError(t, c.Sync(t.Context()))
		now = now.Add(time.Hour)
	}
	return deleted
}

func (p pair) partition(t *testing.T) {
	before := p.east.copies(t, p.west)
	p.west.setAway(true)
	p.east.awaitState(p.west, meshapi.Stale, "no route")
	p.east.await(func(t *assert.CollectT) { assert.True(t, (*p.east.views.Load())[0].Stale) })

	p.east.startImporter(usual)
	p.east.setSpec(p.west, "{expireAfter: 1h}")
	p.east.awaitState(p.west, meshapi.Stale, "no route")
	p.east.await(func(t *assert.CollectT) {
		v := (*p.east.views.Load())[0]
		assert.False(t, v.Listed)
		assert.True(t, v.Stale)
		assert.Len(t, v.Nodes, 2)
	})
	assert.Equal(t, before, p.east.copies(t, p.west))

	p.west.publish("n2-0", p.west.pod("web", "10.2.2.5"))
	p.west.setAway(false)
	p.east.awaitPods(with(westsPods, "n2@west 10.2.2.5", "app=web,cluster=west"))
	p.east.awaitState(p.west, meshapi.Connected, "")
	p.west.publish("n2-0", p.west.pod("api", "10.2.2.5"))
	p.east.awaitPods(westsPods)
}

func (p pair) tokens(t *testing.T) {
	east, west := p.east, p.west
	before := east.copies(t, west)
	west.grant("reader", "system:serviceaccount:kube-system:reader", nil) // running watches go on
	east.awaitState(west, meshapi.Stale, "refuses the token")

	east.setSecret(west, west.token+"x")
	east.awaitState(west, meshapi.Stale, "Unauthorized")

	ran := t.TempDir() + "/ran"
	east.must("PATCH", secrets+"/west", `{data: {token: null}, stringData: {kubeconfig: "users: [{name: u, user: {exec: {command: touch, args: [%s]}}}]", tokenFile: %q}}`, ran, west.api.KeyFile)
	east.awaitState(west, meshapi.Stale, "the key token is missing")
	assert.NoFileExists(t, ran)

	east.must("PATCH", secrets+"/west", "stringData: {token: %q, ca.crt: %q}", west.token, west.api.CAFile)
	east.awaitState(west, meshapi.Stale, "has no certificate")

	otherCA, err := os.ReadFile(east.api.CAFile)
	require.NoError(t, err)
	east.must("PATCH", secrets+"/west", "stringData: {ca.crt: %q}", otherCA)
	east.awaitState(west, meshapi.Stale, "certificate signed by unknown authority")

	east.must("DELETE", secrets+"/west", "")
	east.awaitState(west, meshapi.Stale, "the Secret kube-system/west cannot be read")

	// One forbidden kind is a failed list, not an empty one.
	rules := meshapi.ReaderRules()
	rules[2].Resources = []string{"weirnodes", "weiridentities"}
	west.grant("reader", "system:serviceaccount:kube-system:reader", rules)
	east.setSecret(west, west.token+"\n")
	east.awaitState(west, meshapi.Stale, "cannot list resource \"weirendpointslices\"")

	west.grant("reader", "system:serviceaccount:kube-system:reader", meshapi.ReaderRules())
	east.awaitState(west, meshapi.Connected, "")
	assert.Equal(t, before, east.copies(t, west))
}

func (p pair) severalServers(*testing.T) {
	p.east.setSpec(p.west, `{servers: ["https://127.0.0.1:7100"]}`)
	p.east.awaitState(p.west, meshapi.Stale, "no route to 127.0.0.1:7100")
	p.east.setSpec(p.west, `{servers: ["https://127.0.0.1:7100", %q, "https://127.0.0.1:7101"]}`, p.west.url())
	p.east.awaitState(p.west, meshapi.Connected, "")
	p.east.setSpec(p.west, `{servers: [%q]}`, p.west.url())
}

func (p pair) grace(t *testing.T) {
	west := p.west
	west.node(3)
	west.publish("n3-0", west.pod("web", "10.2.3.5"))
	pods := with(westsPods, "n3@west 10.2.3.5", "app=web,cluster=west")
	p.east.awaitPods(pods)
	p.east.awaitStatus(meshapi.NodesPath+"/n3.west.mesh", http.StatusOK)

	p.east.stopImporter()
	west.must("DELETE", own+"weirendpointslices/n3-0", "")
	west.must("DELETE", "/api/v1/nodes/n3", "")
	west.publish("n1-1", west.pod("web", "10.2.1.6"))
	p.east.startImporter(importer.Limits{Grace: time.Hour, LabelSets: usual.LabelSets})
	p.east.awaitPods(with(pods, "n1@west 10.2.1.6", "app=web,cluster=west"))
	west.must("DELETE", own+"weirendpointslices/n1-1", "") // an event counts at once
	p.east.awaitPods(pods)
	assert.Contains(t, p.east.copies(t, west), "weirpeernodes/n3.west.mesh")

	p.east.startImporter(usual)
	p.east.awaitPods(westsPods)
	p.east.awaitStatus(meshapi.NodesPath+"/n3.west.mesh", http.StatusNotFound)
}

func (p pair) collector(t *testing.T) {
	p.east.stopImporter() // it would mend the damage
	p.east.must("POST", "/api/v1/namespaces/default/pods", "{metadata: {name: other}, spec: {containers: [{name: c, image: i}]}}")
	p.east.publish("gone-0", p.east.pod("web", "10.1.9.5"))

	assert.Contains(t, p.collect(t), "WeirEndpointSlice")
	p.east.awaitStatus(own+"weirendpointslices/gone-0", http.StatusNotFound)
	p.collect(t)
	assert.Equal(t, westsPods, p.east.copiedPods(t))
	assert.Contains(t, p.east.copies(t, p.west), "weirendpointslices/west.mesh")

	p.east.must("DELETE", "/api/v1/namespaces/default/pods/other", "")
	p.east.publish("n1-0", p.east.pod("web", "10.1.1.5"))
	p.east.startImporter(usual)
}

func (p pair) missingRights(*testing.T) {
	answer := p.east.must("GET", rbac+"clusterroles/operator", "")
	var role struct{ Rules json.RawMessage }
	require.NoError(p.east, json.Unmarshal([]byte(answer), &role))
	p.east.must("PATCH", rbac+"clusterroles/operator", "rules: %s", strings.ReplaceAll(string(role.Rules), `"weirclaims"`, `"none"`))
	p.east.await(func(t *assert.CollectT) {
		out, _ := p.east.api.Kubectl("", "auth", "can-i", "create", "weirclaims.weir.net", "--as="+operator) // it fails for "no"
		assert.Contains(t, out, "no\n")
	})

	// A pod must not keep its former labels because its new ones get no number.
	p.west.publish("n2-0", p.west.pod("api", "10.2.2.5", "k8s:state=quarantined"))
	p.east.awaitState(p.west, meshapi.Connected, "a copy cannot be written")
	p.east.awaitPods(map[string]string{"n1@west 10.2.1.5": westsPods["n1@west 10.2.1.5"]})

	p.east.must("PATCH", rbac+"clusterroles/operator", "rules: %s", role.Rules)
	p.east.awaitPods(with(westsPods, "n2@west 10.2.2.5", "app=api,cluster=west,state=quarantined"))
	p.east.awaitState(p.west, meshapi.Connected, "")
	p.west.publish("n2-0", p.west.pod("api", "10.2.2.5"))
	p.east.awaitPods(westsPods)
}

func (p pair) namesake(t *testing.T) {
	set := p.east.pod("local", "", "k8s:"+labels.KeyCluster+"=west").labels
	local, err := p.east.admin.Own().ClaimIdentity(t.Context(), set, metav1.ObjectMeta{}, nil)
	require.NoError(t, err)
	p.east.awaitState(p.west, meshapi.Refused, "this cluster is called west too")
	p.east.awaitPods(map[string]string{})

	require.NoError(t, p.east.admin.Own().Identities.Delete(t.Context(), local))
	p.east.awaitPods(westsPods)
	p.east.awaitState(p.west, meshapi.Connected, "")
}

func (p pair) madeAnew(t *testing.T) {
	east := p.east
	east.must("DELETE", meshapi.PeersPath+"/west", "")
	east.addPeer(p.west)
	peer, err := k8s.At[meshapi.WeirPeer](east.admin, meshapi.PeersPath).Get(t.Context(), "west")
	require.NoError(t, err)
	east.await(func(t *assert.CollectT) {
		assert.Equal(t, westsPods, east.copiedPods(t))
		for path := range east.copies(t, p.west) {
			_, answer := east.api.Do("GET", own+path, "")
			assert.Contains(t, answer, peer.UID, path)
		}
	})

	// A period from one contact to the next has no write but that of the status.
	east.await(func(t *assert.CollectT) {
		east.requests.Clear()
		for range 2 {
			before := east.must("GET", meshapi.PeersPath+"/west", "")
			east.await(func(t *assert.CollectT) { assert.NotEqual(t, before, east.must("GET", meshapi.PeersPath+"/west", "")) })
		}
		assert.ElementsMatch(t, []string{"GET /apis/weir.net/v1alpha1", "GET " + secrets + "/west", "PUT " + meshapi.PeersPath + "/west/status"}, east.sent())
	})
}

func (p pair) hangingServer(*testing.T) {
	west := p.west
	west.hung.Store(west.url())
	p.east.awaitState(west, meshapi.Stale, "no answer within 10s")

	p.east.setSpec(west, "{servers: [%q, %q]}", west.url(), west.secondURL())
	for i, url := range []string{west.url(), west.secondURL()} {
		west.hung.Store(url)
		address := fmt.Sprint("10.2.1.", 6+i)
		west.publish("n1-1", west.pod("web", address))
		p.east.awaitPods(with(westsPods, "n1@west "+address, "app=web,cluster=west"))
		p.east.awaitState(west, meshapi.Connected, "")
	}

	west.hung.Store("")
	west.must("DELETE", own+"weirendpointslices/n1-1", "")
	p.east.setSpec(west, "{servers: [%q]}", west.url())
	p.east.awaitPods(westsPods)
}

func (p pair) localRestore(*testing.T) {
	east, west := p.east, p.west
	east.api.Stop()
	snapshot := east.api.Snapshot()
	east.api.Resume()
	west.publish("n2-0", west.pod("later", "10.2.2.5"))
	pods := with(westsPods, "n2@west 10.2.2.5", "app=later,cluster=west")
	east.awaitPods(pods)

	east.api.Stop()
	west.publish("n1-1", west.pod("meanwhile", "10.2.1.6"))
	east.api.Restore(snapshot)
	east.api.Resume()
	east.awaitPods(with(pods, "n1@west 10.2.1.6", "app=meanwhile,cluster=west"))
	east.awaitState(west, meshapi.Connected, "")

	west.must("DELETE", own+"weirendpointslices/n1-1", "")
	west.publish("n2-0", west.pod("api", "10.2.2.5"))
	east.awaitPods(westsPods)
}

func (p pair) secondJoin(*testing.T) {
	east := p.east
	east.removeKinds()
	east.await(func(t *assert.CollectT) { assert.Empty(t, east.copies(t, p.west)) })
	east.await(func(t *assert.CollectT) {
		east.requests.Clear()
		time.Sleep(4 * time.Second) // longer than a pause between failed lists
		assert.Equal(t, []string{"GET /apis/weir.net/v1alpha1"}, east.sent())
	})

	east.enable()
	east.addPeer(p.west)
	east.awaitPods(westsPods)
	east.awaitState(p.west, meshapi.Connected, "")
}

func (p pair) restore(t *testing.T) {
	west := p.west
	west.publish("n1-0", west.pod("former", "10.2.1.5"))
	west.api.Stop()
	snapshot := west.api.Snapshot()
	west.api.Resume()
	west.publish("n1-0", west.pod("web", "10.2.1.5"))
	west.node(3)
	west.publish("n3-0", west.pod("new", "10.2.3.5"))
	pods := with(westsPods, "n3@west 10.2.3.5", "app=new,cluster=west")
	p.east.startImporter(importer.Limits{Grace: time.Hour, LabelSets: usual.LabelSets})
	p.east.awaitPods(pods)
	before := p.east.copies(t, west)

	west.api.Stop()
	p.east.awaitState(west, meshapi.Stale, "connection refused")
	west.api.Restore(snapshot)
	west.api.Resume()
	p.east.awaitState(west, meshapi.Connected, "")
	west.publish("n2-1", west.pod("api", "10.2.2.6"))
	p.east.awaitPods(with(pods, "n2@west 10.2.2.6", "app=api,cluster=west"))
	assert.Subset(t, p.east.copies(t, west), before, "no pod has vanished, or got its former labels")

	// One agent publishes its pod again. The other node does not come back.
	west.publish("n1-0", west.pod("web", "10.2.1.5"))
	west.must("DELETE", own+"weirendpointslices/n2-1", "")
	p.east.awaitPods(pods)
	p.east.startImporter(usual)
	p.east.awaitPods(westsPods)
}

func (p pair) expiry(t *testing.T) {
	p.east.setSpec(p.west, "{expireAfter: 30s}")
	p.west.setAway(true)
	p.east.awaitState(p.west, meshapi.Expired, "no route")
	p.east.awaitPods(map[string]string{})
	assert.Contains(t, p.east.copies(t, p.west), "weirpeernodes/n1.west.mesh")

	p.east.startImporter(usual)
	p.east.setSpec(p.west, "{expireAfter: 1h}")
	p.east.awaitState(p.west, meshapi.Expired, "no route")
	p.west.setAway(false)
	p.east.awaitPods(westsPods)
	p.east.awaitState(p.west, meshapi.Connected, "")
}

// third joins north with west only, and then lets north claim addresses of east there.
func (p pair) third(t *testing.T, north *cluster) {
	west := p.west
	north.node(1)
	north.publish("n1-0", north.pod("web", "10.3.1.5"))
	north.enable()
	north.startImporter(usual)
	north.addPeer(west)
	west.addPeer(north)
	both := map[string]string{"n1@east 10.1.1.5": "app=web,cluster=east", "n1@north 10.3.1.5": "app=web,cluster=north"}
	west.awaitPods(both)
	north.awaitPods(westsPods)
	north.awaitPeer(west, func(t *assert.CollectT, s meshapi.PeerStatus) { assert.Equal(t, "north", s.KnownAs) })

	// A later change proves that east has seen all that west has by now.
	west.publish("n1-1", west.pod("web", "10.2.1.6"))
	p.east.awaitPods(with(westsPods, "n1@west 10.2.1.6", "app=web,cluster=west"))
	west.must("DELETE", own+"weirendpointslices/n1-1", "")
	p.east.awaitPeer(west, func(t *assert.CollectT, s meshapi.PeerStatus) {
		assert.Equal(t, "east", s.KnownAs)
		assert.Equal(t, 2, s.Nodes)
		assert.Zero(t, s.RefusedCount)
	})
	assert.NotContains(t, p.east.must("GET", own+"weiridentities", ""), "north")

	// The first to have an address keeps it, whatever the order of the names.
	for _, c := range [][2]*cluster{{north, p.east}, {p.east, north}} {
		thief, owner := c[0], c[1]
		west.setSpec(thief, "{nodeCIDRs: [198.19.0.0/16]}")
		thief.nodeAt("thief", fmt.Sprintf("198.19.%d.1", owner.k), fmt.Sprintf("10.%d.9.0/24", thief.k))
		west.awaitRefused(thief, map[string]string{"Node thief": "overlaps the addresses of the peer " + owner.name})
		west.awaitRefused(owner, nil)
		assert.Equal(t, both, west.copiedPods(t))
		thief.must("DELETE", "/api/v1/nodes/thief", "")
	}

	west.must("DELETE", meshapi.PeersPath+"/north", "")
	west.awaitPods(map[string]string{"n1@east 10.1.1.5": "app=web,cluster=east"})
	north.awaitPeer(west, func(t *assert.CollectT, s meshapi.PeerStatus) { assert.Empty(t, s.KnownAs) })
	north.stopImporter()
}

// newerPeer gives west CRDs that store another version, and accept any field.
func (p pair) newerPeer(t *testing.T) {
	west := p.west
	west.stopImporter()
	setVersions := func(served bool) {
		const schema = "schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}"
		for _, resource := range []string{"weirnodes", "weiridentities", "weirendpointslices"} {
			west.must("PATCH", crdsPath+"/"+resource+".weir.net", `{metadata: {labels: {weir.net/schema: "2"}}, spec: {versions: [
 {name: v1alpha1, served: %t, storage: false, %s}, {name: v1, served: true, storage: true, %[2]s}]}}`, served, schema)
			west.awaitStatus("/apis/weir.net/v1/"+resource, http.StatusOK)
		}
	}
	setVersions(true)

	pods := []pod{west.pod("new", "10.2.1.30", "future:trust=high")}
	want := with(westsPods, "n1@west 10.2.1.30", "future:trust=high,app=new,cluster=west")
	for i := range 16 {
		pods = append(pods, west.pod("web", fmt.Sprintf("10.2.1.%d", 31+i)))
		if i < 15 {
			want[fmt.Sprintf("n1@west 10.2.1.%d", 31+i)] = "app=web,cluster=west"
		}
	}
	west.publish("n1-1", pods...)
	const newer = "/apis/weir.net/v1/"
	west.must("PATCH", newer+"weirendpointslices/n1-1", "{spec: {zone: a}, status: {anything: [1]}}")
	west.must("PATCH", newer+"weirnodes/n1", `{metadata: {annotations: {weir.dev/encryption: '{"version":2}'}}, spec: {features: [x]}}`)
	west.must("POST", newer+"weirendpointslices", "{apiVersion: weir.net/v1, kind: WeirEndpointSlice, metadata: {name: n2-1}, spec: {node: n2, endpoints: {a: b}}}")
	p.east.awaitRefused(west, map[string]string{"Pod shop/web": "more than 16 pods", "WeirEndpointSlice n2-1": "cannot unmarshal"})
	p.east.awaitPods(want)
	p.east.awaitState(west, meshapi.Connected, "")

	setVersions(false)
	p.east.awaitState(west, meshapi.Stale, "the peer lacks a kind")
	assert.Equal(t, want, p.east.copiedPods(t))
	setVersions(true)
	p.east.awaitState(west, meshapi.Connected, "")
}

func (p pair) leave(t *testing.T) {
	east, west := p.east, p.west
	awaitNothing := func() {
		east.await(func(t *assert.CollectT) { assert.Empty(t, east.copies(t, west)) })
		assert.NotContains(t, east.must("GET", own+"weiridentities", ""), "west")
	}
	rejoin := func() {
		east.addPeer(west)
		east.awaitPeer(west, func(t *assert.CollectT, s meshapi.PeerStatus) { assert.Equal(t, 18, s.Pods) })
	}

	east.must("DELETE", meshapi.PeersPath+"/west", "")
	awaitNothing()
	east.await(func(t *assert.CollectT) { assert.Empty(t, *east.views.Load()) })

	rejoin()
	east.stopImporter()
	west.setAway(true)
	east.must("DELETE", meshapi.PeersPath+"/west", "")
	east.startImporter(usual)
	awaitNothing()

	// Without its kind no importer runs, so the collector must do.
	west.setAway(false)
	rejoin()
	east.stopImporter()
	east.removeKinds()
	east.await(func(t *assert.CollectT) {
		installed, err := importer.Installed(context.Background(), east.admin)
		assert.NoError(t, err)
		assert.False(t, installed)
	})
	assert.Contains(t, p.collect(t), "WeirEndpointSlice")
	p.collect(t)
	awaitNothing()
}
