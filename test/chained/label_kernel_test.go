package chained

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// labelling is a node whose namespace shop comes from an API server. Its pods and policies come from files.
type labelling struct {
	*runningNode
	api      *apiserver.Server
	stranger *pod
	dropIn   string // path
}

// Each step builds on the last. The allowed connections of shop must work all the time.
func TestALabelSwitchesANamespaceToEnforcementAndBack(t *testing.T) {
	testutils.Needs(t, apiserver.Needs()...)
	l := &labelling{runningNode: startWithoutWeir(t, bridge)}
	l.stranger = l.connect("other", "stranger", "app=stranger")
	l.api = apiserver.Start(t, apiserver.Options{Netns: string(l.Node())})
	l.must(http.MethodPost, nodesPath, "metadata: {name: box}")
	l.must(http.MethodPost, "/api/v1/namespaces", "metadata: {name: shop}")

	dir := t.TempDir()
	l.dropIn = filepath.Join(dir, "other", "90-weir.conf")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "10-other.conflist"), []byte(`{"name": "other", "cniVersion": "1.0.0", "plugins": [{"type": "ptp"}]}`), 0o600))
	l.start("--cni-conf-dir="+dir, "--kubeconfig="+l.api.Admin)

	load := l.startLoad()
	l.step("the label enforces, without a restart or a new identity", l.enforce)
	l.step("an agent that starts without the API server goes on enforcing", l.restartWithoutServer)
	l.step("without the label, the namespace returns to audit", l.returnToAudit)
	l.step("the first pod of a labelled namespace is never audited", l.firstPod)
	l.step("the status and the gauge name what is open", l.openNamespace)
	load.stop()
}

func (l *labelling) must(method, path, body string) {
	l.t.Helper()
	code, answer := l.api.Do(method, path, body)
	require.Less(l.t, code, 300, answer)
}

func (l *labelling) label(value string) {
	l.must(http.MethodPatch, "/api/v1/namespaces/shop", "metadata: {labels: {weir.dev/enforce: "+value+"}}")
}

func (l *labelling) awaitStatus(text string) (status string) {
	l.t.Helper()
	l.Eventually("the status has "+text, func() bool {
		status, _ = l.runWeir("status")
		status = strings.Join(strings.Fields(status), " ")
		return strings.Contains(status, text)
	})
	return status
}

// preparations returns whether weir-cni holds the pods of shop back, the node marks outside clients, and the agent says so.
func (l *labelling) preparations() [3]bool {
	dropIn, _ := os.ReadFile(l.dropIn) // a missing one holds nothing back
	config, err := l.Agent.Config(l.t.Context())
	require.NoError(l.t, err)
	return [3]bool{strings.Contains(string(dropIn), `"shop"`), strings.Contains(l.sh("nft list tables"), ruleset.Table), config.OutsideClientsAreWorld}
}

func (l *labelling) enforce() {
	l.label("'yes'")
	l.awaitStatus("the label weir.dev/enforce=yes of the namespace shop has no effect")
	l.requireReaches()
	require.Equal(l.t, [3]bool{}, l.preparations())
	identity := l.linkOf(l.server).Identity

	l.label("'true'")
	l.awaitStatus("pods in audit: 1, enforced: 2 (in shop)")
	require.Equal(l.t, [3]bool{true, true, true}, l.preparations())
	l.requireDropped("policy-default-deny", l.stranger, l.server.Addrs, 8080)
	require.Equal(l.t, identity, l.linkOf(l.server).Identity)
	require.NotContains(l.t, l.awaitStatus("enforced: 2"), "put-back")
}

func (l *labelling) requireReaches() {
	exchangeAll(l.t, l.inside.open(l.stranger.Netns, l.server.Addrs, 8080))
}

func (l *labelling) restartWithoutServer() {
	attempts := &background{t: l.t}
	ctx := l.t.Context()
	attempts.repeat(0, func() error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		if c, err := l.stranger.Netns.Dial(ctx, "tcp", netip.AddrPortFrom(l.server.Addrs[0], 8080).String()); err == nil {
			return errors.Join(errors.New("the stranger has reached the server"), c.Close())
		}
		return nil
	})

	l.api.Stop()
	require.NoError(l.t, l.StopAgent())
	require.FileExists(l.t, l.dropIn)
	l.start()
	l.awaitStatus("pods in audit: 1, enforced: 2 (in shop)")
	require.Equal(l.t, [3]bool{true, true, true}, l.preparations())

	l.api.Resume()
	attempts.stop()
}

func (l *labelling) returnToAudit() {
	l.label("null")
	l.awaitStatus("pods in audit: 3, enforced: 0")
	l.requireReaches()
	l.Eventually("the node is as before", func() bool { return l.preparations() == [3]bool{} })
}

func (l *labelling) writeNamespace(name, labels string) {
	l.Write(name+".yaml", fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {%s}}}", name, labels))
}

func (l *labelling) firstPod() {
	l.writeNamespace("reports", "weir.dev/enforce: 'true'")
	defer l.del(l.add("reports", "first", "app=first"))

	status, _ := l.runWeir("status")
	require.Contains(l.t, status, "enforced: 1 (in reports)")
	require.Contains(l.t, l.sh("cat %s", l.dropIn), `"reports"`)
}

func (l *labelling) openNamespace() {
	l.restart("--prometheus-serve-addr=9962")
	l.add("reports", "web", "app=web")
	gauge := func() []string {
		_, page, err := httpGet(&pod{Netns: l.Node()}, addrs("127.0.0.1")[0], 9962, "/metrics")
		require.NoError(l.t, err)
		return regexp.MustCompile(`(?m)^weir_open_pods.*`).FindAllString(page, -1)
	}
	suggest := func(namespace string) {
		l.Write("suggested-"+namespace+".yaml", fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy,
  metadata: {namespace: %s, name: suggested-namespace}, spec: {endpointSelector: {}, ingress: [{fromEndpoints: [{}]}]}}`, namespace))
	}
	require.Empty(l.t, gauge(), "no suggested namespace is enforced")

	suggest("other")
	l.writeNamespace("other", "weir.dev/enforce: 'true'")
	require.Contains(l.t, l.awaitStatus("(in other, reports [open])"), "open: all pods may call reports (no policy);")
	require.Equal(l.t, []string{`weir_open_pods{cause="no-policy",pod_namespace="reports"} 1`}, gauge())

	l.writeNamespace("reports", "weir.dev/enforce: 'true', weir.dev/open: 'true'")
	require.NotContains(l.t, l.awaitStatus("(in other, reports [open on purpose])"), "all pods may call")
	require.Empty(l.t, gauge())

	l.writeNamespace("reports", "weir.dev/enforce: 'true'")
	suggest("reports")
	require.NotContains(l.t, l.awaitStatus("(in other, reports)"), "all pods may call")
	require.Empty(l.t, gauge())

	l.Write("chart.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: reports, name: chart},
  spec: {podSelector: {matchLabels: {app: web}}, ingress: [{ports: [{port: 80}]}]}}`)
	require.Contains(l.t, l.awaitStatus("(in other, reports [partly open])"), "reports/web (NetworkPolicy reports/chart allows everybody on 80/TCP")
	require.Equal(l.t, []string{`weir_open_pods{cause="open-rule",pod_namespace="reports"} 1`}, gauge())
}
