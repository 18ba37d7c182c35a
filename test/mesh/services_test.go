package mesh

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	mcscrd "sigs.k8s.io/mcs-api/config/crd"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const (
	frontPath   = "/api/v1/namespaces/shop/services/front"
	mcsPath     = "/apis/multicluster.x-k8s.io/v1beta1/namespaces/shop/"
	frontExport = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: front, namespace: shop}}"
)

// serveFront makes the global Service shop/front, with port 80 and node ports.
func (c *cluster) serveFront(backend *pod) (s corev1.Service) {
	c.t.Helper()
	c.apply(`{apiVersion: v1, kind: Service, metadata: {name: front, namespace: shop, annotations: {service.cilium.io/global: "true"}},
  spec: {type: NodePort, ipFamilyPolicy: RequireDualStack, selector: {front: "yes"},
    ports: [{name: tcp, port: 80, nodePort: 30080}, {name: udp, port: 80, protocol: UDP, nodePort: 30080}]}}`)
	c.setBackend(backend, true)
	require.NoError(c.t, json.Unmarshal([]byte(c.do(http.MethodGet, frontPath, "")), &s))
	return s
}

// setBackend does the work of Kubernetes' controller of EndpointSlices for shop/front.
func (c *cluster) setBackend(p *pod, ready bool) {
	c.t.Helper()
	for i, family := range []string{"IPv4", "IPv6"} {
		c.apply(fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: %s,
  metadata: {name: front-%s, namespace: shop, labels: {kubernetes.io/service-name: front}},
  ports: [{name: tcp, port: %d}, {name: udp, port: %[3]d, protocol: UDP}],
  endpoints: [{addresses: [%q], conditions: {ready: %t, serving: %[5]t}, targetRef: {kind: Pod, namespace: shop, name: %s}}]}`,
			family, fmt.Sprint(p.Name, i), port, p.Addresses[i], ready, p.Name))
	}
}

func (c *cluster) annotateFront(key, value string) {
	c.t.Helper()
	c.do(http.MethodPatch, frontPath, fmt.Sprintf("metadata: {annotations: {service.cilium.io/%s: %q}}", key, value))
}

func (c *cluster) installMCS() {
	c.t.Helper()
	for _, text := range [][]byte{mcscrd.ServiceImportCRD, mcscrd.ServiceExportCRD} {
		c.apply(string(text))
	}
	c.awaitServed(mcsPath + "serviceexports")
}

// awaitImport returns the ServiceImport shop/front when it has addresses and these clusters.
func (c *cluster) awaitImport(clusters ...string) (o mcs.ServiceImport) {
	c.t.Helper()
	eventually(c.t, func() error {
		_, answer := c.api.Do(http.MethodGet, mcsPath+"serviceimports/front", "")
		o = mcs.ServiceImport{}
		named := func(s mcs.ClusterStatus, name string) bool { return s.Cluster == name }
		if json.Unmarshal([]byte(answer), &o) != nil || len(o.Spec.IPs) != 2 || !slices.EqualFunc(o.Status.Clusters, clusters, named) {
			return fmt.Errorf("%s has the import %s", c.name, answer)
		}
		return nil
	})
	return o
}

// awaitNoMeshServices waits until the operator has removed all its Services and EndpointSlices.
func (c *cluster) awaitNoMeshServices() {
	c.t.Helper()
	for _, path := range []string{"/api/v1/services", "/apis/discovery.k8s.io/v1/endpointslices", mcsPath + "serviceimports"} {
		eventually(c.t, func() error {
			if _, answer := c.api.Do(http.MethodGet, path, ""); strings.Contains(answer, "weir.net/mesh-service") {
				return fmt.Errorf("%s still has %s", c.name, answer)
			}
			return nil
		})
	}
}

// client opens new connections to a Service.
type client struct {
	name string
	from lab.Netns
	to   []netip.AddrPort
}

func clientOf(name string, from lab.Netns, port uint16, addresses ...string) client {
	c := client{name: name, from: from}
	for _, a := range addresses {
		c.to = append(c.to, netip.AddrPortFrom(netip.MustParseAddr(a), port))
	}
	return c
}

// answers returns who answers new connections, for each protocol at each address.
func (c client) answers() map[string]map[string]bool {
	const connections = 16 // to each; one of two backends is missed once in 30,000 times
	var mu sync.Mutex
	var asking sync.WaitGroup
	answers := map[string]map[string]bool{}
	for _, to := range c.to {
		for _, network := range networks {
			ids := map[string]bool{}
			answers[network+" "+to.String()] = ids
			for range connections {
				asking.Go(func() {
					id, _ := ask(c.from, network, to) // a failure counts as the answer ""
					mu.Lock()
					defer mu.Unlock()
					ids[id] = true
				})
			}
		}
	}
	asking.Wait()
	return answers
}

// sample returns an error unless just these pods answer.
func (c client) sample(want ...*pod) error {
	var wanted []string
	for _, p := range want {
		wanted = append(wanted, p.id)
	}
	slices.Sort(wanted)

	for way, ids := range c.answers() {
		if got := slices.Sorted(maps.Keys(ids)); !slices.Equal(got, wanted) {
			return fmt.Errorf("through %s, %s has the answers %q instead of %q", c.name, way, got, wanted)
		}
	}
	return nil
}

func (c client) await(t testing.TB, want ...*pod) {
	t.Helper()
	eventually(t, func() error { return c.sample(want...) })
}

func (c *cluster) awaitProbe(of *cluster, want meshapi.ProbeState) {
	c.t.Helper()
	eventually(c.t, func() error {
		if status := c.peer(of).Status; status.Probe.State != want {
			return fmt.Errorf("%s has for %s the status %+v", c.name, of.name, status)
		}
		return nil
	})
}

func (s *shop) servicesFailOver(t *testing.T) {
	s.east.installMCS()
	s.west.installMCS()
	westFront := s.west.serveFront(s.everyPod)
	s.west.apply(frontExport)
	global := clientOf("the global Service", s.web.Netns, 80, s.east.serveFront(s.job).Spec.ClusterIPs...)
	global.await(t, s.job, s.everyPod)

	s.east.annotateFront("affinity", "local")
	global.await(t, s.job)

	// The node promotes the standby backend by itself.
	s.east.stopOperator()
	s.east.setBackend(s.job, false)
	global.await(t, s.everyPod)
	s.east.setBackend(s.job, true)
	global.await(t, s.job)
	s.east.startOperator()

	s.east.annotateFront("affinity", "remote")
	global.await(t, s.everyPod)

	// A stopped import keeps the clients of both clusters at home.
	inWest := clientOf("the global Service in west", s.namesake.Netns, 80, westFront.Spec.ClusterIPs...)
	inWest.await(t, s.job, s.everyPod)
	s.west.stopOperator()
	s.west.do(http.MethodPatch, meshapi.PeersPath+"/east/status", "status: {state: Stale}")
	global.await(t, s.job)
	inWest.await(t, s.everyPod)
	s.west.startOperator()
	global.await(t, s.everyPod)

	// The node also finds a broken path by itself.
	s.east.stopOperator()
	s.cut(s.east, s.west)
	begin := time.Now()
	global.await(t, s.job)
	t.Log("new connections avoid the peer after", time.Since(begin))
	s.east.awaitWarning("mesh-unproved")
	s.heal()
	s.east.startOperator()
	global.await(t, s.everyPod)

	imported := clientOf("the ServiceImport", s.web.Netns, 80, s.east.awaitImport("west").Spec.IPs...)
	imported.await(t, s.everyPod)
	s.west.awaitProbe(s.east, meshapi.Answering)
}

// ownExportOutlastsThePeers checks a cluster that has left its last peer, and then ends its export.
func (c *cluster) ownExportOutlastsThePeers(from, backend *pod) {
	c.t.Helper()
	imported := clientOf("the own export", from.Netns, 80, c.awaitImport(c.name).Spec.IPs...)
	imported.await(c.t, backend)

	// The next operator sees no sign of a mesh but the import.
	c.stopOperator()
	c.delete("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/weirpeers.weir.net")
	c.startOperator()
	imported.await(c.t, backend)
	c.delete(mcsPath + "serviceexports/front")
}
