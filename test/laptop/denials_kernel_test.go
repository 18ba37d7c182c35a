package laptop

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestLivingUnderEnforcement(t *testing.T) {
	s := newEnforced(t, testutils.Kernel(t, apiserver.Needs()...))

	t.Run("the command of an Event mends its denial", s.eventsMendDenials)
	t.Run("a deny rule and a new label each close a denial, but the deletion of its pod does not", s.denialsClose)
	t.Run("a deny rule at the other end, on another node, closes a denial too", s.otherEndDismisses)
	t.Run("a failed Job stays in the list without its pod", s.failedJobStays)
	t.Run("the search list of an allowed name causes no open denial", s.searchListIsNoDenial)
	t.Run("the pods of a node that has left are no outside addresses", s.departedPodsStayPods)
	t.Run("a new application learns its rules", s.newApplicationLearns)
	t.Run("learning opens no link-local address, and ends at Ctrl-C", s.linkLocalStaysClosed)
	t.Run("shared rules and learning allow the name servers of the record, but only on port 53", s.recordedNameServersAreShared)
	t.Run("learning ends when its terminal closes, and fails if a call stays denied", s.deniedCallFailsLearning)
	t.Run("learning ends at its deadline without the command and the operator", s.deadlineHolds)
	t.Run("the history outlives the agent and its disk", s.historyOutlivesDisk)
	t.Run("a scan causes no flood and hides no denial", s.scanHidesNothing)
	t.Run("a printed command allows only the calls that were printed with it", s.commandsAllowWhatTheyShow)
	t.Run("a setting turns the Events off, and a silent node is no all-clear", s.withoutEventsOrAgent)
	if testmode.Long() { // it builds that release
		t.Run("an agent of 0.5.0 has its denials listed, and forbids learning", s.withOlderAgent)
	}
}

const listDenials = "weir flows denied --live"

var allowCommand = regexp.MustCompile(`weir policy suggest .*`)

// printing makes the command of an Event print new policies, for a cluster without a directory of them.
func printing(command string) string { return strings.TrimSuffix(command, " --into policies") }

func eventsOf(pod *lab.AttachedPod) string {
	return fmt.Sprintf("kubectl -n %s describe pod %s | grep PolicyDenied", pod.Namespace, pod.Name)
}

func (s *enforced) denialMetrics(t *testing.T, node int) string {
	return box.Sh(t, s.Boxes[node].Node(), "curl --noproxy '*' -s %s/metrics | grep ^weir_open_denials", metricsAddr)
}

func (s *enforced) eventsMendDenials(t *testing.T) {
	api, mailer := s.deploy(t, 0, "shop", "api"), s.deploy(t, 0, "shop", "mailer")
	s.run(t, 0, listDenials, "^0 open denials")

	require.False(t, s.reaches(api, s.lookUp(t, api, "pay.example.test")))
	require.False(t, s.reaches(mailer, s.db.Addresses[0]))
	events := s.await(t, eventsOf(api), "pay.example.test on 80/TCP") + s.await(t, eventsOf(mailer), "another namespace on 80/TCP")

	assert.NotRegexp(t, `vault|\bdb\b|n2|`+regexp.QuoteMeta(s.db.Addresses[0].String()), s.run(t, 0, "kubectl -n shop get events -o yaml"))
	s.await(t, eventsOf(s.db), "calls from the namespace shop on 80/TCP")
	assert.NotRegexp(t, `mailer|\bn1\b|`+regexp.QuoteMeta(mailer.Addresses[0].String()), s.run(t, 0, "kubectl -n vault get events -o yaml"))
	s.run(t, 1, listDenials, "shop/api -> pay.example.test 80/TCP, at egress", "shop/mailer -> vault/db 80/TCP, at ingress", "2 open denials")
	assert.NotContains(t, s.run(t, 0, "weir status --live", `(?s)n1: ok: .*open denials: 1;.*n2: .*open denials: 1;`), "all is well")
	assert.Contains(t, s.denialMetrics(t, 1), `{source_namespace="shop"} 1`)

	// No call is repeated before the list is empty, as with a nightly job.
	for _, command := range allowCommand.FindAllString(events, -1) {
		s.run(t, 0, printing(command)+" | kubectl apply -f -")
	}
	s.await(t, listDenials, "^0 open denials")
	assert.NotContains(t, s.run(t, 0, "weir status --live"), "denials")
	assert.NotContains(t, s.denialMetrics(t, 1), "shop")

	s.Boxes[0].Eventually("both calls pass", func() bool {
		return s.reaches(api, s.lookUp(t, api, "pay.example.test")) && s.reaches(mailer, s.db.Addresses[0])
	})
}

func (s *enforced) commandsAllowWhatTheyShow(t *testing.T) {
	web, cache := s.deployIsolated(t, "web"), s.deployIsolated(t, "cache")
	proxy := s.deploy(t, 0, "network", "proxy")
	wanted, foreign := cache.Addresses[0], s.db.Addresses[0]

	require.False(t, s.reaches(web, wanted))
	ofEvent := allowCommand.FindString(s.await(t, eventsOf(web)+" | grep shop/cache", "shop/cache on 80/TCP"))

	// These come after the Event, or have no end in the namespace of the list.
	for _, to := range []netip.Addr{foreign, beyondNode} {
		require.False(t, s.reaches(web, to))
	}
	require.False(t, s.reaches(proxy, wanted))
	require.False(t, s.reaches(proxy, foreign))
	ofList := allowCommand.FindString(s.run(t, 0, "{ "+listDenials+" -n shop || true; } | grep -A1 ^network/proxy"))

	s.run(t, 0, printing(ofEvent)+" | kubectl apply -f -; "+ofList+" | kubectl apply -f -")
	s.Boxes[0].Eventually("the shown calls pass", func() bool { return s.reaches(web, wanted) && s.reaches(proxy, wanted) })
	s.settle()
	assert.False(t, s.reaches(web, foreign))
	assert.False(t, s.reaches(web, beyondNode))
	assert.False(t, s.reaches(proxy, foreign))

	s.run(t, 0, "kubectl -n shop delete --force pod web cache; kubectl -n network delete --force pod proxy")
}

func (s *enforced) denialsClose(t *testing.T) {
	for _, name := range []string{"unwanted", "mislabelled", "deleted"} {
		require.False(t, s.reaches(s.deploy(t, 0, "vault", name), s.db.Addresses[0]))
	}
	s.run(t, 1, listDenials, "3 open denials")

	s.server.Apply(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: unwanted, namespace: vault},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingressDeny: [{fromEndpoints: [{matchLabels: {app: unwanted}}]}]}}`)
	s.run(t, 0, "kubectl -n vault label --overwrite pod mislabelled app=backup; kubectl -n vault delete --force pod deleted")
	s.await(t, "weir why --socket "+s.Boxes[1].Socket()+" vault/deleted vault/db:80", "^weir: ")
	list := s.await(t, listDenials, "^vault/deleted -> .*\n.*\n1 open denial\nnot listed: 1 connection that a deny rule stops")

	s.run(t, 0, allowCommand.FindString(list)+" --dismiss | kubectl apply -f -")
	s.await(t, listDenials, "^0 open denials")
	s.run(t, 2, "weir policy suggest --live --denied --for no/such", "weir flows history lists those that it has")
	s.run(t, 0, "weir flows history", `vault/unwanted +vault/db .* denied`, `vault/deleted +vault/db .* denied`)
}

func (s *enforced) otherEndDismisses(t *testing.T) {
	const policy = "---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: vault}, spec: {endpointSelector: {matchLabels: {app: %s}}, %s}}"
	s.server.Apply(fmt.Sprintf(policy, "isolated", "old", "egress: [{}]"))
	s.await(t, "weir policy list --live --node n1", "isolated")

	old, canary := s.deploy(t, 0, "vault", "old"), s.deploy(t, 0, "vault", "canary")
	require.False(t, s.reaches(old, s.db.Addresses[0]))
	require.False(t, s.reaches(canary, s.db.Addresses[0]))
	s.run(t, 1, listDenials, "old -> vault/db 80/TCP, at egress", "canary -> vault/db 80/TCP, at ingress")

	s.server.Apply(fmt.Sprintf(policy, "no-old", "db", "ingressDeny: [{fromEndpoints: [{matchLabels: {app: old}}]}]"))
	s.server.Apply(fmt.Sprintf(policy, "no-db", "canary", "egressDeny: [{toEndpoints: [{matchLabels: {app: db}}]}]"))
	s.await(t, listDenials, "^0 open denials")

	s.run(t, 0, "kubectl -n vault delete --force pod old canary; kubectl -n vault delete cnp isolated")
}

func (s *enforced) failedJobStays(t *testing.T) {
	job := s.deploy(t, 0, "blog", jobName)
	require.False(t, s.reaches(job, s.db.Addresses[0]))
	s.run(t, 1, listDenials, "--for blog/job/migrate")

	s.run(t, 0, "kubectl -n blog delete --force pod migrate")
	s.await(t, "weir why --socket "+s.Boxes[1].Socket()+" blog/migrate vault/db:80", "^weir: ")
	s.run(t, 1, listDenials, "--for blog/job/migrate")

	s.run(t, 0, "weir policy suggest --live --denied --for blog/job/migrate | kubectl apply -f -")
	s.await(t, listDenials, "^0 open denials")
}

func (s *enforced) searchListIsNoDenial(t *testing.T) {
	s.server.Apply(`---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: one-name, namespace: vault},
  spec: {endpointSelector: {matchLabels: {app: searcher}}, egress: [{toEntities: [cluster],
    toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchName: pay.example.test}, {matchName: db.vault}]}}]}]}}`)
	s.await(t, "weir policy list --live --node n1", "one-name")

	searcher := s.deploy(t, 0, "vault", "searcher")
	for _, name := range []string{"pay.example.test.vault.svc.cluster.local", "pay.example.test.ec2.internal", "pay.example.test.au"} {
		s.lookUp(t, searcher, name)
	}
	s.await(t, listDenials, `^vault/searcher -> .* DNS pay\.example\.test\.au, .*\n  to allow: .*\n1 open denial\n`)

	s.lookUp(t, searcher, "db.vault.svc.cluster.local")
	s.await(t, listDenials, `(?s)DNS db\.vault\.svc\.cluster\.local, .*\n2 open denials\n`)

	// The command waits for nothing, although the proxy reports in batches.
	for _, name := range []string{"new.example.test.vault.svc.cluster.local", "new.example.test.cluster.local", "new.example.test"} {
		s.lookUp(t, searcher, name)
	}
	rules := s.run(t, 0, "weir policy suggest --live --denied --for vault/searcher", `matchName: new\.example\.test\n`)
	assert.NotRegexp(t, `example\.test\..*cluster\.local`, rules)

	s.run(t, 0, "kubectl -n vault delete --force pod searcher; kubectl -n vault delete cnp one-name")
	s.await(t, listDenials, "^0 open denials")
}

// addNode adds a Node without an agent, and returns when n1 knows it.
func (s *enforced) addNode(t *testing.T, name, podCIDR string) {
	s.create(t, "nodes", fmt.Sprintf("{metadata: {name: %s}, spec: {podCIDRs: [%s]}, status: {addresses: [{type: InternalIP, address: %s}]}}",
		name, podCIDR, s.nodes[1].Uplink[0].Next()))
	s.await(t, "weir bpf ipcache --socket "+s.Boxes[0].Socket(), podCIDR)
}

func (s *enforced) departedPodsStayPods(t *testing.T) {
	sentinel := s.deployIsolated(t, "sentinel")
	s.addNode(t, "leaving", "10.98.0.0/24")
	s.run(t, 0, "kubectl delete node leaving")
	s.await(t, "weir bpf ipcache --socket "+s.Boxes[0].Socket()+" | grep -c 10.98.0", "^0")

	require.False(t, s.reaches(sentinel, netip.MustParseAddr("10.98.0.7")))
	s.run(t, 0, "weir flows history --live", "10.98.0.7")
	assert.NotContains(t, s.run(t, 1, listDenials, payments.String()), "10.98.0.7")
	assert.NotContains(t, s.run(t, 0, "weir policy suggest --live --denied --for shop/sentinel", payments.String()), "10.98.0.7")
}

func (s *enforced) scanHidesNothing(t *testing.T) {
	count := 100
	if testmode.Long() {
		count = 1000
	}

	// The targets are only objects, because no packet leaves the scanner's node.
	s.addNode(t, "n3", "10.99.0.0/20")
	var targets []netip.Addr
	for i := range count {
		name := fmt.Sprint("target-", i)
		targets = append(targets, netip.AddrFrom4([4]byte{10, 99, byte(i / 200), byte(10 + i%200)}))
		s.schedule(t, "n3", "shop", name)
		s.reportRunning(t, "shop", name, targets[i])
	}
	s.awaitAddress(t, 0, targets[count-1])

	scanner, late := s.deploy(t, 0, "shop", "scanner"), s.deploy(t, 0, "shop", "late")
	closed := s.deploy(t, 0, "shop", "closed")
	s.server.Apply(`{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed", "namespace": "shop"},
		"spec": {"podSelector": {"matchLabels": {"app": "closed"}}}}`)
	s.await(t, "weir why --live shop/late shop/closed:80", "^.*: deny")
	s.Boxes[0].Settle()

	// The list makes the agent review the denials that it has just got back from its copy.
	s.run(t, 1, listDenials)
	series := regexp.MustCompile(`(?m)^\S+`)
	expected := append(series.FindAllString(s.denialMetrics(t, 0), -1), `weir_open_denials{source_namespace="shop"}`)

	scan(t, scanner, targets[:1], func() {})
	scan(t, scanner, targets, func() { require.False(t, s.reaches(late, closed.Addresses[0])) })
	s.await(t, eventsOf(late), "shop/closed on 80/TCP")

	// Each further scan has news for an Event, so only the limit stops these.
	for i := 1; testmode.Long() && i <= 5; i++ {
		scan(t, scanner, targets[i:], func() { time.Sleep(10 * time.Second) })
	}
	assert.LessOrEqual(t, strings.Count(s.await(t, eventsOf(scanner), "PolicyDenied"), "\n"), 3)
	assert.Subset(t, expected, series.FindAllString(s.denialMetrics(t, 0), -1))

	// The list also has whatever earlier steps have left open, so its whole length says nothing about the scan.
	list := s.run(t, 1, listDenials, "shop/late -> shop/closed 80/TCP, at ingress, [^(]*\n", "shop/scanner -> ")
	ofScan := regexp.MustCompile(`(?m)^.*(scanner|target-|10\.99\.).*$`).FindAllString(list, -1)
	assert.LessOrEqual(t, len(ofScan), 11, "ten denials and their command:\n%s", list)
}

// scan sends a datagram to each of 65,000 ports, which it spreads over the targets.
func scan(t *testing.T, from *lab.AttachedPod, targets []netip.Addr, halfway func()) {
	var c *net.UDPConn
	require.NoError(t, from.Netns.Do(func() (err error) {
		c, err = net.ListenUDP("udp4", nil)
		return err
	}))
	defer func() { _ = c.Close() }()

	for i := range 65_000 {
		_, _ = c.WriteToUDPAddrPort(nil, netip.AddrPortFrom(targets[i%len(targets)], uint16(100+i)))
		if i%500 == 0 {
			time.Sleep(10 * time.Millisecond) // or the kernel would spare the agent most of the events
		}
		if i == 65_000/2 {
			halfway()
		}
	}
}

func (s *enforced) withoutEventsOrAgent(t *testing.T) {
	s.restartAgent(t, s.Boxes[1], "--denial-events=false")
	quiet := s.deploy(t, 1, "blog", "quiet")
	require.False(t, s.reaches(quiet, s.db.Addresses[0]))

	// The same review that sets the metric would write the Event.
	s.Boxes[1].Eventually("the metric has it", func() bool { return strings.Contains(s.denialMetrics(t, 1), `"blog"`) })
	s.run(t, 1, listDenials+" -n blog", "blog/quiet -> vault/db")
	s.run(t, 1, eventsOf(quiet))

	require.NoError(t, s.Boxes[1].KillAgent())
	s.run(t, 2, listDenials+" -n kube-system", "0 open denials on the nodes that answered", "the denials of node n2 are missing")
	s.run(t, 2, "weir policy learn --live blog/quiet --into policies", "that of node n2 does not answer")

	require.NoError(t, s.Boxes[1].StartAgent())
	require.NoError(t, box.WaitReady(s.Boxes[1].Socket()))
}

func (s *enforced) withOlderAgent(t *testing.T) {
	const release = "131f3fd0"
	b := s.Boxes[0]
	b.Record.Agent = filepath.Join(box.FormerBinaries(t, release), "weir-agent")
	s.restartAgent(t, b)

	s.deployIsolated(t, "legacy")
	s.await(t, listDenials, `shop/legacy -> .*not judged again`)
	s.run(t, 2, "weir policy learn --live shop/legacy --into policies", "node n1 .* would ignore the deadline")
}
