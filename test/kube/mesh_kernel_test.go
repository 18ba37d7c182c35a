//go:build kube

package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const meshPage = "docs/mesh.md"

// meshGuide is a reader of the page, with a shop in each cluster.
type meshGuide struct {
	*mesh
	printed string // by the page's commands
}

func TestMeshByTheGuide(t *testing.T) {
	g := &meshGuide{mesh: startMesh(t, extras{})}
	g.must("kubectl config set-cluster east --server=https://127.0.0.1:6443") // as with kind; west needs another address
	g.openShops()
	objects := g.must(meshObjects)
	containers := g.must(weirContainers)

	g.joinAsksFirst()
	require.Equal(t, objects, g.must(meshObjects))

	g.follow("Join")
	require.Equal(t, containers, g.must(weirContainers), "a join restarts nothing")
	g.equalLabelsGainNothing()
	g.firstPacketGainsNothing()

	g.follow("Allow the clients")
	g.eventually(reach("east", "deployment/web", "west", "api"))
	g.must(reach("east", "batch", "west", "api") + timesOut)
	g.eventually(reach("west", "deployment/web", "east", "api"))

	g.follow("Share a Service")
	g.eventually(`kubectl -n shop get endpointslices -l weir.net/peer=west -o name | grep api`)
	require.Equal(t, "east\n", g.must(fmt.Sprintf(askService, "east")))
	require.Equal(t, "west", strings.TrimSpace(lastLine(g.follow("Fail over"))))

	g.gitOpsGivesTheSameObjects()
	g.aRepeatedJoinReplacesAToken()
	token := g.tokenStaysSecret()

	g.follow("Leave")
	g.nothingRemains(objects, token)
}

func TestMeshKeepsTheUpstreamSpecs(t *testing.T) {
	m := startMesh(t, extras{})
	m.join()
	m.east.must(weir + "config set deny-response reject") // the specs wait for each silent denial
	m.east.runSpecs()
	m.must("weir mesh status")
}

// follow runs the commands below a heading.
func (g *meshGuide) follow(heading string) string {
	g.t.Helper()
	out := g.must(g.commands(meshPage, heading))
	g.t.Logf("%s:\n%s", heading, out)
	g.printed += out
	return out
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}

const (
	// meshObjects lists the objects of all kinds that a join creates.
	meshObjects = `for c in east west; do
		kubectl --context $c get -A -o name crd,clusterroles,clusterrolebindings,roles,rolebindings,secrets,serviceaccounts
	done`
	weirContainers = `for c in east west; do
		kubectl --context $c -n kube-system get pods -o jsonpath='{.items[*].status.containerStatuses[*].containerID}'
	done`
	awaitNoOperator = "kubectl -n kube-system wait pod -l app.kubernetes.io/name=weir-operator --for=delete --timeout=2m"
	// askService prints the clusters that answer the client in one of them.
	askService = `ip=$(kubectl --context %[1]s -n shop get service api -o jsonpath={.spec.clusterIP})
		kubectl --context %[1]s -n shop exec deployment/web -- sh -ec "for i in \$(seq 20); do timeout 5 wget -qO- $ip; echo; done" | sort -u`
)

// awaitAnswers waits until just these clusters answer the client in one of them, and no call fails.
func (g *meshGuide) awaitAnswers(context, clusters string) {
	g.t.Helper()
	g.eventually(fmt.Sprintf(`set -o pipefail; said=$(%s); echo $said | grep -x '%s'`, fmt.Sprintf(askService, context), clusters))
}

// addresses is shell text for the addresses of an app's pod, with the port.
func addresses(context, app string) string {
	return fmt.Sprintf(`$(kubectl --context %s -n shop get pod -l app=%s -o jsonpath='{.items[0].status.podIPs[*].ip}' | sed -E 's/\S*:\S*/[&]/; s/\S+/&:8080/g')`, context, app)
}

// reach connects to all addresses of an app's pod. It prints TIMEOUT only if all of them time out.
func reach(context, pod, peer, app string) string {
	return fmt.Sprintf(`(set -f; said=$(for to in %s; do kubectl --context %s -n shop exec %s -- /agnhost connect --timeout=3s $to 2>&1 | head -1 | grep . || echo open; done | sort -u)
		case $said in open) ;; TIMEOUT) echo TIMEOUT; false;; *) echo "the addresses differ, or fail: ${said,,}"; false;; esac)`, addresses(peer, app), context, pod)
}

// openShops starts the pods. api admits web, and inside admits its whole cluster. shared gets its policy later.
func (g *meshGuide) openShops() {
	for _, c := range []*cluster{g.east, g.west} {
		pod := fmt.Sprintf(`{terminationGracePeriodSeconds: 1, containers: [{name: c, image: %q, command: [/agnhost, porter], env: [{name: SERVE_PORT_8080, value: %s}],
			readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}}]}`, agnhost, c.site.context)
		pod = strings.ReplaceAll(pod, "\t", " ")

		documents := []string{
			`{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop}, spec: {selector: {app: api}, ports: [{port: 80, targetPort: 8080}]}}`,
			admit("api", "fromEndpoints: [{matchLabels: {app: web}}]"),
			admit("inside", "fromEntities: [cluster]"),
		}
		for _, app := range []string{"web", "api"} {
			documents = append(documents, fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s, namespace: shop},
  spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, spec: %s}}}`, app, pod))
		}
		for _, app := range []string{"batch", "inside", "shared"} {
			documents = append(documents, fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %[1]s, namespace: shop, labels: {app: %[1]s}}, spec: %s}`, app, pod))
		}

		c.must("kubectl create namespace shop")
		c.eventually("kubectl -n shop get serviceaccount default")
		c.Apply(strings.Join(documents, "\n---\n"))
	}

	for _, c := range []*cluster{g.east, g.west} {
		c.must("kubectl -n shop rollout status deployment; " + awaitPods + "-n shop --all")
	}
}

func admit(app, peers string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %[1]s, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: %[1]s}}, ingress: [{%s}]}}`, app, peers)
}

// joinAsksFirst ends without the policy for the mesh, so that the page's join has nothing to ask.
func (g *meshGuide) joinAsksFirst() {
	for _, c := range []*cluster{g.east, g.west} {
		c.Apply(admit("shared", "fromEntities: [cluster-mesh]"))
	}

	out := g.must("weir mesh join east west </dev/null || echo exit $?")
	g.t.Log(out)
	require.Regexp(g.t, `(?s)shop/shared@west.*nothing was changed.*--yes\nexit 1`, out)
	require.Regexp(g.t, `(?s)join\? \[y/N\].*nothing was changed`, g.must("echo n | script -qc 'weir mesh join east west' /dev/null"))
	g.must("for c in east west; do kubectl --context $c -n shop delete ciliumnetworkpolicy shared; done")

	out = g.must("weir mesh join east west --server west=https://192.0.2.12:1 --timeout 20s || echo exit $?")
	g.t.Log(out)
	require.Regexp(g.t, `(?s)east cannot read west.*--server west=URL.*as they were before\nexit 2`, out)
}

func (g *meshGuide) equalLabelsGainNothing() {
	g.west.Apply(admit("shared", "fromEntities: [cluster-mesh]"))
	g.eventually(reach("east", "deployment/web", "west", "shared"))

	for _, app := range []string{"api", "inside"} {
		g.must(reach("west", "deployment/web", "west", app))
		g.must(reach("east", "deployment/web", "west", app) + timesOut)
	}
}

// firstPacketGainsNothing starts a pod while west's operator is down, so that west cannot know it.
func (g *meshGuide) firstPacketGainsNothing() {
	g.west.must("kubectl -n kube-system scale deployment weir-operator --replicas=0; " + awaitNoOperator)

	var script string
	for _, app := range []string{"api", "inside", "shared"} {
		for _, to := range strings.Fields(g.must("set -f; echo " + addresses("west", app))) {
			script += fmt.Sprintf("echo %s $(/agnhost connect --timeout=3s '%s' 2>&1 && echo open); ", app, to)
		}
	}
	g.east.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: late, namespace: shop, labels: {app: web}},
  spec: {restartPolicy: Never, containers: [{name: c, image: %q, command: [sh, -c, %q]}]}}`, agnhost, script))
	g.must("kubectl -n shop wait pod late --for=jsonpath={.status.phase}=Succeeded --timeout=4m")
	assert.Equal(g.t, "api TIMEOUT\ninside TIMEOUT\nshared open\n", g.must("kubectl -n shop logs late | uniq"))
	g.must("kubectl -n shop delete pod late")

	g.eventually("! weir mesh status --context west >$REPORTS/status; grep 'check that weir-operator runs' $REPORTS/status")
	assert.Regexp(g.t, `(?s)in west: .*check that weir-operator runs.*exit 1`, g.must("weir mesh status --context east || echo exit $?"))
	assert.Contains(g.t, g.east.must("bin/weir mesh status"), "not checked: whether west still reads this cluster", "without the context of west")
	g.west.must("kubectl -n kube-system scale deployment weir-operator --replicas=1")
	g.eventually("weir mesh status --context west")
}

// token returns the token by which west reads east, also as its Secret has it.
func (g *meshGuide) token() (token, encoded string) {
	encoded = g.west.must("kubectl -n kube-system get secret weir-peer-east -o jsonpath={.data.token}")
	require.NotEmpty(g.t, encoded)
	return g.must("base64 -d <<<" + encoded), encoded
}

func (g *meshGuide) aRepeatedJoinReplacesAToken() {
	former, _ := g.token()
	g.must("kubectl -n kube-system delete secret weir-reader-west")
	g.eventually("! " + withToken(former, "get nodes"))

	g.t.Log(g.must("weir mesh join east west"))
	token, _ := g.token()
	g.must(withToken(token, "get nodes"))
}

func (g *meshGuide) tokenStaysSecret() string {
	token, encoded := g.token()
	g.must(withToken(token, "get nodes"))

	seen := g.printed + g.must(`weir sysdump --context west -f "$REPORTS/dump.zip"
		weir sysdump show "$REPORTS/dump.zip" mesh/peers.json
		busybox unzip -p "$REPORTS/dump.zip"
		kubectl --context west -n kube-system logs deployment/weir-operator
		kubectl --context west get weir -o yaml
		weir mesh status --context west -o json
		weir mesh join west east -o yaml
		weir mesh join west east -o json --yes`)
	for _, form := range []string{token, encoded} {
		assert.False(g.t, strings.Contains(seen, form[len(form)-40:]), "an output has the token")
	}
	assert.True(g.t, strings.Contains(g.must("weir mesh join west east -o yaml --secret"), encoded), "the Secret lacks the token")
	return token
}

// withToken is a request to east.
func withToken(token, args string) string {
	return fmt.Sprintf(`kubectl --kubeconfig=/dev/null --server=https://192.0.2.2:6443 --certificate-authority="$NODE/ca.crt" --token=%s %s`, token, args)
}

// gitOpsGivesTheSameObjects leaves, and joins again as the reference says.
func (g *meshGuide) gitOpsGivesTheSameObjects() {
	joined := g.must(meshObjects)
	g.must("weir mesh leave east --context west")

	g.t.Log(g.must(`cd "$REPORTS"` + "\n" + g.commands("docs/mesh.md", "GitOps")))
	g.eventually("weir mesh status --context east && weir mesh status --context west")
	g.eventually(reach("east", "deployment/web", "west", "api"))
	assert.Equal(g.t, joined, g.must(meshObjects))
}

func (g *meshGuide) nothingRemains(objects, token string) {
	assert.Equal(g.t, objects, g.must(meshObjects))
	g.eventually("! " + withToken(token, "get nodes"))

	for c, traces := range map[*cluster]string{g.east: `west\b|10\.2\.|fd00:2:|192\.0\.2\.12\b`, g.west: `east\b|10\.1\.|fd00:1:|192\.0\.2\.2\b`} {
		const state = `ip route show table all; ip -6 route show table all; nft list table inet weir
			for table in ip identity node service; do ` + weir + `$table list -o json; done; ` + weir + `bpf ipcache`
		assert.NotRegexp(g.t, `\b(`+traces+`)`, c.must("kubectl get -A weirendpointslices,weiridentities,endpointslices -o yaml"))
		c.eventually(fmt.Sprintf(`(%s) >"$REPORTS/state"; ! grep -E '\b(%s)' "$REPORTS/state"`, state, traces))
		c.eventually("bin/weir status --all-nodes")
	}
}
