package suggest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/offline/suggest"
)

func TestACallOfALoadBalancerStaysAllowedOnTheNodeOfItsBackend(t *testing.T) {
	const balancer = `{kind: Service, metadata: {name: gw, namespace: edge}, status: {loadBalancer: {ingress: [{ip: 192.0.2.21}]}},
  spec: {type: LoadBalancer, externalTrafficPolicy: %s, selector: {app: gw}, ports: [{port: 80, targetPort: 8080}]}}`
	const backend = `{kind: Pod, metadata: {name: gw, namespace: edge, labels: {app: gw}}}`
	recorded := call{from: web, to: entity("192.0.2.21", "world"), port: 80, service: "edge/gw"}
	translated := call{from: web, to: app("edge/gw"), port: 8080}
	options := suggest.Options{Namespace: "shop"}

	local := suggestFor(t, clusterOf(t, fmt.Sprintf(balancer, "Local"), backend), options, recorded)
	assert.Empty(t, cut(t, local, recorded, translated))

	masqueraded := suggestFor(t, clusterOf(t, fmt.Sprintf(balancer, "Cluster"), backend), options, recorded)
	assert.NotEmpty(t, cut(t, masqueraded, translated))

	assert.Contains(t, fmt.Sprint(suggestFor(t, nil, options, recorded).Warnings), "externalTrafficPolicy: Local")
}
