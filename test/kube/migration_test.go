//go:build kube

package kube

import (
	"fmt"
	"regexp"

	"github.com/stretchr/testify/require"
)

const formerAddress = "kubectl get pod -l app=former -o jsonpath={..podIP}"

// startFormerPlugin connects two pods by the plugin bridge. A bare pod pings that of a Deployment, which has a budget.
func (c *cluster) startFormerPlugin() {
	c.must(`echo '{"cniVersion": "1.0.0", "name": "former", "plugins": [{"type": "bridge", "isDefaultGateway": true,
		"ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}]}' >"$NODE/root/etc/cni/net.d/05-former.conflist"`)
	c.t.Cleanup(func() { _, _ = c.try("ip link del cni0") }) // the leak check reports a failure
	c.must(fmt.Sprintf(`kubectl create deployment former --image=%s
		kubectl create poddisruptionbudget former --selector=app=former --min-available=1
		kubectl rollout status deployment/former
		kubectl run pinger --image=%[1]s --overrides='{"spec": {"terminationGracePeriodSeconds": 1}}' --command -- ping -i 0.1 "$(%s)"`, agnhost, formerAddress))
	c.eventually("kubectl logs pinger | grep seq=")
}

// migrate checks that the installation has not disturbed the former pods, and moves them to Weir.
func (c *cluster) migrate() {
	c.eventually(`kubectl exec client -- ping -c1 "$(` + formerAddress + `)"`)
	c.eventually(weir + `status | grep 'pod default/pinger runs on this node'`)
	answers := func() []string { return regexp.MustCompile(`seq=\d+`).FindAllString(c.must("kubectl logs pinger"), -1) }
	c.eventually(fmt.Sprintf("kubectl logs pinger | grep -w seq=%d", len(answers())+1))
	all := answers()
	require.Equal(c.t, fmt.Sprint("seq=", len(all)-1), all[len(all)-1], "pings between the former pods were lost")
	c.t.Logf("none of %d pings between the former pods was lost", len(all))

	require.Regexp(c.t, `default/former\S+ +node1 +blocked .*disruption budget.*\ndefault/pinger +node1 +manual .*\n2 unmanaged pods left`,
		c.must("! PATH= bin/weir check unmanaged --restart --wait=0"))
	c.must("kubectl delete pod pinger; kubectl scale deployment former --replicas=2")
	require.Regexp(c.t, `evicted.*\n0 unmanaged pods left`, c.must("PATH= bin/weir check unmanaged --restart"))
	c.eventually(formerAddress + ` | grep -Ex '(10\.244\.[0-9.]+ ?){2}'`)
	c.must("PATH= bin/weir check unmanaged; kubectl delete deployment,poddisruptionbudget former")
}
