package main

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

const metricsPort = 9090

// role is a workload that each team has. One without a port serves nobody.
type role struct {
	name string
	port uint16
}

var roles = []role{{"web", 8080}, {"api", 9000}, {"worker", 0}, {"db", 5432}, {"cache", 6379}, {"report", 0}}

// workload is a Deployment.
type workload struct {
	namespace, name  string
	port             uint16
	addr             netip.Addr
	servers, clients []*workload
	partner          string // a DNS name that it calls; may be empty
}

func (w *workload) String() string { return w.namespace + "/deploy/" + w.name }

// team has a workload for each role, in their order.
type team struct {
	name      string
	workloads []*workload
}

func (t team) web() *workload { return t.workloads[0] }
func (t team) api() *workload { return t.workloads[1] }
func (t team) db() *workload  { return t.workloads[3] }

// estate is a company's cluster. All pods deny by default, and may ask DNS and be scraped.
type estate struct {
	dns, scraper, gateway *workload
	teams                 []team
	all                   []*workload
}

// newEstate makes teams of about so many workloads in all. Each has its own namespace, unless they share one.
func newEstate(workloads int, shareNamespace bool) *estate {
	e := &estate{}
	e.dns = e.add("kube-system", "coredns", 53)
	e.scraper = e.add("monitoring", "prometheus", 9091)
	e.gateway = e.add("ingress", "gateway", 443)

	for i := range max(3, workloads/len(roles)) {
		t := team{name: fmt.Sprintf("team-%03d", i)}
		for _, r := range roles {
			if shareNamespace {
				t.workloads = append(t.workloads, e.add("apps", t.name+"-"+r.name, r.port))
			} else {
				t.workloads = append(t.workloads, e.add(t.name, r.name, r.port))
			}
		}
		e.teams = append(e.teams, t)
	}

	for i, t := range e.teams {
		worker, cache := t.workloads[2], t.workloads[4]
		report := t.workloads[5]
		worker.partner = t.name + ".storage.example.com"

		link(e.gateway, t.web())
		link(t.web(), t.api())
		link(t.api(), t.db(), cache, e.teams[(i+1)%len(e.teams)].api(), e.teams[(i+2)%len(e.teams)].api())
		link(worker, t.db(), cache)
		link(report, t.db())
	}
	return e
}

func (e *estate) add(namespace, name string, port uint16) *workload {
	n := len(e.all)
	w := &workload{namespace: namespace, name: name, port: port, addr: netip.AddrFrom4([4]byte{10, 244, byte(n / 250), byte(2 + n%250)})}
	e.all = append(e.all, w)
	return w
}

func link(client *workload, servers ...*workload) {
	for _, server := range servers {
		client.servers = append(client.servers, server)
		server.clients = append(server.clients, client)
	}
}

// object is a document of YAML.
type object struct {
	kind, namespace, name string
	text                  string
}

func (o object) isPolicy() bool { return strings.HasSuffix(o.kind, "NetworkPolicy") }

func newObject(apiVersion, kind, namespace, name, rest string) object {
	text := fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata:\n  name: %s\n", apiVersion, kind, name)
	if namespace != "" {
		text += "  namespace: " + namespace + "\n"
	}
	return object{kind, namespace, name, text + rest}
}

func networkPolicy(namespace, name, spec string) object {
	return newObject("networking.k8s.io/v1", "NetworkPolicy", namespace, name, "spec:\n"+spec)
}

const deploymentSpec = `spec:
  replicas: 2
  selector:
    matchLabels: {app: %[1]s}
  template:
    metadata:
      labels: {app: %[1]s}
    spec:
      containers:
        - name: main
          image: registry.example.com/%[1]s:1.4.2
          env:
            - {name: LOG_LEVEL, value: info}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          ports:
            - {name: metrics, containerPort: %[2]d}
`

// manifests returns the Deployment, and its Service if it has a port.
func (w *workload) manifests() []object {
	deployment := newObject("apps/v1", "Deployment", w.namespace, w.name, fmt.Sprintf(deploymentSpec, w.name, metricsPort))
	if w.port == 0 {
		return []object{deployment}
	}

	deployment.text += fmt.Sprintf("            - {name: main, containerPort: %d, protocol: %s}\n", w.port, protocolOf(w.port))
	spec := fmt.Sprintf("spec:\n  selector: {app: %s}\n  ports:\n    - {port: %d, protocol: %s}\n", w.name, w.port, protocolOf(w.port))
	return []object{deployment, newObject("v1", "Service", w.namespace, w.name, spec)}
}

func protocolOf(port uint16) types.Proto {
	if port == 53 {
		return types.ProtoUDP
	}
	return types.ProtoTCP
}

// rule allows one port. side is from or to.
func rule(side string, port uint16, peers ...*workload) string {
	text := fmt.Sprintf("    - ports:\n        - {port: %d, protocol: %s}\n      %s:\n", port, protocolOf(port), side)
	var list strings.Builder
	for _, w := range peers {
		fmt.Fprintf(&list, "        - namespaceSelector:\n            matchLabels: {kubernetes.io/metadata.name: %s}\n", w.namespace)
		fmt.Fprintf(&list, "          podSelector:\n            matchLabels: {app: %s}\n", w.name)
	}
	return text + list.String()
}

const partnerSpec = `spec:
  endpointSelector:
    matchLabels: {app: %s}
  egress:
    - toEndpoints:
        - matchLabels: {k8s:io.kubernetes.pod.namespace: kube-system, app: coredns}
      toPorts:
        - ports: [{port: "53", protocol: ANY}]
          rules:
            dns: [{matchPattern: "*"}]
    - toFQDNs: [{matchName: %s}]
      toPorts:
        - ports: [{port: "443", protocol: TCP}]
`

// policies allow the workload's own calls.
func (w *workload) policies() []object {
	spec := "  podSelector:\n    matchLabels: {app: " + w.name + "}\n  policyTypes: [Ingress, Egress]\n"
	if len(w.clients) > 0 {
		spec += "  ingress:\n" + rule("from", w.port, w.clients...)
	}
	if len(w.servers) > 0 {
		spec += "  egress:\n"
	}
	for _, server := range w.servers {
		spec += rule("to", server.port, server)
	}

	all := []object{networkPolicy(w.namespace, w.name, spec)}
	if w.partner != "" {
		all = append(all, newObject("cilium.io/v2", "CiliumNetworkPolicy", w.namespace, w.name+"-partner", fmt.Sprintf(partnerSpec, w.name, w.partner)))
	}
	return all
}

// baseline returns a team's Namespace, and the policies for all its pods.
func (e *estate) baseline(namespace string) []object {
	const everybody = "  podSelector: {}\n  policyTypes: [Ingress, Egress]\n"
	return []object{
		newObject("v1", "Namespace", "", namespace, ""),
		networkPolicy(namespace, "default-deny", everybody),
		networkPolicy(namespace, "platform", everybody+"  ingress:\n"+rule("from", metricsPort, e.scraper)+"  egress:\n"+rule("to", 53, e.dns)),
	}
}

// scrapes is a policy with one peer for each workload, as weir policy suggest writes it.
func (e *estate) scrapes() object {
	spec := "  podSelector: {}\n  policyTypes: [Egress]\n  egress:\n" + rule("to", 53, e.dns) + rule("to", metricsPort, e.all...)
	return networkPolicy(e.scraper.namespace, "scrapes", spec)
}

// test has eleven expectations, which pass.
func (t team) test() object {
	var text strings.Builder
	expect := func(from any, to *workload, verdict string) {
		fmt.Fprintf(&text, "  - {from: %s, to: %s, port: %d, verdict: %s}\n", from, to, to.port, verdict)
	}

	for _, server := range t.workloads {
		for _, client := range server.clients {
			expect(client, server, "allow")
		}
	}
	expect(t.web(), t.db(), "deny")
	expect("world", t.db(), "deny")
	return newObject("weir.net/v1", "PolicyTest", "", t.name, "expect:\n"+text.String())
}

// history has two weeks of the allowed calls at both ends, with probes, scrapes and DNS queries, and a few denials.
func (e *estate) history(now time.Time) *history.Record {
	const queriesPerWorkload = 5

	began := now.AddDate(0, 0, -14)
	record := &history.Record{Until: now, Nodes: []history.Coverage{{Node: "n1", Watched: []history.Interval{{From: began, To: now}}}}}
	ends := map[*workload]*history.End{}
	for _, w := range e.all {
		pod := labels.Pod{Namespace: w.namespace, Cluster: "default", Labels: map[string]string{"app": w.name}}
		ends[w] = &history.End{Labels: labels.PodLabels(pod).Strings(), Workload: "Deployment/" + w.name}
	}

	egress := func(from, to *workload, port uint16) history.Row {
		return history.Row{
			Key:        history.Key{From: ends[from], To: ends[to], Protocol: protocolOf(port), Port: port, Outcome: history.Allowed},
			First:      began.Add(time.Hour),
			Last:       now.Add(-time.Minute),
			Days:       1<<14 - 1,
			ViaService: port != metricsPort,
			Example:    history.Example{FromAddr: from.addr, ToAddr: to.addr, FromPod: from.pod(), ToPod: to.pod()},
		}
	}
	call := func(from, to *workload, port uint16) {
		row := egress(from, to, port)
		record.Add(row)
		row.Ingress = true
		record.Add(row)
	}

	for _, w := range e.all[1:] {
		call(w, e.dns, 53)
		for i := range queriesPerWorkload {
			query := egress(w, e.dns, 53)
			query.Request = history.Request{Protocol: "DNS", Name: fmt.Sprintf("service-%d.%s.svc.cluster.local", i, w.namespace)}
			record.Add(query)
		}
		if w != e.scraper {
			call(e.scraper, w, metricsPort)
		}
		for _, server := range w.servers {
			call(w, server, server.port)
		}

		probe := egress(w, w, metricsPort)
		probe.From, probe.Ingress = &history.End{Labels: []string{"reserved:host"}}, true
		probe.Example.FromAddr, probe.Example.FromPod = netip.MustParseAddr("10.244.0.1"), ""
		record.Add(probe)
	}

	for i := 0; i < len(e.teams); i += 5 {
		t := e.teams[i]
		denied := egress(t.web(), t.db(), t.db().port)
		denied.Outcome = history.Denied
		record.Add(denied)
	}
	return record
}

func (w *workload) pod() string { return w.namespace + "/" + w.name + "-5d8f7c9b6-x7k2p" }
