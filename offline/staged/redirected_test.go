package staged

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

const agentWithFrontends = `
{apiVersion: v1, kind: Pod, metadata: {name: agent, namespace: tools, labels: {app: agent}},
  spec: {containers: [{ports: [{containerPort: 8080, hostPort: 9020}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: agent, namespace: tools},
  spec: {type: LoadBalancer, selector: {app: agent}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]},
  status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}}}
---
{apiVersion: v1, kind: Service, metadata: {name: manual, namespace: tools},
  spec: {type: LoadBalancer, ports: [{port: 80}]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.10}]}}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: manual, namespace: tools, labels: {kubernetes.io/service-name: manual}},
  endpoints: [{addresses: [10.0.1.2]}]}`

// sighting is a row of a call that the pod web makes.
type sighting struct {
	at      gen.Direction
	to      gen.EventPeer
	service string
}

func recordOfWeb(t *testing.T, all []sighting) *history.Record {
	web := gen.EventPeer{IP: "10.0.0.1", Workload: "Deployment/web", Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}}
	record := &history.Record{Until: time.Now()}
	for _, s := range all {
		event := gen.Event{Time: record.Until, Verdict: gen.VerdictAllow, Direction: s.at, Proto: "TCP", Source: web, Destination: s.to}
		row, ok := history.RowOf(&event, nil)
		require.True(t, ok)

		row.Example.Service = s.service
		record.Add(row)
	}
	return record
}

func TestACallThatAnotherNodeRedirectsIsJudgedAtEgressByItsFirstAddress(t *testing.T) {
	cluster, err := inventory.Read([]byte(agentWithFrontends))
	require.NoError(t, err)

	agent := gen.EventPeer{IP: "10.0.1.2", Port: 8080, Pod: "tools/agent", Workload: "Pod/agent"}
	agent.Labels = []string{"k8s:app=agent", "k8s:io.kubernetes.pod.namespace=tools"}
	arrival := sighting{at: gen.DirectionIngress, to: agent}
	direct := sighting{at: gen.DirectionEgress, to: agent}
	balancer := sighting{gen.DirectionEgress, gen.EventPeer{IP: "192.0.2.9", Port: 80, Labels: []string{"reserved:world-ipv4"}}, "tools/agent"}
	node := func(port uint16) sighting {
		return sighting{at: gen.DirectionEgress, to: gen.EventPeer{IP: "192.0.2.2", Port: port, Labels: []string{"reserved:remote-node"}}}
	}
	outside := func(address string) sighting {
		return sighting{at: gen.DirectionEgress, to: gen.EventPeer{IP: address, Port: 80, Labels: []string{"reserved:world-ipv4"}}}
	}
	const toFrontends = "{toEntities: [remote-node, world]}"

	for name, c := range map[string]struct {
		recorded []sighting
		egress   string
		cutPorts string
	}{
		"a host port":              {[]sighting{node(9020), arrival}, toFrontends, "[]"},
		"a node port":              {[]sighting{node(30080), arrival}, toFrontends, "[]"},
		"a load balancer":          {[]sighting{balancer, arrival}, toFrontends, "[]"},
		"one without a selector":   {[]sighting{outside("192.0.2.10"), arrival}, toFrontends, "[]"},
		"another outside address":  {[]sighting{outside("192.0.2.11"), arrival}, toFrontends, "[8080]"},
		"the node is denied":       {[]sighting{node(9020), arrival}, payRule, "[9020]"},
		"another port of the node": {[]sighting{node(6443), arrival}, toFrontends, "[8080]"},
		"no row of the client":     {[]sighting{arrival}, toFrontends, "[8080]"},
		"a direct call too":        {[]sighting{node(9020), direct, arrival}, toFrontends, "[8080]"},
	} {
		t.Run(name, func(t *testing.T) {
			check := Check{Record: recordOfWeb(t, c.recorded), Cluster: cluster, Staged: policyOfWeb(t, c.egress)}
			check.StartedAt = func(inventory.Pod) time.Time { return time.Time{} }
			r, err := check.Run()
			require.NoError(t, err)

			var ports []int
			for _, d := range r.Disruptions {
				require.Equal(t, Cut, d.Effect)
				ports = append(ports, d.Port)
			}
			require.Equal(t, c.cutPorts, fmt.Sprint(ports))
		})
	}
}

func TestABackendThatAdmitsOnlyNodesCutsThePodsBehindItsNodePort(t *testing.T) {
	cluster, err := inventory.Read([]byte(agentWithFrontends))
	require.NoError(t, err)

	node := gen.EventPeer{IP: "192.0.2.2", Port: 30080, Labels: []string{"reserved:remote-node"}}
	agent := gen.EventPeer{IP: "10.0.1.2", Port: 8080, Pod: "tools/agent", Workload: "Pod/agent"}
	agent.Labels = []string{"k8s:app=agent", "k8s:io.kubernetes.pod.namespace=tools"}
	record := recordOfWeb(t, []sighting{{at: gen.DirectionEgress, to: node}})
	record.Nodes = []history.Coverage{{Modes: map[string]string{"shop": "enforce", "tools": "enforce"}}}
	event := gen.Event{Time: record.Until, Verdict: gen.VerdictAllow, Direction: gen.DirectionIngress, Proto: "TCP", Source: node, Destination: agent}
	arrival, _ := history.RowOf(&event, nil)
	record.Add(arrival)

	for entity, want := range map[string]string{"remote-node": "[shop/web cut in tools]", "all": "[]"} {
		objects, err := k8s.Decode([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: agent, namespace: tools},
  spec: {endpointSelector: {}, ingress: [{fromEntities: [`+entity+`]}]}}`), "agent.yaml")
		require.NoError(t, err)
		sketch := simulate.Sketch{Cluster: "default"}
		sketch.Policies, err = k8s.TranslateAll(objects, k8s.Options{})
		require.NoError(t, err)

		check := Check{Record: record, Cluster: cluster, InForce: sketch, Staged: sketch}
		check.StartedAt = func(inventory.Pod) time.Time { return time.Time{} }
		r, err := check.Run()
		require.NoError(t, err)

		var lines []string
		for _, d := range r.Disruptions {
			lines = append(lines, d.From+" "+d.Effect+" in "+d.Namespace)
		}
		require.Equal(t, want, fmt.Sprint(lines))
	}
}
