package laptop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestADenialIsOpenWhileTheNextCallWouldFail(t *testing.T) {
	s := newEnforced(t, testutils.Kernel(t, apiserver.Needs()...))

	t.Run("the whole answers are the recorded ones", s.wholeAnswers)
	t.Run("a later success closes the denials of a name and of its bare address", s.successCloses)
	t.Run("a head does not stand in for its replaced worker", s.rolesStayApart)
	t.Run("a deleted Job counts until its namespace is gone", s.deletedJobStays)
	t.Run("task pods that fail in a row keep one denial open until the repair, also after a restart", s.failingTasksStay)
	t.Run("a denial stays open until both ends allow it", s.bothEndsCount)
	t.Run("calls to a removed node do not count, also after a restart", s.removedNodeDoesNotCount)
	t.Run("the server's team hears of a denial, and an administrator mends it from that Event", s.serverTeamHears)
	t.Run("an agent that has waited for the API server names its rows later", s.lateStartNamesRows)
	t.Run("the denials of a departed node are listed and counted until they are mended", s.departedDenialsClose)
}

// requireOpen waits until the list has a number of denials, and compares the status, the metric and the map with it.
func (s *enforced) requireOpen(t *testing.T, count int) (list string) {
	t.Helper()
	list = s.requireListed(t, count)

	// The list has made the agents judge again.
	const sum = " | awk '{sum += $NF} END {print sum + 0}'"
	s.run(t, 0, "weir status --live | grep -o 'open denials: [0-9]*'"+sum, fmt.Sprintf("^%d\n", count))
	s.run(t, 0, "echo '"+s.denialMetrics(t, 0)+"\n"+s.denialMetrics(t, 1)+"'"+sum, fmt.Sprintf("^%d\n", count))
	return list
}

// requireListed is requireOpen for the list and the map alone.
func (s *enforced) requireListed(t *testing.T, count int) (list string) {
	t.Helper()
	list = s.await(t, listDenials, fmt.Sprintf("(?m)^%d open denial", count))

	// A new server has no older record.
	text := s.run(t, 0, `rm -f ui.log; weir ui --live >ui.log 2>&1 & trap "kill $!" EXIT
		until address=$(grep -so 'http://[^ ]*' ui.log); do sleep 0.02; done; curl -sf ${address}api/map`)
	var drawn struct {
		Edges  []struct{ Flow, Denied string }
		Closed map[string]string
	}
	require.NoError(t, json.Unmarshal([]byte(text), &drawn))

	red := 0
	for _, e := range drawn.Edges {
		if e.Denied != "0" && drawn.Closed[e.Flow] == "" {
			red++
		}
	}
	require.Equal(t, count, red, text)
	return list
}

// remove deletes a pod, and returns when both nodes know that.
func (s *enforced) remove(t *testing.T, node int, pod *lab.AttachedPod) {
	require.NoError(t, s.Boxes[node].Detach(t.Context(), pod))
	s.run(t, 0, fmt.Sprintf("kubectl -n %s delete --force pod %s", pod.Namespace, pod.Name))
	for _, b := range s.Boxes {
		s.await(t, fmt.Sprintf("weir why --socket %s %s/%s vault/db:80", b.Socket(), pod.Namespace, pod.Name), "^weir: ")
	}
}

// dismiss writes a deny rule for all calls of the pods with a label.
func (s *enforced) dismiss(t *testing.T, namespace, label string) {
	s.server.Apply(fmt.Sprintf(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: dismissed-%s, namespace: %s},
  spec: {endpointSelector: {matchLabels: {%s}}, egressDeny: [{toEntities: [all]}]}}`, strings.Fields(label)[1], namespace, label))
}

func ownedBy(kind, name string) string {
	return fmt.Sprintf("ownerReferences: [{apiVersion: example.com/v1, kind: %s, name: %s, uid: a, controller: true}]", kind, name)
}

func (s *enforced) successCloses(t *testing.T) {
	api := s.deploy(t, 0, "shop", "api")
	require.False(t, s.reaches(api, payments), "as after a lookup that a restarting agent has missed")
	require.False(t, s.reaches(api, s.lookUp(t, api, "pay.example.test")))
	s.requireOpen(t, 2)

	s.server.Apply(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: pay, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: api}}, egress: [{toFQDNs: [{matchName: pay.example.test}]},
    {toEntities: [cluster], toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]}]}}`)
	s.Boxes[0].Eventually("the call passes", func() bool { return s.reaches(api, s.lookUp(t, api, "pay.example.test")) })

	// This closes the address as its move would, but without waiting for the answer to expire.
	s.run(t, 0, "kubectl -n shop delete cnp pay")
	s.await(t, "weir why --live shop/api "+payments.String()+":80", "^.*: deny")
	s.requireOpen(t, 0)

	require.False(t, s.reaches(api, payments))
	s.requireOpen(t, 1)
	s.dismiss(t, "shop", "app: api")
}

func (s *enforced) rolesStayApart(t *testing.T) {
	start := func(name, role string) *lab.AttachedPod {
		return s.deployWith(t, 0, "blog", name, "labels: {app: ray, role: "+role+"}, "+ownedBy("RayCluster", "ml"))
	}
	start("head", "head")
	worker := start("worker-1", "worker")
	require.False(t, s.reaches(worker, s.db.Addresses[0]))

	s.remove(t, 0, worker)
	s.requireOpen(t, 1)
	start("worker-2", "worker")
	s.requireOpen(t, 1)

	s.server.Apply(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: workers, namespace: vault},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {role: worker}}}]}]}}`)
	s.requireOpen(t, 0)
}

func (s *enforced) deletedJobStays(t *testing.T) {
	s.create(t, "namespaces", "{metadata: {name: preview}}")
	job := s.deployWith(t, 0, "preview", "hook-x7k2p-bq9zt", "labels: {job-name: hook-x7k2p}, "+ownedBy("Job", "hook-x7k2p"))
	require.False(t, s.reaches(job, s.db.Addresses[0]))
	s.remove(t, 0, job)
	s.requireOpen(t, 1)

	// No controller runs that would end the deletion.
	s.run(t, 0, `kubectl delete namespace preview --wait=false
		kubectl get namespace preview -o json | sed 's/^ *"kubernetes"$//' | kubectl replace --raw /api/v1/namespaces/preview/finalize -f -`)
	assert.Contains(t, s.requireOpen(t, 0), "of a deleted namespace")
}

func (s *enforced) bothEndsCount(t *testing.T) {
	const policy = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: blog},
  spec: {podSelector: {matchLabels: {app: both}}, policyTypes: [Egress], egress: [%s]}}`
	s.server.Apply(fmt.Sprintf(policy, "both-isolated", ""))
	s.await(t, "weir policy list --live --node n1", "both-isolated")
	require.False(t, s.reaches(s.deploy(t, 0, "blog", "both"), s.db.Addresses[0]))
	assert.Contains(t, s.requireOpen(t, 1), "at egress,")

	s.server.Apply(fmt.Sprintf(policy, "both-out", "{}"))
	s.await(t, listDenials, "blog/both -> vault/db 80/TCP, at ingress,")

	s.run(t, 0, allowCommand.FindString(s.requireOpen(t, 1))+" | kubectl apply -f -")
	s.requireOpen(t, 0)
}

func (s *enforced) failingTasksStay(t *testing.T) {
	for _, name := range []string{"ledger-sync-bq9ztx7k", "ledger-sync-m4wd82fp", "ledger-sync-zz5hj6rc"} {
		task := s.deployWith(t, 0, "blog", name, "labels: {task: sync, run_id: "+name+"}")
		require.False(t, s.reaches(task, s.db.Addresses[0]))
		s.requireOpen(t, 1)

		s.remove(t, 0, task)
		s.requireOpen(t, 1)
	}
	require.NoError(t, s.Boxes[1].StopAgent())
	s.startAgent(t, s.Boxes[1])

	s.run(t, 0, allowCommand.FindString(s.requireOpen(t, 1))+" | kubectl apply -f -")
	s.requireOpen(t, 0)
}

func (s *enforced) removedNodeDoesNotCount(t *testing.T) {
	scraper := s.deploy(t, 0, "shop", "gateway")
	node := s.nodes[1].Uplink[0].Next()
	s.addNode(t, "leaving", "10.98.0.0/24")
	s.awaitAddress(t, 0, node)
	require.False(t, s.reaches(scraper, node))
	assert.Contains(t, s.requireOpen(t, 1), "shop/gateway -> remote-node")

	s.run(t, 0, "kubectl delete node leaving")
	s.await(t, "weir bpf ipcache --socket "+s.Boxes[0].Socket()+" | grep -cF "+node.String()+"/", "^0")
	require.False(t, s.reaches(scraper, node))
	s.requireOpen(t, 0)

	require.NoError(t, s.Boxes[0].StopAgent()) // which saves its history
	s.startAgent(t, s.Boxes[0])
	s.run(t, 0, "weir flows history --live", `shop/gateway +remote-node .* denied`)
	s.requireOpen(t, 0)
	assert.NotContains(t, s.run(t, 0, "kubectl -n shop get events"), node.String())
}

func (s *enforced) serverTeamHears(t *testing.T) {
	server := s.deploy(t, 1, "network", "backend")
	s.server.Apply(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: network}, spec: {podSelector: {}}}`)
	wanted, other := s.deploy(t, 0, "blog", "controller"), s.deploy(t, 0, "blog", "intruder")
	s.await(t, "weir why --live blog/controller network/backend:80", "^.*: deny")
	s.Boxes[1].Settle()

	require.False(t, s.reaches(wanted, server.Addresses[0]))
	event := s.await(t, eventsOf(server), "denies calls from the namespace blog on 80/TCP. To allow them, an administrator")
	assert.NotContains(t, event, "controller")
	require.False(t, s.reaches(other, server.Addresses[0]))

	command := printing(allowCommand.FindString(event))
	s.grant(t, "team", "list", "pods")
	s.run(t, 2, command+" --as team --agent-namespace network", "an administrator runs this command")

	s.run(t, 0, command+" | kubectl apply -f -")
	s.Boxes[0].Eventually("the call passes", func() bool { return s.reaches(wanted, server.Addresses[0]) })
	assert.Contains(t, s.requireOpen(t, 1), "blog/intruder")
	s.dismiss(t, "blog", "app: intruder")
}

func (s *enforced) lateStartNamesRows(t *testing.T) {
	client, node := s.deploy(t, 0, "blog", "early"), s.Boxes[1]
	box.Sh(t, node.Node(), "nft 'table ip cut { chain out { type filter hook output priority 0; tcp dport 6443 reject with tcp reset; }; }'")
	require.NoError(t, node.StopAgent())
	require.NoError(t, os.Remove(filepath.Join(node.Dir(), "run", "state", "api-server.json.gz"))) // as after a crash
	require.NoError(t, node.StartAgent())

	require.False(t, s.reaches(client, s.db.Addresses[0]))
	s.await(t, "weir observe --since 1m --socket "+node.Socket(), client.Addresses[0].String()+".* denied")
	box.Sh(t, node.Node(), "nft delete table ip cut")
	require.NoError(t, box.WaitReady(node.Socket()))

	s.await(t, listDenials, `blog/early -> vault/db 80/TCP.*\n.*--for blog/deployment/early `)
	require.False(t, s.reaches(client, s.db.Addresses[0]))
	s.requireOpen(t, 1)
	s.dismiss(t, "blog", "app: early")
}

func (s *enforced) departedDenialsClose(t *testing.T) {
	s.startHistoryOperator(t, s.server.Admin)
	s.await(t, "kubectl get weirhistories", "(?s)n1.*n2")
	for _, b := range s.Boxes {
		s.restartAgent(t, b, "--history-copy")
	}
	require.False(t, s.reaches(s.deploy(t, 0, "shop", "scanner"), s.db.Addresses[0]))
	s.requireOpen(t, 1)

	require.NoError(t, s.Boxes[0].StopAgent())
	s.scheduleWith(t, "n2", "shop", "scanner-2", onlyPodOf("scanner"))
	s.run(t, 0, "kubectl delete node n1; kubectl delete pod -A --force --field-selector spec.nodeName=n1")
	list := s.requireListed(t, 1)
	assert.NotContains(t, list, "not judged again")
	s.await(t, "weir status --live", "(?s)n2: .*open denials: 1;")
	assert.Contains(t, s.denialMetrics(t, 1), `{source_namespace="shop"} 1`)

	s.run(t, 0, allowCommand.FindString(list)+" | kubectl apply -f -")
	s.requireListed(t, 0)
	s.await(t, "weir status --live", "n2: ok: all is well")
}
