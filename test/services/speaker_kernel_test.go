package services

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const speakerPage = "load-balancers.md"

// The hash gives the IPv4 address of onLink to this node. All releases must agree on that.
const owner, standby = 0, 1

func TestSpeaker(t *testing.T) {
	k := startSpeakerSite(t, testutils.Kernel(t, append(apiserver.Needs("bird"), tools...)...))
	k.startBIRD(0, birdBoth)
	k.startSpeakers(0, 1)
	k.step("a client reaches new Services by L2 and by BGP", k.reachNewServices)
	k.step("an unsupported field is named", k.refuseField)
	k.step("no address changes under a slow API server or a shrunk pool", k.keepAddresses)
	k.step("a relabelled Service moves with Events, to a device without an address", k.relabelToBareDevice)
	k.step("an address leaves a node that is cut off, and returns, with its direct connections", k.cutOwner)
	k.step("a node that is cut off takes no address that another answers", k.cutStandby)
	k.step("the manual's maintenance of a node loses no request and no connection", k.maintainNode)
	k.step("with Local, only the node with the backend announces", k.followBackend)
	k.step("with Local, the last backend keeps its address while it terminates", k.terminateBackend)
	k.step("restarts of agents, operator and API server lose no request", k.restartControlPlane)
	k.step("check migration reads the cluster", k.checkMigration)
	k.step("without the API server, addresses move and a restart withdraws no route", k.restartSpeakerAlone)
	k.step("a damaged file changes nothing", k.damageFile)
}

// prolong lets a failure last in the soak.
func (k *speakerSite) prolong(d time.Duration) {
	if testmode.Long() {
		wait.Sleep(k.Context(), d)
	}
}

func (k *speakerSite) reachNewServices() {
	k.expose("l2", k.far, targetPort)
	k.expose("bgp", k.far, targetPort)
	k.awaitNextHops(k.n1, k.n2)
	k.awaitAnswers(balancer, k.far)
	k.awaitAnswers(onLink, k.far)
	k.awaitAnswering(owner)
	k.awaitWeir(standby, "service get default/l2", "\nannounced: 198.19.0.80 by L2 from "+k.nodes[owner].name)
	k.awaitWeir(0, "service get default/bgp", "\nannounced: 2001:db8:80::1 by BGP from n1 to 198.19.0.254")
}

// refuseField leaves the policy refused, so all later steps run on its last good version.
func (k *speakerSite) refuseField() {
	const policy = apiCilium + "l2announcementpolicies/lan"
	k.awaitObject(policy, `"reason":"Accepted"`)
	k.request(http.MethodPatch, policy, "spec: {interfaces: [enp1s0]}")
	k.awaitWeir(owner, "status", "no announcement for an address of default/l2")
	k.request(http.MethodPatch, policy, "spec: {interfaces: [eth0]}")
	k.awaitObject(policy, `last-good-spec":"[^}]*eth0`)
	k.until("the warning ends", func() bool { return !strings.Contains(k.weir(owner, "status"), "no announcement") })
	k.request(http.MethodPatch, policy, "spec: {loadBalancerIPs: false, clusterIPs: true}")
	k.awaitObject(policy, "spec.clusterIPs: not supported.*last good version stays")
	k.awaitWeir(owner, "status", "spec.clusterIPs")
	k.awaitAnswering(owner)
}

// slowKubeconfig leads to a proxy that delays the pools and the Nodes, so that the Services arrive first.
func (k *speakerSite) slowKubeconfig() string {
	config, err := k8s.Access{Kubeconfig: k.api.Admin, Dial: k.api.Dial}.Config()
	require.NoError(k, err)
	target, err := url.Parse(k.api.URL)
	require.NoError(k, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.Transport, err = rest.TransportFor(config)
	require.NoError(k, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "pools") || strings.HasSuffix(r.URL.Path, "nodes") {
			wait.Sleep(r.Context(), time.Second)
		}
		proxy.ServeHTTP(w, r)
	})}
	var listener net.Listener
	require.NoError(k, k.Node().Do(func() (err error) { listener, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	go func() { _ = server.Serve(listener) }()
	k.top.Cleanup(func() { _ = server.Close() })
	return k.writeFile("slow", fmt.Sprintf("current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: 'http://%s'}}]", listener.Addr()))
}

func (k *speakerSite) keepAddresses() {
	create := func(name string, port int, annotations string) {
		k.request(http.MethodPost, apiServices, "{metadata: {name: %s, labels: {pool: more}, annotations: {%s}}, spec: {type: LoadBalancer, ports: [{port: %d}]}}", name, annotations, port)
	}
	k.processes["operator"].Kill()
	k.request(http.MethodPost, apiCilium+"loadbalancerippools", `{apiVersion: cilium.io/v2, kind: CiliumLoadBalancerIPPool, metadata: {name: more},
  spec: {allowFirstLastIPs: "No", blocks: [{cidr: 192.0.2.129/29}], serviceSelector: {matchLabels: {pool: more}}}}`)
	create("first", 1, "lbipam.cilium.io/ips: 192.0.2.128")
	create("new", 1, "")
	for i, name := range []string{"shared1", "shared2"} { // as Cilium leaves them
		create(name, 1+i, "lbipam.cilium.io/sharing-key: k")
		k.request(http.MethodPatch, apiServices+"/"+name+"/status", "status: {loadBalancer: {ingress: [{ip: 192.0.2.129}]}}")
	}
	k.awaitWeir(0, "service get default/new", "no address yet")
	before := k.getService("l2")
	k.startOperator(k.slowKubeconfig())
	k.awaitObject(apiServices+"/new", `"ip":"192.0.2.130"`)
	k.awaitWeir(0, "service get default/first", "not announced: the Service, because .* first or last address")
	k.awaitWeir(0, "service get default/new", "not announced: 192.0.2.130, because no CiliumL2AnnouncementPolicy")
	k.request(http.MethodPatch, apiCilium+"loadbalancerippools/more", "spec: {blocks: [{cidr: 192.0.2.132/30}]}")
	for _, name := range []string{"shared1", "shared2"} {
		k.awaitObject(apiServices+"/"+name, `"ip":"192.0.2.129".*OutsidePool`)
	}
	require.Equal(k, before, k.getService("l2"), "it was not even written")
}

func (k *speakerSite) cutOwner() {
	k.request(http.MethodPatch, apiServices+"/l2", "metadata: {annotations: {service.cilium.io/forwarding-mode: dsr}}")
	k.awaitWeir(owner, "service get default/l2", "forwarding: direct")
	k.site.await(ways(k.client, onLink, servicePort), k.far, k.client.addrs)
	open := k.openMany(onLink, 100)
	mend, begin := k.drop("ether saddr "+k.mac(owner)), time.Now()
	k.awaitNeighbor(standby, onLink...)
	k.Logf("the router followed after %.1f s", time.Since(begin).Seconds())
	k.requireSameBackends(open)
	k.awaitWeir(standby, "status", "some speakers do not answer: "+k.nodes[owner].name)
	k.prolong(time.Minute)
	mend()
	k.awaitAnswering(owner)
	k.awaitNeighbor(owner, onLink[0])
	k.awaitAnswers(onLink, k.far)
	k.requireSameBackends(open)
}

// cutStandby lets only ARP and the roll call through, as a second link would.
func (k *speakerSite) cutStandby() {
	mend := k.drop("ether saddr " + k.mac(standby) + " ether type {ip, ip6}")
	k.awaitWeir(standby, "status", "some speakers do not answer: "+k.nodes[owner].name)
	k.requireOnlyAnswering(owner)
	require.Contains(k, k.weir(standby, "service get default/l2"), "\nannounced: 198.19.0.80 by L2 from "+k.nodes[owner].name)
	k.awaitNeighbor(owner, onLink...)

	mend()
	k.awaitCalm()
}

// awaitCalm waits until no node warns of a speaker or of the API server.
func (k *speakerSite) awaitCalm() {
	k.Helper()
	for node := range k.nodes {
		k.awaitText(`^$`, func() string { return k.speakerWarnings(node) })
	}
}

func (k *speakerSite) speakerWarnings(node int) (text string) {
	status, err := k.Boxes[node].Agent.Status(k.Context())
	if err != nil {
		return err.Error()
	}
	for _, c := range status.Components {
		intended := strings.Contains(c.Message, "spec.clusterIPs") || strings.Contains(c.Message, "default/new") // by refuseField and keepAddresses
		if (c.Name == "speaker" && !intended) || c.Name == "kubernetes-away" {
			text += c.Message + "\n"
		}
	}
	return text
}

// maintainNode follows docs/load-balancers.md. The node has no backend, as after a drain.
func (k *speakerSite) maintainNode() {
	k.request(http.MethodPatch, apiServices+"/bgp", "metadata: {annotations: {service.cilium.io/forwarding-mode: dsr}}")
	k.awaitWeir(owner, "service get default/bgp", "forwarding: direct")
	label := func(value string) {
		k.request(http.MethodPatch, apiNodes+"/"+k.nodes[owner].name, "metadata: {labels: {maintenance: %s}}", value)
	}

	var switchOn func()
	k.underLoad(slices.Concat(ways(k.client, onLink, servicePort), ways(k.client, balancer, servicePort)),
		func() {
			open := k.openMany(balancer, 20)
			label(`"true"`)
			k.until("the node announces nothing", func() bool {
				shown := k.weir(owner, "service get default/l2") + k.weir(owner, "service get default/bgp")
				return !strings.Contains(shown, " from "+k.nodes[owner].name)
			})
			k.awaitNextHops(k.nodes[standby])
			k.awaitNeighbor(standby, onLink...)

			switchOn = k.drop("ether saddr " + k.mac(owner))
			k.requireSameBackends(open)
			k.prolong(time.Minute)
		},
		func() {
			switchOn()
			label("null")
			k.awaitNextHops(k.n1, k.n2)
			k.awaitAnswering(owner)
		})
}

func (k *speakerSite) terminateBackend() {
	open := k.openMany(onLink, 10)
	for i, family := range []string{"-4", "-6"} {
		k.request(http.MethodPatch, apiSlices+"/l2"+family, `endpoints: [
  {addresses: [%q], nodeName: n2, conditions: {ready: false, serving: true, terminating: true}},
  {addresses: [%q], nodeName: n2, conditions: {ready: false}}]`, k.far.addrs[i], k.third.addrs[i])
	}
	k.awaitWeir(standby, "service get default/l2", k.third.addrs[1].String()+".* not ready")
	k.requireOnlyAnswering(standby)

	box.Sh(k, k.Node(), "ip neighbour flush to %s; ip neighbour flush to %s", onLink[0], onLink[1])
	k.requireSameBackends(open)

	k.name = "l2"
	k.moveBackend(k.far)
}

func (k *speakerSite) setTrafficPolicy(service, policy string) {
	k.request(http.MethodPatch, apiServices+"/"+service, "spec: {externalTrafficPolicy: %s}", policy)
}

func (k *speakerSite) followBackend() {
	for node, backend := range []end{k.near, k.far} {
		for _, k.name = range []string{"l2", "bgp"} {
			k.moveBackend(backend)
			k.setTrafficPolicy(k.name, "Local")
		}
		k.awaitAnswering(node)
		k.awaitNeighbor(node, onLink...)
		k.awaitNextHops(k.nodes[node])
		k.site.await(slices.Concat(ways(k.client, onLink, servicePort), ways(k.client, balancer, servicePort)), backend, k.client.addrs)
	}
	k.awaitWeir(0, "service get default/bgp", "not announced: .* the ready backends are on n2")
	k.setTrafficPolicy("bgp", "Cluster")
	k.awaitNextHops(k.n1, k.n2)
	k.awaitAnswers(balancer, k.far)
}

// withoutLoss requires that no request fails during some events, and that the router removes no route.
func (k *speakerSite) withoutLoss(all []way, events ...func()) {
	logged := len(k.log("bird"))
	k.underLoad(all, events...)
	require.NotContains(k, k.log("bird")[logged:], "> removed")
}

// underLoad requires that no request fails during some events.
func (k *speakerSite) underLoad(all []way, events ...func()) {
	ctx, fail := context.WithCancelCause(k.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer fail(nil)
	rounds := make([]atomic.Int64, len(all))
	for i, w := range all {
		clients.Go(func() { fail(w.keepAsking(ctx, &rounds[i])) })
	}
	for _, event := range events {
		event()
		// The speakers must confirm their addresses. A flush would make the router drop the datagrams that wait for an answer.
		for _, w := range all {
			a := w.to.Addr()
			if !slices.Contains(onLink, a) {
				continue
			}
			k.awaitText("REACHABLE", func() string {
				return box.Sh(k, k.Node(), "ip neighbour change %s dev fabric nud probe || true; sleep 0.2; ip neighbour show %[1]s", a)
			})
		}
		for i := range rounds {
			goal := rounds[i].Load() + 2
			k.until("more answers", func() bool { return rounds[i].Load() >= goal || ctx.Err() != nil })
		}
		require.NoError(k, context.Cause(ctx))
	}
	k.Logf("%d requests by the first of %d ways, none lost", 2*rounds[0].Load(), len(all))
}

// restartControlPlane keeps Local for L2, so that a stalled machine cannot cause a failover.
func (k *speakerSite) restartControlPlane() {
	require.Contains(k, k.log("bird"), "> removed", "the log shows withdrawals")
	k.withoutLoss(slices.Concat(ways(k.client, onLink, servicePort), ways(k.client, balancer, servicePort)),
		func() { k.restartAll() },
		func() { k.startOperator(k.api.Admin) },
		func() { k.stopAPIServer(); k.prolong(10 * time.Minute) },
		func() {
			k.api.Resume()
			k.request(http.MethodPatch, apiServices+"/first", "metadata: {annotations: {lbipam.cilium.io/ips: 192.0.2.134}}")
			for node := range k.nodes {
				k.awaitWeir(node, "service get default/first", "not announced: 192.0.2.134")
			}
		})
}

func (k *speakerSite) stopAPIServer() {
	k.api.Stop()
	k.awaitWeir(1, "status", "the speaker keeps its last plan")
}

func (k *speakerSite) checkMigration() {
	k.request(http.MethodPost, "/api/v1/namespaces/kube-system/configmaps", `{metadata: {name: cilium-config}, data: {ipam: kubernetes, enable-bgp-control-plane: "true"}}`)
	out := box.Sh(k, k.Node(), "KUBECONFIG=%s %s check migration --live 2>&1 || echo exit $?", k.api.Admin, box.Binary(k, "weir"))
	require.Regexp(k, `(?s)kube-system/cilium-config.*unsupported: CiliumL2AnnouncementPolicy lan\n  spec.clusterIPs.*exit 1`, out)
}

// restartSpeaker returns when the router has got the end of the routes of some families.
func (k *speakerSite) restartSpeaker(node, families int) {
	ends := func() int { return strings.Count(k.log("bird"), k.nodes[node].name+": Got END-OF-RIB") }
	before := ends()
	k.startSpeakers(node)
	k.until("the session is back", func() bool { return ends() >= before+families })
}

func (k *speakerSite) setPeers(peers ...string) {
	k.request(http.MethodPatch, apiCilium+"bgpclusterconfigs/rack", "spec: {bgpInstances: [{name: rack, localASN: 64513, peers: [{%s, peerConfigRef: {name: router}}]}]}",
		strings.Join(peers, ", peerConfigRef: {name: router}}, {"))
}

func (k *speakerSite) restartSpeakerAlone() {
	k.setTrafficPolicy("l2", "Cluster")
	k.setPeers("peerASN: 64512, peerAddress: 198.19.0.254", "peerASN: 64512, peerAddress: 198.19.0.253")
	for node := range k.nodes {
		k.awaitWeir(node, "status", "the BGP session with 198.19.0.253 is down")
	}
	k.awaitAnswering(owner)
	k.stopAPIServer()
	k.withoutLoss(ways(k.client, balancer, servicePort), func() {
		k.terminate(k.nodes[owner].name)
		k.awaitNeighbor(standby, onLink...)
		k.awaitAnswers(onLink, k.far)
		k.restartSpeaker(owner, 2)
		k.awaitAnswering(owner)
	})
}

func (k *speakerSite) damageFile() {
	k.withoutLoss(ways(k.client, balancer, servicePort), func() {
		require.NoError(k, k.Boxes[owner].KillAgent())
		require.NoError(k, os.WriteFile(filepath.Join(k.speakerDir(owner), "served.json"), []byte("{"), 0o600))
		k.awaitText("served.json is damaged", func() string { return k.log(k.nodes[owner].name) })
		k.awaitAnswering(owner)
	})
}
