package twin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	apiPods     = "/api/v1/namespaces/default/pods"
	apiServices = "/api/v1/namespaces/default/services"
	apiSlices   = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	apiPolicies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
)

func (w *twin) request(method, path, format string, args ...any) {
	body := ""
	if format != "" {
		body = "---\n" + fmt.Sprintf(format, args...)
	}
	code, answer := w.api.Do(method, path, body)
	require.Less(w.t, code, 300, "%s %s\n%s\n%s", method, path, body, answer)
}

func (w *twin) createHosts() {
	for _, n := range nodes {
		v4, v6 := podPrefixes(n.node)
		w.request(http.MethodPost, "/api/v1/nodes", `{metadata: {name: %s}, spec: {podCIDRs: [%q, %q]},
  status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}`, n, v4, v6, n.addrs[0], n.addrs[1])
	}
	for _, p := range pods {
		w.createPod(p)
	}
}

func (w *twin) createPod(p host) {
	ports := fmt.Sprintf("ports: [{containerPort: %d, hostPort: %d}, {containerPort: %[1]d, hostPort: %[2]d, protocol: UDP}]", serverPort, p.hostPort)
	containers, annotations := "containers: [{name: c, image: c, "+ports+"}]", ""
	switch p {
	case withSidecar:
		containers = "containers: [{name: c, image: c}], initContainers: [{name: s, image: s, restartPolicy: Always, " + ports + "}]"
	case limited:
		annotations = "kubernetes.io/ingress-bandwidth: 1k, kubernetes.io/egress-bandwidth: 1k"
	}

	w.request(http.MethodPost, apiPods, "{metadata: {name: %s, labels: {app: %[1]s}, annotations: {%s}}, spec: {nodeName: n%d, %s}}",
		p, annotations, p.node, containers)
	w.request(http.MethodPatch, apiPods+"/"+p.name+"/status", "status: {phase: Running, podIP: %q, podIPs: [{ip: %[1]q}, {ip: %q}]}", p.addrs[0], p.addrs[1])
}

// setPolicy creates or deletes a policy that allows everything.
func (w *twin) setPolicy(on bool) {
	if on && !w.hasPolicy {
		w.request(http.MethodPost, apiPolicies, "{metadata: {name: all}, spec: {podSelector: {}, ingress: [{}], egress: [{}]}}")
	} else if w.hasPolicy && !on {
		w.request(http.MethodDelete, apiPolicies+"/all", "")
	}
	w.hasPolicy = on
}

func (s *scenario) protocol() string {
	if s.transport == tcp {
		return "TCP"
	}
	return "UDP"
}

// eachService calls do for the ways that have a Service.
func (s *scenario) eachService(do func(name string, number int, kind way)) {
	for i, kind := range s.ways {
		if kind.balanced() || kind == headless {
			do(fmt.Sprint("s", s.service(i)), s.service(i), kind)
		}
	}
}

func (w *twin) createServices(s *scenario) {
	s.slot, w.usedSlots = w.usedSlots%slots, w.usedSlots+1
	s.eachService(func(name string, number int, kind way) {
		family := []string{"IPv4", "IPv6"}[s.family]
		spec, port, headlessLabel := fmt.Sprintf("clusterIP: %q", clusterIPs(number)[s.family]), "", ""
		switch kind {
		case headless:
			spec, headlessLabel = "clusterIP: None", `, service.kubernetes.io/headless: ""`
		case nodePort1, nodePort2:
			spec, port = spec+", type: NodePort", fmt.Sprint(", nodePort: ", nodePort(number))
		case loadBalancer:
			if spec += ", type: LoadBalancer, allocateLoadBalancerNodePorts: false"; s.local {
				spec += fmt.Sprint(", healthCheckNodePort: ", nodePort(number))
			}
		}
		if s.local && kind != headless && kind != clusterIP {
			spec += ", externalTrafficPolicy: Local"
		}
		if s.affinity {
			spec += ", sessionAffinity: ClientIP"
		}
		w.request(http.MethodPost, apiServices, "{metadata: {name: %s}, spec: {ipFamilies: [%s], ports: [{port: 80, protocol: %s%s}], %s}}", name, family, s.protocol(), port, spec)
		if kind == loadBalancer {
			w.request(http.MethodPatch, apiServices+"/"+name+"/status", "status: {loadBalancer: {ingress: [{ip: %q}]}}", balancerIPs(number)[s.family])
		}
		w.request(http.MethodPost, apiSlices, `{metadata: {name: %s, labels: {kubernetes.io/service-name: %[1]s%s}}, addressType: %s,
  ports: [{name: "", port: %d, protocol: %s}], endpoints: %s}`, name, headlessLabel, family, s.targetPort(), s.protocol(), s.endpointList(false))
	})
}

func (s *scenario) endpointList(after bool) string {
	var list []string
	ready, draining := s.endpoints(after)
	for i, h := range slices.Concat(ready, draining) {
		text := fmt.Sprintf("addresses: [%q], conditions: {serving: true, ready: %t, terminating: %t}", h.addrs[s.family], i < len(ready), i >= len(ready))
		if h.node != 0 {
			text += fmt.Sprint(", nodeName: n", h.node)
		}
		if h.isPod() {
			text += fmt.Sprintf(", targetRef: {kind: Pod, namespace: default, name: %s}", h)
		}
		list = append(list, "{"+text+"}")
	}
	return "[" + strings.Join(list, ", ") + "]"
}

func (w *twin) changeBackends(s *scenario) {
	s.eachService(func(name string, _ int, _ way) {
		w.request(http.MethodPatch, apiSlices+"/"+name, "endpoints: %s", s.endpointList(true))
	})
}

func (w *twin) deleteServices(s *scenario) {
	s.eachService(func(name string, _ int, _ way) {
		w.request(http.MethodDelete, apiSlices+"/"+name, "")
		w.request(http.MethodDelete, apiServices+"/"+name, "")
	})
}

// awaitObjects returns when all nodes serve the earlier changes. Watches keep their order, so a
// newer Service shows that. A second one shows that the work for the first has ended, such as
// kube-proxy's removal of stale UDP flows.
func (w *twin) awaitObjects() {
	for _, backend := range []host{pods[1], pods[3]} {
		var probes []*scenario
		for family := range 2 {
			probes = append(probes, &scenario{family: family, client: outside, backends: []host{backend}, ways: []way{nodePort1, nodePort2}, transport: tcp})
			w.createServices(probes[family])
		}
		for _, s := range probes {
			for _, c := range w.clusters {
				await(w.t, c.name+": "+s.String(), func() error { return c.serves(s) })
			}
			defer w.deleteServices(s)
		}
	}
}

// serves tries the node ports of a probe from outside, and their cluster IPs from the pods of those nodes.
func (c *cluster) serves(probe *scenario) error {
	for i := range nodes {
		fromPod := *probe
		fromPod.client, fromPod.ways = pods[2*i], []way{clusterIP, clusterIP}
		for _, s := range []*scenario{probe, &fromPod} {
			ctx, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
			conn, err := c.netns(s.client.name).Dial(ctx, "tcp", s.address(i).String())
			if cancel(); err != nil {
				return err
			}
			_ = conn.Close()
		}
	}
	return nil
}
