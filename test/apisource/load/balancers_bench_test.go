package load

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

const loadBalancers = 50

// BenchmarkLoadBalancers measures changes at 5,000 pods, with and without the setting allow-service-addresses. Each local pod
// has an egress rule for the backends of one load balancer. Run it with -benchtime=1x.
func BenchmarkLoadBalancers(b *testing.B) {
	c := startCluster(b)
	c.grow(b, 5000, false)
	for i := range loadBalancers {
		app := i * appsOfNamespace
		service := fmt.Sprintf("/api/v1/namespaces/%s/services/app-%d", namespaceOf(app), app)
		c.must(b, http.MethodPatch, service, "spec: {type: LoadBalancer}")
		c.must(b, http.MethodPatch, service+"/status", fmt.Sprintf("status: {loadBalancer: {ingress: [{ip: 192.0.2.%d}]}}", 1+i))
	}

	const policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
	const egress = "egress: [{to: [{namespaceSelector: {}, podSelector: {matchLabels: {app: app-0}}}], ports: [{port: 8080}, {port: %d}]}]"
	c.must(b, http.MethodPost, policies, fmt.Sprintf("{metadata: {name: egress}, spec: {podSelector: {}, policyTypes: [Egress], "+egress+"}}", 1))

	egressChange := change{"local-egress", func(c *cluster, n int) error {
		return c.do(http.MethodPatch, policies+"/egress", fmt.Sprintf("spec: {"+egress+"}", 2+n))
	}}
	balancedChange := change{"balanced-slice", func(c *cluster, n int) error { return sliceChange.make(c, n*appsOfNamespace) }}

	// The two agents take turns, because the speed of a machine drifts.
	for round := range 4 {
		setting := fmt.Sprint("allow-service-addresses=", round%2 == 1)
		b.Run(setting, func(b *testing.B) {
			pid := c.startNode(b, "", "--"+setting).Record.AgentPID
			time.Sleep(25 * time.Second) // as in measureChanges
			for _, ch := range []change{sliceChange, balancedChange, policyChange, egressChange, podChange} {
				b.ReportMetric(c.cpuPerChange(b, pid, ch, 150, 40*time.Millisecond), ch.name+"-cpu-ms")
			}
		})
	}
}
