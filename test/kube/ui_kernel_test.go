//go:build kube

package kube

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	uiPage     = "docs/flows.md"
	uiPrograms = "agnhost=/agnhost nginx"
	uiPod      = "-n kube-system -l app.kubernetes.io/name=weir-relay"
	uiLog      = "kubectl -n kube-system logs deployment/weir-relay -c ui"
)

// uiCluster is a cluster with the web UI, and the pods of testdata/ui.
type uiCluster struct {
	*cluster
	home string // the user's folder
}

func TestUIWhileWeirOnlyAudits(t *testing.T) {
	c := uiCluster{startCluster(t, "ipv4", true, extras{network: "flannel", stays: true, programs: uiPrograms}), t.TempDir()}
	c.must("helm install weir install/chart -n kube-system --set chained.enabled=true")
	c.turnOn()

	// No pod is admitted yet, but the owner is.
	c.eventually(c.fromPod("stranger", c.service()[0]) + " | grep '403 Forbidden'")
	c.checkPortForward()

	c.admitProxy()
	proxy := c.startProxy(proxyPod{name: "login", upstream: "http://" + c.service()[0]})
	c.browse(proxy)
	c.checkStrangersAreRefused()
	c.checkAForeignHost(proxy)

	c.Stop()
	c.eventually(throughProxy(proxy) + " | grep 'stays closed'")
	c.Resume()
	c.eventually(throughProxy(proxy) + " | grep node1")

	c.checkAReusedAddress(proxy)
	c.checkAProxyOnTheNode()
	c.turnOff()
}

func TestUIWithTwoFamilies(t *testing.T) {
	c := uiCluster{startCluster(t, "ipv4,ipv6", false, extras{stays: true, programs: uiPrograms}), t.TempDir()}
	c.follow("Without kube-proxy")
	c.turnOn()
	c.checkPortForward()
	c.admitProxy()

	// The relay's own port then needs a certificate, and the chart makes no policy.
	for _, secret := range []string{"", "weir-flows-tls"} {
		c.upgrade("relay.serverSecret=" + secret)
		require.Len(t, c.service(), 2)
		for i, address := range c.service() {
			proxy := c.startProxy(proxyPod{name: fmt.Sprint("login", i, secret), upstream: "http://" + address})
			c.eventually(throughProxy(proxy) + " | grep node1")
			if secret == "" {
				c.must(connect("stranger", address) + timesOut)
			} else {
				c.eventually(c.fromPod("stranger", address) + " | grep '403 Forbidden'")
			}
		}
	}
}

// step runs the commands below a heading of the page, in the user's folder.
func (c uiCluster) step(heading string) string {
	return fmt.Sprintf("PATH=$PWD/bin:$PATH; ln -sfr install %[1]q; cd %[1]q\n%s", c.home, c.commands(uiPage, heading))
}

func (c uiCluster) turnOn() {
	c.must("kubectl -n kube-system rollout status daemonset/weir")
	c.must(c.step("Turn it on"))
	c.must("kubectl apply -f test/kube/testdata/ui/workloads.yaml")
	c.startPod("web", 0)
	c.startPod("stranger", 0)
	c.must(awaitPods + "web stranger")
}

func (c uiCluster) turnOff() {
	c.must(c.step("Turn it off"))
	assert.NotRegexp(c.t, "weir-ui|weir-relay", c.must("kubectl get -A -o name deployments,services,networkpolicies,serviceaccounts,roles,rolebindings,clusterroles,clusterrolebindings"))
}

func (c uiCluster) admitProxy() {
	out, err := c.try(c.step("Put it behind your login"))
	require.Error(c.t, err)
	require.Contains(c.t, out, "the namespace auth, which does not exist")

	c.must("kubectl create namespace auth")
	c.must(c.step("Put it behind your login"))
	c.awaitOneUI()
	c.eventually(uiLog + " | grep 'selects no ready pod'")
}

func (c uiCluster) upgrade(values string) {
	c.must("helm upgrade weir install/chart -n kube-system --reuse-values --set " + values)
	c.awaitOneUI()
}

// awaitOneUI waits until the former pod of a rollout is gone.
func (c uiCluster) awaitOneUI() {
	c.must("kubectl -n kube-system rollout status deployment/weir-relay")
	c.eventually(`[ "$(kubectl get pods ` + uiPod + ` -o name | wc -l)" = 1 ]`)
}

// addresses joins each address that kubectl prints with a port.
func (c uiCluster) addresses(kubectl, port string) (all []string) {
	for ip := range strings.FieldsSeq(c.must(kubectl)) {
		all = append(all, net.JoinHostPort(ip, port))
	}
	require.NotEmpty(c.t, all, kubectl)
	return all
}

func (c uiCluster) service() []string {
	return c.addresses("kubectl -n kube-system get service weir-ui -o 'jsonpath={.spec.clusterIPs[*]}'", "80")
}

// fromPod prints the answer to a pod whose headers say that it is the owner.
func (uiCluster) fromPod(pod, address string) string {
	return fmt.Sprintf("kubectl exec %s -- timeout 20 wget -O- --header 'Host: localhost' --header 'X-Forwarded-For: 127.0.0.1' http://%s/api/status 2>&1", pod, address)
}

func throughProxy(address string) string {
	return "curl -sS -m 30 -b login=yes -H 'Host: ops.example.com' http://" + address + "/tools/kept/api/status"
}

// proxyPod is an nginx with the labels that the page names.
type proxyPod struct {
	name        string
	upstream    string
	hostNetwork bool
	certificate bool // that of the Secret weir-ui-client
}

// startProxy returns the address of a ready proxy.
func (c uiCluster) startProxy(p proxyPod) string {
	port, tls := "8000", ""
	if p.certificate {
		port = "8001" // beside the other proxy on the node
		tls = `proxy_ssl_certificate /tls/tls.crt; proxy_ssl_certificate_key /tls/tls.key;
  proxy_ssl_trusted_certificate /tls/ca.crt; proxy_ssl_verify on; proxy_ssl_name weir-ui;`
	}
	text, err := os.ReadFile("testdata/ui/nginx.conf")
	require.NoError(c.t, err)
	config := strings.NewReplacer("PORT", port, "UPSTREAM", p.upstream, "# TLS", tls).Replace(string(text))
	const script = `mkdir -p /var/lib/nginx /etc; echo root:x:0:0::/:/bin/sh >>/etc/passwd; echo root:x:0: >>/etc/group
		printf %s "$CONFIG" >/tmp/nginx.conf; exec nginx -e stderr -c /tmp/nginx.conf`

	c.eventually("kubectl -n auth get serviceaccount default")
	c.Apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: auth, labels: {app: oauth2-proxy}},
  spec: {hostNetwork: %t, terminationGracePeriodSeconds: 1, volumes: [{name: tls, secret: {secretName: weir-ui-client, optional: true}}],
    containers: [{name: nginx, image: %q, command: [sh, -ec, %q], env: [{name: CONFIG, value: %s}], volumeMounts: [{name: tls, mountPath: /tls}],
      readinessProbe: {tcpSocket: {port: %s}, periodSeconds: 1, timeoutSeconds: 10}}]}}`, p.name, p.hostNetwork, agnhost, script, strconv.Quote(config), port))
	c.must(awaitPods + "-n auth " + p.name)
	return c.addresses("kubectl -n auth get pod "+p.name+" -o jsonpath={.status.podIP}", port)[0]
}

func (c uiCluster) browse(proxy string) {
	c.eventually(throughProxy(proxy) + " | grep node1")
	c.t.Log(c.must(`SCREENSHOTS=$REPORTS node cli/ui/shared.test.js "$(command -v chromium-headless-shell)" ` + proxy + " cluster"))
}

func (c uiCluster) checkPortForward() {
	forward := "{ exec " + c.commands(uiPage, "Look at it") + `} >/dev/null & trap "kill $!" EXIT
		curl -fsS -m 30 --retry 10 --retry-connrefused http://localhost:8080/api/status | grep node1
		curl -sS -m 30 -H 'Host: foreign.example.net:8080' http://localhost:8080/api/status | grep 'not served under this host name'`
	c.eventually(forward)
}

// checkStrangersAreRefused needs audit mode, in which their packets arrive.
func (c uiCluster) checkStrangersAreRefused() {
	// The labels are those of the proxy, but the namespace is not.
	c.must("kubectl label --overwrite pod stranger app=oauth2-proxy")
	direct := c.addresses("kubectl get pods "+uiPod+" -o 'jsonpath={.items[*].status.podIP}'", "8080")[0]
	for _, address := range []string{direct, c.service()[0]} {
		c.must(c.fromPod("stranger", address) + " | grep '403 Forbidden'")
		c.must("curl -sS -m 30 http://" + address + "/ | grep 'is not the address of a ready pod'") // from the node
	}
	c.must(connect("stranger", strings.Replace(direct, ":8080", ":4245", 1)) + " 2>&1 | grep REFUSED")
	c.must(uiLog + " | grep 'Refused a request'")
}

func (c uiCluster) checkAForeignHost(proxy string) {
	c.must(strings.Replace(throughProxy(proxy), "ops.example.com", "foreign.example.net", 1) + " | grep ui.hosts")
}

// checkAReusedAddress deletes the proxy, and lets host-local give its address to the next pod.
func (c uiCluster) checkAReusedAddress(proxy string) {
	ip := netip.MustParseAddrPort(proxy).Addr()
	c.must(fmt.Sprintf(`kubectl -n auth delete pod login; printf %s >"$NODE/root/var/lib/cni/networks/cbr0/last_reserved_ip.0"`, ip.Prev()))
	c.startPod("heir", 0)
	c.must(awaitPods + "heir")

	require.Equal(c.t, ip.String(), c.must("kubectl get pod heir -o jsonpath={.status.podIP}"))
	c.must(c.fromPod("heir", c.service()[0]) + " | grep '403 Forbidden'")
}

func (c uiCluster) checkAProxyOnTheNode() {
	plain := c.startProxy(proxyPod{name: "plain", upstream: "http://" + c.service()[0], hostNetwork: true})
	c.must(throughProxy(plain) + " | grep 'needs ui.tlsSecret'")

	c.must(c.step("A proxy in the host's network"))
	c.awaitOneUI()
	secure := "https://" + strings.Replace(c.service()[0], ":80", ":443", 1)
	proxy := c.startProxy(proxyPod{name: "certified", upstream: secure, hostNetwork: true, certificate: true})
	c.eventually(throughProxy(proxy) + " | grep node1")
	c.must("curl -ksS -m 30 " + secure + "/api/status 2>&1 | grep 'certificate required'")
}
