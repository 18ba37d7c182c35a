package laptop

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestAClusterFromALaptop(t *testing.T) {
	s := newScene(t, testutils.Kernel(t, apiserver.Needs()...))
	t.Run("why agrees with packets", s.whyAgreesWithPackets)
	t.Run("why joins the answers for many ends", s.whyJoinsManyEnds)
	t.Run("one agent predicts the other end", s.oneAgentPredictsTheOtherEnd)
	t.Run("the commands of the page", s.followThePage)
	t.Run("a file without a namespace gets that of the context", s.fileGetsTheContextsNamespace)
	t.Run("flows and archives come from all nodes", s.allNodesAnswer)
	t.Run("the commands of a node reach one node or all", s.nodeCommands)
	t.Run("the commands of a node change only the named one", s.nodeChanges)
	t.Run("the connectivity check makes and removes its objects", s.checkWithoutKubectl)
	t.Run("missing rights are named", s.missingRightsAreNamed)
	t.Run("the relay needs no exec", s.relayNeedsNoExec)
	t.Run("host policies and changed headers count", s.hostsAndHeaders)
	t.Run("the JSON for a cluster IP has the directions in which the backends agree", s.clusterIPHasDirections)
	t.Run("an agent that is down leaves its end unknown", s.agentIsDown)
	s.Boxes[0].Eventually("no command is left in the pods", func() bool { return s.kubelet.Running.Load() == 0 })
}

func (s *scene) whyAgreesWithPackets(t *testing.T) {
	denied := 0
	for _, from := range s.Record.Pods {
		for _, to := range s.Record.Pods {
			if from.Name == to.Name {
				continue
			}
			code, verdict := 0, "allow"
			if s.Boxes[0].Try(from.Netns, from.Addresses[0], to.Addresses[0], tcp80) != nil {
				code, verdict, denied = 1, "deny", denied+1
			}
			out := s.run(t, code, fmt.Sprintf("weir why --live -n shop %s %s:http", from.Name, to.Name), "^.* 80/TCP: "+verdict+"\n")
			require.NotContains(t, out, "not checked")
			require.Equal(t, code == 0, strings.Contains(out, "would be denied"))
		}
	}
	require.Equal(t, 4, denied)
}

func (s *scene) whyJoinsManyEnds(t *testing.T) {
	s.run(t, 1, "kubectl weir why -n shop frontend svc:backend:80",
		"^shop/frontend -> svc:shop/backend:80: mixed\n  allow  shop/frontend -> shop/api 80/TCP\n  deny   shop/frontend -> shop/db 80/TCP\n")
	s.run(t, 0, "weir why --live shop/api svc:shop/backend", "ingress of shop/db: allow by NetworkPolicy shop/db")
	s.run(t, 1, "weir why --live world svc:shop/backend", "deny .* -> shop/db 80/TCP")
	s.run(t, 1, "weir why --live shop/batch world:443", ": deny\n")
	s.run(t, 1, "weir why --live shop/frontend shop/db/ICMP", "ICMP: deny\n")
	s.run(t, 2, "weir why --live shop/frontend 10.77.2.200:80", ": unknown\n", "no endpoint with the address")
	s.run(t, 2, "weir why --live 203.0.113.7 198.51.100.1:22", ": unknown\n", "neither end")
	s.run(t, 0, "weir why --live shop/api node:n2:8080", "ingress of shop/db: allow", "HostPort")
	s.run(t, 1, "weir why --live shop/frontend node:n2:8080", "ingress of shop/db: deny")
	s.run(t, 2, "weir why --live nobody shop/db:80", "no running pod default/nobody")
	s.run(t, 2, "weir why --live shop/api shop/nobody:80", "no running pod shop/nobody")
	s.run(t, 2, "weir why --live 12 shop/db:80", "something else on each node")
}

func (s *scene) oneAgentPredictsTheOtherEnd(t *testing.T) {
	n1, n2 := "weir why --socket "+s.Boxes[0].Socket(), "weir why --socket "+s.Boxes[1].Socket()
	s.run(t, 1, n1+" shop/frontend shop/db:80", "^.*: deny\n", "this node's copy .* node n2 enforces it")
	s.run(t, 1, n1+" shop/batch shop/api:80 -o json", `"predictedEgress"`, `"judgedOn": "n2"`)
	s.run(t, 1, n1+" shop/batch shop/db:80", "^.*: deny\n")
	s.run(t, 1, n1+" shop/frontend svc:shop/backend", "^.*: mixed\n")
	s.run(t, 0, n1+" shop/api shop/db:80", "^.*: allow\n")
	s.run(t, 2, n1+" shop/frontend 10.77.2.200:80", "^.*: unknown\n", "runs on node n2", "weir why --live")
	s.run(t, 0, n1+" shop/frontend 203.0.113.1:80", "^.*: allow\n")
	s.run(t, 1, n2+" shop/frontend shop/db:80", "^.*: deny\n")
}

func (s *scene) followThePage(t *testing.T) {
	page, err := os.ReadFile("../../docs/node.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```sh test=TestAClusterFromALaptop\n(.*?)```").FindAllSubmatch(page, -1)
	require.NotEmpty(t, blocks)
	s.run(t, 0, "rm bin/kubectl-weir; mkdir policies")
	for _, block := range blocks {
		for line := range strings.Lines(string(block[1])) {
			s.run(t, strings.Count(line, "(exit 1)"), line)
		}
	}
}

func (s *scene) fileGetsTheContextsNamespace(t *testing.T) {
	s.run(t, 0, `mkdir open; kubectl config view --raw >in-shop
		kubectl config --kubeconfig in-shop set-context --current --namespace shop
		echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open}, spec: {podSelector: {}, ingress: [{}]}}' >open/a.yaml`)

	s.run(t, 1, "weir policy diff --kubeconfig in-shop open", "shop/db.*deny becomes allow")
	require.NotContains(t, s.run(t, 0, "weir policy diff --kubeconfig in-shop -n other open || [ $? = 1 ]"), "shop/open")
}

func (s *scene) allNodesAnswer(t *testing.T) {
	s.run(t, 0, "kubectl weir status --wait 1m", "== n1: .*2 of 2 endpoints", "== n2: .*2 of 2 endpoints")
	s.run(t, 0, "kubectl weir observe --all -n shop", "shop/frontend.* -> shop/db:80 TCP egress allowed", "shop/frontend.* -> shop/db:80 TCP ingress denied")
	require.NotContains(t, s.run(t, 0, "weir observe --live --all -n shop --from-pod front --to-pod db --to-port 80 --protocol tcp -t policy-verdict",
		"shop/frontend.* -> shop/db:80 TCP egress allowed", "shop/frontend.* -> shop/db:80 TCP ingress denied"), "shop/api")
	s.run(t, 1, "kubectl weir why --last denied", "egress of shop/batch: deny", "ingress of shop/api: allow")
	s.run(t, 0, "weir policy suggest --live -n shop", "name: .*frontend", "name: .*db")
	s.run(t, 2, "weir policy suggest --live -n other", "no event is about a pod of the namespace other")
	s.run(t, 0, "weir sysdump --live; weir sysdump show weir-sysdump.zip", "== n1\n", "== n2\n", "endpoints: 2")
	s.run(t, 0, "weir sysdump show weir-sysdump.zip nodes/n2/tables/endpoint.json", "batch")
	require.NotRegexp(t, `batch|\bn2\b|nodes/2`, s.run(t, 0, `weir sysdump --live --redact --node n2
		weir sysdump show weir-sysdump.zip; weir sysdump show weir-sysdump.zip nodes/1/tables/endpoint.json`))
	s.run(t, 2, "weir sysdump --live --node n3", "no agent runs on the node n3")
	s.run(t, 2, "weir observe --live --agent-namespace shop", "no agent of Weir runs in the namespace shop")
}

func (s *scene) missingRightsAreNamed(t *testing.T) {
	const asAnn = " --as ann --agent-namespace network"
	s.run(t, 2, "weir status"+asAnn, "the right to list pods in the namespace network")
	s.run(t, 2, "weir policy lint --as ann", "cannot list .*networkpolicies", "the right to list namespaces in the whole cluster")
	s.grant(t, "ann", "list", "pods")
	for _, command := range []string{"status", "observe", "why shop/api shop/db:80", "sysdump", "policy suggest", "endpoint list", "log show --node n1"} {
		s.run(t, 2, "weir "+command+asAnn, "the right to create pods/exec in the namespace network", "an administrator runs this command")
	}
	s.grant(t, "ann", "create", "pods/exec") // without get, so WebSockets are refused
	s.run(t, 0, "weir why shop/api shop/db:80"+asAnn)
	s.run(t, 0, "weir status"+asAnn, "the right to list nodes in the whole cluster", "== n2: ")
}

func (s *scene) relayNeedsNoExec(t *testing.T) {
	const asBob, flow = "weir observe --all --as bob --agent-namespace network", "shop/db:80 TCP ingress denied"
	s.addPod(t, "relay", "weir-relay", "n1")
	defer s.server.Do("DELETE", "/api/v1/namespaces/network/pods/relay?gracePeriodSeconds=0", "")
	s.run(t, 0, "weir observe --live --all", flow) // the agents stand in for a relay that does not listen

	args := []string{"--listen-address=unix://" + s.kubelet.RelaySocket}
	for i, b := range s.Boxes {
		args = append(args, fmt.Sprintf("--peer=n%d=unix://%s/hubble.sock", i+1, filepath.Dir(b.Socket())))
	}
	apiserver.Run(t, exec.Command(box.Binary(t, "weir-relay"), args...), filepath.Join(t.TempDir(), "log")).Await(t, func() error {
		_, err := os.Stat(s.kubelet.RelaySocket)
		return err
	})
	s.grant(t, "bob", "list", "pods")
	s.run(t, 2, asBob, "the right to create pods/portforward in the namespace network")
	s.grant(t, "bob", "create", "pods/portforward")
	s.run(t, 0, asBob, flow)
	s.grant(t, "bob", "get", "pods/portforward") // for WebSockets
	s.run(t, 0, asBob, flow)
}

func (s *scene) hostsAndHeaders(t *testing.T) {
	s.run(t, 0, "weir why --live shop/api node:n2:22", "no host policy is enforced on the node n2")
	s.Boxes[0].Write("more.yaml", `---
{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: no-ssh},
  spec: {nodeSelector: {}, enableDefaultDeny: {ingress: false}, ingressDeny: [{toPorts: [{ports: [{port: "22", protocol: TCP}]}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: team, namespace: shop}, specs: [
  {endpointSelector: {matchLabels: {app: batch}}, egress: [{toPorts: [{ports: [{port: "81", protocol: TCP}],
    rules: {http: [{headerMatches: [{name: Team, value: jobs, mismatch: ADD}]}]}}]}]},
  {endpointSelector: {matchLabels: {app: frontend}}, ingress: [{toPorts: [{ports: [{port: "81", protocol: TCP}], rules: {http: [{headers: ["Team: jobs"]}]}}]}]}]}
`)
	s.InForce(5) // each of the specs counts
	s.run(t, 1, "weir why --live shop/api node:n2:22", "deny by .*no-ssh")
	s.run(t, 0, "weir why --live shop/batch shop/frontend:81 --http /")
	s.run(t, 1, "weir why --live shop/db shop/frontend:81 --http /", "no HTTP rule matches")
	s.run(t, 1, "weir why --live shop/batch shop/frontend:80", "(?s)egress of.*the other end would still deny.*ingress of.*the other end would still deny")
}

func (s *scene) clusterIPHasDirections(t *testing.T) {
	s.Boxes[0].Write("cluster-ips.yaml", `---
{apiVersion: v1, kind: Service, metadata: {name: back, namespace: shop}, spec: {clusterIP: 10.96.0.10, selector: {tier: back}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop}, spec: {clusterIP: 10.96.0.11, selector: {app: api}, ports: [{port: 80}]}}
`)
	s.run(t, 0, "until weir service get --live shop/back && weir service get --live shop/api; do sleep 0.1; done")

	verdict := func(d *gen.DirectionVerdict) gen.Verdict {
		if d == nil {
			return ""
		}
		return d.Verdict
	}
	onN1 := "--socket " + s.Boxes[0].Socket()
	for _, c := range []struct {
		question        string
		code            int
		egress, ingress gen.Verdict
	}{
		{question: onN1 + " shop/frontend 10.96.0.11:80", egress: "allow", ingress: "allow"},
		{question: onN1 + " shop/frontend 10.96.0.10:80", code: 1, egress: "allow"}, // db denies, and api allows
		{question: "--live shop/frontend 10.96.0.10:80", code: 1, egress: "allow"},
		{question: "--live shop/batch 10.96.0.11:80", code: 1, egress: "deny", ingress: "allow"},
	} {
		var e gen.Explanation
		require.NoError(t, json.Unmarshal([]byte(s.run(t, c.code, "weir why -o json "+c.question)), &e))
		require.NotEmpty(t, e.Parts, c.question)
		require.NotEmpty(t, e.From.Address, c.question)
		require.Equal(t, c.egress, verdict(e.Egress), c.question)
		require.Equal(t, c.ingress, verdict(e.Ingress), c.question)
	}
}

func (s *scene) agentIsDown(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	apiserver.Run(t, s.command(t.Context(), "exec weir observe --live --follow --last 1"), log)
	follows := func(text string) {
		t.Helper()
		require.Eventually(t, func() bool {
			out, _ := os.ReadFile(log)
			return strings.Contains(string(out), text)
		}, time.Minute, 50*time.Millisecond, text)
	}
	follows(" -> ")
	n2 := s.Boxes[1]
	monitorEnded := s.startMonitor(t)
	require.NoError(t, n2.StopAgent())
	require.Contains(t, monitorEnded(), "the connection to the agent of n2 has ended")
	s.run(t, 2, "weir why --live shop/api shop/db:80", "^.*: unknown\n", "no verdict from the node n2: .*the agent does not answer")
	s.run(t, 1, "weir why --live shop/db shop/frontend:80", "^.*: deny\n")
	s.run(t, 2, "weir status --all-nodes", "== n1: .*endpoints are ready", "== n2: unknown")
	s.run(t, 2, "weir endpoint list --live", "== n1\nID ", "== n2: .*the agent does not answer", "no result from n2")
	s.run(t, 2, "weir endpoint get --live pod-name:shop/db -o json", `"node": "n1",\s+"notFound": true`, `"node": "n2",\s+"problem": .*does not answer`)
	s.run(t, 2, "weir config list --live --node n2", "^weir: pod network/weir-n2: the agent does not answer")
	s.run(t, 2, "weir policy suggest --live", "the flows of a node are missing")
	s.kubelet.Sockets.Delete("weir-n2")
	s.run(t, 0, "weir sysdump --live --node n2; weir sysdump show weir-sysdump.zip nodes/n2/logs/agent.log", "only the logs of the node n2", "last words")

	s.kubelet.Sockets.Store("weir-n2", n2.Socket())
	require.NoError(t, n2.StartAgent())
	db, batch := s.Record.Pods[1], s.Record.Pods[3]
	require.Error(t, n2.Try(batch.Netns, batch.Addresses[0], db.Addresses[0], lab.Port{Proto: tcp80.Proto, Port: 4711}))
	follows("shop/db:4711")
}
