//go:build kube

package kube

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	page = "docs/kubernetes.md"
	weir = "kubectl -n kube-system exec daemonset/weir -- weir "
)

func TestTheManifestBesideKubeProxy(t *testing.T) {
	c := startCluster(t, "ipv4,ipv6", true, extras{})
	c.startFormerPlugin()
	c.follow("With kube-proxy")
	c.checkPods()
	c.migrate()
	c.checkPortsOfTheNode()
	c.uninstall()
	c.must("kubectl delete -f install/weir.yaml")
	assert.Equal(t, "05-former.conflist\n", c.must(`ls "$NODE/root/etc/cni/net.d"`))
	c.startPod("back", 8079)
	c.must(awaitPods + "back")
	assert.Contains(t, c.must("kubectl get pod back -o jsonpath={.status.podIP}; kubectl delete pod back"), "10.88.0.")
}

func TestTheChartWithoutKubeProxy(t *testing.T) {
	c := startCluster(t, cmp.Or(os.Getenv("FAMILIES"), "ipv4,ipv6"), false, extras{})
	c.follow("Without kube-proxy")
	c.checkPods()

	// Policies and Services go on while the node has no agent.
	c.must(`kubectl -n kube-system delete daemonset weir
		kubectl -n kube-system wait --for=delete pod -l app.kubernetes.io/name=weir --timeout=5m`)
	c.checkPolicy()

	// An upgrade brings the agent back, and replaces the proxy. VALUES has more values for it, such as identityStore=local.
	c.must(`helm upgrade weir install/chart -n kube-system --reuse-values --set "image.pullPolicy=Never${VALUES:+,$VALUES}"
		kubectl -n kube-system rollout status daemonset/weir daemonset/weir-proxy`)
	c.checkPolicy()
	c.eventually(fromNode(service("web", 80)))

	c.t.Log(c.must("PATH= bin/weir check connectivity; bin/weir status --all-nodes"))
	c.checkPortsOfTheNode()
	c.Apply(fmt.Sprintf(policy, ""))

	// The specs wait for each silent denial. The cluster on two subnets runs them with the default.
	c.must(weir + "config set deny-response reject")
	c.eventually(connect("stranger", service("web", 80)) + " 2>&1 | grep REFUSED")
	c.runSpecs()
	c.uninstall()
	c.must("helm uninstall weir -n kube-system")
}

// checkPortsOfTheNode checks a node port and a hostPort: of kube-proxy and portmap, or of Weir. T19: neither gets around
// the policy of web, which allows only the pod client.
func (c *cluster) checkPortsOfTheNode() {
	c.Apply(`{apiVersion: v1, kind: Service, metadata: {name: ports},
  spec: {type: NodePort, ipFamilyPolicy: RequireDualStack, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}`)
	var ways []string
	for _, to := range []string{"192.0.2.2:30080", "192.0.2.2:8080", "[2001:db8::2]:30080", "[2001:db8::2]:8080"} {
		c.eventually(fromNode(to))
		ways = append(ways, "nsenter --net=$OUTSIDE agnhost connect --timeout=3s "+to, connect("stranger", to))
	}
	assert.Equal(c.t, strings.Repeat("TIMEOUT\n", len(ways)), c.must(strings.Join(append(ways, "wait"), timesOut+" & ")))
	c.must("kubectl delete ciliumnetworkpolicy web")
	for _, way := range ways {
		c.eventually(way)
	}
	c.must("kubectl delete service ports")
}

// timesOut follows a command of connect, and succeeds only if its packets were dropped.
const timesOut = " 2>&1 | grep TIMEOUT"

func connect(pod, to string) string {
	return fmt.Sprintf("kubectl exec %s -- /agnhost connect --timeout=3s %s", pod, to)
}

// fromNode fetches a page from the node's network. It uses the agent's pod, because the socket hooks do not see the test's own processes.
func fromNode(to string) string {
	return "kubectl -n kube-system exec daemonset/weir -- timeout 10 wget -O- http://" + to
}

// service is shell text for the cluster IP of a Service, with a port.
func service(name string, port int) string {
	return fmt.Sprintf(`"$(kubectl get service %s -o jsonpath={.spec.clusterIP} | sed '/:/s/.*/[&]/'):%d"`, name, port)
}

// startPod creates a pod that serves port 80. It is ready once the kubelet has reached it.
func (c *cluster) startPod(name string, hostPort int) {
	c.t.Helper()
	c.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %[1]s, labels: {app: %[1]s}}, spec: {terminationGracePeriodSeconds: 1,
  containers: [{name: c, image: %q, command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}],
    ports: [{containerPort: 80, hostPort: %d}], readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1, timeoutSeconds: 10}}]}}`, name, agnhost, hostPort))
}

const awaitPods = "kubectl wait --for=condition=Ready --timeout=4m pod "

const policy = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: web},
  spec: {endpointSelector: {matchLabels: {app: web}}, ingress: [{fromEndpoints: [{matchLabels: {app: client}}]%s}]}}`

const httpPolicy = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: api},
  spec: {endpointSelector: {matchLabels: {app: api}}, ingress: [{fromEndpoints: [{}],
    toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: /public}]}}]}]}}`

// checkPods starts some pods, and checks the parts of an installation that the upstream specs do not use.
func (c *cluster) checkPods() {
	c.eventually("kubectl apply --dry-run=server --validate=false -f - <<<'" + fmt.Sprintf(policy, ", toPort: []") + "' 2>&1 | grep 'policies.weir.dev.*denied'")
	c.Apply(httpPolicy)
	c.Apply(fmt.Sprintf(policy, ""))
	c.eventually(weir + "policy list | grep web")
	c.startPod("web", 8080)
	c.startPod("client", 0)
	c.startPod("stranger", 0)
	c.startPod("api", 0)
	c.must(awaitPods + "web client stranger api")
	c.must("kubectl expose pod web --port=80; kubectl expose pod api --port=80")
	c.checkPolicy()
	c.eventually(connect("client", service("kubernetes", 443)))
	// The router has no route to the pods, so it answers only masqueraded packets.
	c.eventually(`for ip in ${NODE_IPS/,/ }; do kubectl exec client -- ping -c1 ${ip%2}1; done`)
	c.eventually("kubectl get ciliumnetworkpolicy web -o yaml | grep 'type: Valid'")
}

func (c *cluster) checkPolicy() {
	c.t.Helper()
	c.eventually(connect("client", service("web", 80)))
	c.must(connect("stranger", service("web", 80)) + timesOut)
	get := "kubectl exec client -- timeout 60 wget -O- http://" + service("api", 80)
	c.eventually(get + "/public | grep hello")
	c.must(get + "/secret 2>&1 | grep '403 Forbidden'")
}

// uninstall checks that the agent is well and never crashed, removes it, and checks that nothing is left on the node.
func (c *cluster) uninstall() {
	c.eventually(`[ -z "$(kubectl get pods -A --field-selector metadata.namespace!=default,metadata.namespace!=kube-system -o name)" ]`)
	c.eventually(weir + "status")
	c.follow("Check the installation")
	assert.Regexp(c.t, `^[0 ]+$`, c.must(`kubectl -n kube-system get pods -o 'jsonpath={..restartCount}'; cp -r "$REPORTS"/node1/pods/kube-system_* "$REPORTS"`))
	c.follow("Uninstall")
	assert.Empty(c.t, c.must(`cd "$NODE/root"; find var/lib/weir etc/cni opt/cni -mindepth 1 -path '*weir*'
		ip -4 route show table all proto 87; ip -6 route show table all proto 87; ip -o addr show dev lo scope global
		nft list tables | sed -n /weir/p`))
	c.must("kubectl uncordon node1")
}
