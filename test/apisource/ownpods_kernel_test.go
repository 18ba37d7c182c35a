package apisource

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// startFleet leaves the operator down, so the agents watch all Pods.
func startFleet(t *testing.T) *fleet {
	f := newFleet(t, testutils.Kernel(t, apiserver.Needs()...))
	f.grant(box.Tree(t, "install/weir.yaml"))
	f.startOperator()
	f.startAgents()
	f.killOperator()
	return f
}

func TestAnAgentReadsOnlyThePodsOfItsNode(t *testing.T) {
	f := startFleet(t)
	stop := f.startStreams()
	f.createOddPods()
	answers := f.answers()

	f.startOperator()
	f.awaitScope(true)
	f.readsNoForeignPod()
	require.Equal(t, answers, f.answers())

	f.relabelBesideAStoppedAgent()
	f.relabelBesideASlowOperator()
	stop()
	for _, b := range f.agents {
		require.NotContains(t, b.Warnings(t), "kubernetes-")
	}
}

// createOddPods creates pods that no entry can describe, and gives one that has an entry a workload.
func (f *fleet) createOddPods() {
	const container = "containers: [{name: c, image: i, ports: [{name: http, containerPort: 80%s}]}]"
	f.create(pods, "{metadata: {name: on-host}, spec: {nodeName: n2, hostNetwork: true, "+container+"}}", "")
	f.report("on-host", lab.NodeSpecs(2)[1].Uplink)
	f.create(pods, "{metadata: {name: host-port, labels: {role: server}}, spec: {nodeName: n4, "+container+"}}", ", hostPort: 8080")
	f.report("host-port", addrs("10.77.4.200", "fd00:77:4::200"))
	f.schedule("n2", "pending", "friend", "")
	f.schedule("n2", "ended", "friend", "")
	f.patch(pods+"/ended/status", "status: {phase: Succeeded}")

	f.patch(pods+"/friend-2", `metadata: {labels: {pod-template-hash: abc},
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-abc, uid: u, controller: true}]}`)
	f.await("n1 knows the workload", func() bool {
		return strings.Contains(f.weir("why", "default/deployment/web", "default/server-1:80"), "friend-2")
	})
}

// answers returns what n1 says about the pods of other nodes.
func (f *fleet) answers() (out []string) {
	for _, from := range []string{"foe-2", "friend-4", "deployment/web", "on-host", "pending", "ended"} {
		out = append(out, f.weir("why", "default/"+from, "default/server-1:80"))
	}
	for _, to := range []string{"default/server-2:http", "default/on-host:http", "198.19.0.4:8080"} {
		out = append(out, f.weir("why", "default/friend-1", to))
	}
	return out
}

func (f *fleet) readsNoForeignPod() {
	const annotationBytes = 100_000
	var text strings.Builder
	for text.Len() < annotationBytes {
		text.WriteString(rand.Text()) // it cannot be compressed much
	}

	n1 := f.fronts[0]
	n1.read()
	for _, pod := range []string{"server-2", "friend-2", "foe-3", "friend-4", "on-host", "pending"} {
		f.patch(pods+"/"+pod, "metadata: {annotations: {example.test/text: %s}}", &text)
	}
	f.awaitVerdict(f.runBare("late", "friend"), f.servers[0], true) // so the changes before it have had their time
	require.Less(f.t, n1.read(), annotationBytes/2, "bytes for the changes")

	f.restart(f.n1)
	require.True(f.t, n1.watchesOwnPods())
	require.Less(f.t, n1.read(), annotationBytes, "bytes for a start")
}

func (f *fleet) relabelBesideAStoppedAgent() {
	turncoat := f.run(f.n2, "turncoat", "friend", "")
	f.awaitVerdict(turncoat, f.servers[0], true)
	require.NoError(f.t, f.n2.KillAgent())
	f.patch(pods+"/turncoat", "metadata: {labels: {role: foe}}")
	f.awaitVerdict(turncoat, f.servers[0], false)

	defer f.send(stream{from: turncoat, to: f.servers[0], port: 7005})()
	require.NoError(f.t, f.n2.StartAgent())
	f.awaitReady(f.n2)
	f.await("the operator withdraws its copy", func() bool { return strings.Count(f.do(http.MethodGet, weirSlices, ""), `"default/turncoat"`) == 1 })
}

// relabelBesideASlowOperator lets the operator see the entry with the new labels long before the Pod.
func (f *fleet) relabelBesideASlowOperator() {
	const lag = 5 * time.Second
	caller := f.run(f.n2, "caller", "friend", "")
	f.awaitVerdict(caller, f.servers[0], true)

	operator := f.fronts[len(f.agents)]
	operator.delay("pods", lag)
	defer operator.delay("pods", 0)
	f.patch(pods+"/caller", "metadata: {labels: {role: foe}}")
	f.awaitVerdict(caller, f.servers[0], false)

	defer f.send(stream{from: caller, to: f.servers[0], port: 7006})()
	time.Sleep(lag)
}

func TestNoVerdictChangesWhilePodsComeFromSlices(t *testing.T) {
	f := startFleet(t)
	f.startOperator()
	stop := f.startStreams()
	f.awaitScope(true)

	faults := []func(){f.killAnAgent, f.toggleOperator, f.delayWatches, f.deleteSlices, f.changeStore()}
	for range testmode.Size(2, 8) {
		for _, i := range f.random.Perm(len(faults)) {
			faults[i]()
			time.Sleep(time.Duration(f.random.Int64N(int64(testmode.Size(2*time.Second, 5*time.Second)))))
		}
	}

	// The rounds have left the operator running, and all nodes with the store crd.
	f.awaitVerdict(f.runBare("after", "friend"), f.servers[0], true)
	if testmode.Long() {
		f.awaitScope(true)
		f.killOperator()
		f.awaitVerdict(f.runBare("without-operator", "friend"), f.servers[0], true)
		f.awaitScope(false)
		f.startOperator()
		f.awaitScope(true)
		time.Sleep(30 * time.Second) // until nothing is kept for a lost slice any more
	}
	stop()
}

func (f *fleet) killAnAgent() { f.restart(f.agents[f.random.IntN(len(f.agents))]) }

func (f *fleet) toggleOperator() {
	f.t.Log("the operator stops or starts")
	if f.operator == nil {
		f.startOperator()
	} else {
		f.killOperator()
	}
}

// delayWatches delays each of the watches that say who a pod is, or ends its delay.
func (f *fleet) delayWatches() {
	f.t.Log("the watches get other delays")
	for _, front := range f.fronts {
		for _, resource := range []string{"pods", "weirendpointslices", "weiridentities", "nodes", "namespaces"} {
			front.delay(resource, time.Duration(f.random.IntN(3))*400*time.Millisecond)
		}
	}
}

func (f *fleet) deleteSlices() {
	name := []string{"", "", "/pods", "/pods.0", "/n1-0", "/n2-0", "/n3-0"}[f.random.IntN(7)]
	code, answer := f.api.Do(http.MethodDelete, weirSlices+name, "")
	f.t.Log("deleted:", weirSlices+name)
	require.Contains(f.t, []int{http.StatusOK, http.StatusNotFound}, code, answer)
}

// changeStore returns a fault that takes a node to the store local, and the next time brings it back.
func (f *fleet) changeStore() func() {
	var away *box.Box
	return func() {
		b, store := away, "crd"
		away = nil
		if b == nil {
			b, store = f.agents[1+f.random.IntN(len(f.agents)-1)], "local"
			away = b
		}
		f.t.Log(b.Record.NodeName, "changes to the store", store)
		f.restart(b, fmt.Sprint("--identity-store=", store))
	}
}
