//go:build kube

package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Unlike the first ingress controller, this one has no host network, so the rule for nodes does not admit it.
var traefik = workload{name: "traefik/traefik", node: 2, labels: release("traefik"), tasks: "serve,,:8000 each,backends,"}

// No rule of shop names the ports of these.
var (
	portal = workload{name: "shop/portal", node: 1, labels: release("portal"), tasks: "announce,backends,:3000 announce,metrics,:9102"}
	solver = workload{name: "shop/cm-acme-http-solver-x4k7p", kind: "Pod", node: 1,
		labels: "acme.cert-manager.io/http01-solver=true", tasks: "announce,backends,:8089"}
)

// trustPlatform is a subtest whose output does not count among the words of the month. It needs all nodes.
func (m *month) trustPlatform() {
	whole, output := m.t, m.weirOutput
	defer func() { m.t, m.weirOutput = whole, output }()

	whole.Run("a new namespace and a trusted platform", func(t *testing.T) {
		m.t = t
		m.closeNewNamespace()
		m.openNewPorts()
		m.checkCalls(t.Name())
	})
}

// closeNewNamespace installs the controller, which raises the gauge of the alert, and runs the alert's command.
func (m *month) closeNewNamespace() {
	m.addNamespaces("traefik")
	m.create(traefik)
	m.must("kubectl -n traefik rollout status deployment --timeout=4m")

	scrape := fmt.Sprintf("page=$(nsenter --net=%s curl --noproxy '*' -fsS http://127.0.0.1:9962/metrics)", m.nodes[2].netns)
	m.eventually(scrape + ` && grep -Fx 'weir_open_pods{cause="no-policy",pod_namespace="traefik"} 1' <<<"$page"`)
	status, _ := m.userTries("weir status --live") // a warning may change its exit code
	assert.Contains(m.t, status, "open: all pods may call traefik (no policy);")

	rules, err := os.ReadFile(filepath.Join(tree, "install/monitoring/rules.yaml"))
	require.NoError(m.t, err)
	command := regexp.MustCompile(`(?s)alert: WeirPodsOpen.*?Run (weir policy suggest [^,]+),`).FindSubmatch(rules)
	require.NotNil(m.t, command)

	m.user(string(command[1]))
	m.checkAndApply()
	m.eventually(scrape + ` && ! grep ^weir_open_pods <<<"$page"`)
}

// openNewPorts trusts the controller and Prometheus. Then it adds a route, a solver of cert-manager and a port for metrics.
func (m *month) openNewPorts() {
	m.user(m.readmeCommand("policy suggest") + " --trust traefik/traefik,monitoring/prometheus")
	m.checkAndApply()
	m.awaitPolicies()

	begin := time.Now()
	m.expose(frontend{name: portal.name, selector: portal.labels, ports: "80:3000", routed: true})
	m.create(portal, solver)
	m.awaitAnswers(begin, portal, solver)

	ports := []string{m.address(portal.name, 3000), m.address(portal.name, 9102), m.address(solver.name, 8089)}
	assert.Empty(m.t, m.reached(m.runningPods("intruder/")[0], ports...), "only the trusted clients should reach the new ports")
}
