//go:build kube

package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const chainedPage = "docs/chained.md"

var (
	// deniedFlows report a failure when they get through.
	deniedFlows = regexp.MustCompile(`: (denied-tcp|denied-http|denied-tls|serve) `)
	// proxiedFlows may be reset when they enter or leave the proxy.
	proxiedFlows = regexp.MustCompile(`^partner\d: `)
)

var chainedChecks = []check{
	{"connections that are older than Weir, and were idle, still work", (*day).checkIdle},
	{"a postStart hook reaches its database", flows("login")},
	{"no allowed connection breaks", flows("http|session|dns|udp|keep-alive|tls")},
	{"nothing denied passes during enforcement", flows("denied-udp|denied-tcp|serve|denied-http|denied-tls")},
}

// trial is a day on flannel, during which Weir comes and goes.
type trial struct {
	*day
	home string // the user's folder
}

func TestChainedDay(t *testing.T) {
	d := trial{startNodesOfDay(t, true, "flannel"), t.TempDir()}
	d.must(fmt.Sprintf("ln -sr install %q", d.home))
	endAudit := d.excuse(deniedFlows)
	d.startLoad()
	defer d.check(chainedChecks) // also if a step ends the test
	d.awaitDeniedFlowsPassing()
	nodes, containers := d.stateOfNodes(), d.containers()

	d.follow("Install")
	d.audit()

	endResets := d.excuse(proxiedFlows)
	d.follow("Enforce one namespace")
	endAudit()
	d.awaitEachFlow()
	endResets()
	d.deploy("hook")
	d.follow("Enforce all")
	d.disturb()

	d.excuse(deniedFlows)
	endResets = d.excuse(proxiedFlows)
	d.follow("Uninstall")
	d.awaitDeniedFlowsPassing()
	endResets()

	d.must("kubectl delete deployment -l stage=hook") // it had Weir's ADD, and gets no DEL
	d.scaleUpAndDown()
	d.checkNoTrace(nodes)
	assert.Equal(t, containers, d.containers(), "no pod has restarted")
}

func (d trial) startLoad() {
	d.rate = 500
	d.precedesWeir = true
	d.serveOutside()
	d.deploy("servers")
	d.deploy("idle")
	d.awaitIdleClients("idle")
	d.deploy("gateway")
	d.deploy("clients")
}

// audit looks at the traffic and writes the policies.
func (d trial) audit() {
	d.eventually(`ls "$NODE/root/etc/cni/net.d/cbr0/90-weir.conf"`)
	d.scaleUpAndDown()
	d.expect(`mkfifo out; { exec `+d.commands(chainedPage, "Watch the map")+`} >out & trap "kill $!" EXIT
		exec <out; read -r _ page _; curl -fsS "${page}api/map"`, "stranger")

	// The day's own policies close its whole namespace, so only the workloads get a suggestion.
	perNamespace := d.commands(chainedPage, "Write policies")
	perWorkload := strings.Replace(perNamespace, "--per-namespace", "--shared", 1)
	d.expect(perNamespace+"rm -rf policies", "default gets no policy")
	d.expect(perWorkload+"kubectl apply --dry-run=server -R -f policies; cat policies/*/*.yaml; rm -r policies/*", "app: client2")

	// The suggestion allows the strangers too. The gateway has looked its server up before Weir could see that.
	reviewed := d.must("helm template test/kube/testdata/day --show-only templates/proxied.yaml") + `
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: gateway},
  spec: {podSelector: {matchLabels: {role: gateway}}, egress: [{to: [{ipBlock: {cidr: 192.0.2.1/32}}], ports: [{port: 80}]}]}}`
	require.NoError(d.t, os.WriteFile(filepath.Join(d.home, "policies", "reviewed.yaml"), []byte(reviewed), 0o600))
	d.expect("set +e\n"+d.commands(chainedPage, "See what enforcement would cut")+"[ $? = 1 ]", `(?s)NAMESPACE.*cut +\S*stranger.*reset +\S*partner`)
	d.awaitDeniedFlowsPassing()
}

// disturb does what must not end enforcement.
func (d trial) disturb() {
	d.t.Log(time.Now().UTC().Format(time.TimeOnly), "an upgrade")
	d.expect("! helm upgrade weir install/chart -n kube-system --set image.tag=other", "--reuse-values")
	d.upgrade()
	d.settle()
	d.t.Log(time.Now().UTC().Format(time.TimeOnly), "deleted agents")
	d.must(`kubectl -n kube-system delete pod -l app.kubernetes.io/name=weir; ls "$NODE/root/etc/cni/net.d/cbr0/90-weir.conf"`)
	d.scaleUpAndDown()
	d.awaitEachFlow()
	assert.NoError(d.t, d.checkWhy())
	assert.NoError(d.t, d.checkWarnings())
	assert.NoError(d.t, d.checkRestarts())
}

// scaleUpAndDown starts and ends a backend on each node. The original ones stay.
func (d trial) scaleUpAndDown() {
	d.must("kubectl annotate --overwrite pods -l role=web controller.kubernetes.io/pod-deletion-cost=1")
	for _, replicas := range []string{"2", "1"} {
		d.must("kubectl scale deployment web1 web2 --replicas=" + replicas)
		d.settle()
	}
}

func (d trial) atHome(script string) string {
	return fmt.Sprintf("PATH=$PWD/bin:$PATH; cd %q; %s", d.home, script)
}

// follow runs a step of the page. It first saves the logs of the agents, which the step may replace.
func (d trial) follow(heading string) {
	_, _ = d.try(`cp -r "$REPORTS"/node*/pods/kube-system_weir* "$REPORTS"`) // at first there are none
	d.t.Log(time.Now().UTC().Format(time.TimeOnly), heading)
	d.t.Log(d.must(d.atHome(d.commands(chainedPage, heading))))
}

// expect runs commands on which the later steps do not depend.
func (d trial) expect(script, output string) {
	out, err := d.try(d.atHome(script))
	d.t.Logf("%s\n%.20000s", script, out)
	assert.NoError(d.t, err)
	assert.True(d.t, regexp.MustCompile(output).MatchString(out), "the output should match %q", output)
}

// excuse lets flows fail from now until end is called.
func (d trial) excuse(flows *regexp.Regexp) (end func()) {
	i := len(d.excuses)
	d.excuses = append(d.excuses, excuse{flows, period{time.Now(), time.Now().AddDate(1, 0, 0)}})
	return func() { d.excuses[i].End = time.Now() }
}

func (d trial) awaitDeniedFlowsPassing() {
	d.awaitMore(deniedFlows.String(), "does not get through", func(t tally) int { return t.excused })
}

func (d trial) awaitEachFlow() {
	d.awaitMore(`: (http|session|dns|udp|keep-alive|tls|denied-\w+) `, "has no right result", func(t tally) int { return t.good })
}

// awaitMore waits until a count of each matching flow has grown by ten.
func (d trial) awaitMore(pattern, problem string, count func(tally) int) {
	before := d.tallies(pattern)
	require.NotEmpty(d.t, before)
	assert.NoError(d.t, poll(2*time.Minute, func() error {
		for name, now := range d.tallies(pattern) {
			if count(now) < count(before[name])+10 {
				return fmt.Errorf("%s %s", name, problem)
			}
		}
		return nil
	}))
}

// containers returns the container id of each workload's pod.
func (d trial) containers() map[string]string {
	ids := map[string]string{}
	for _, p := range d.pods("labelSelector=role") {
		ids[p.Name] = p.Status.ContainerStatuses[0].ContainerID
	}
	return ids
}
