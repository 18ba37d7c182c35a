package suggest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/offline/suggest"
)

func TestAPodThatWasHiddenBehindAnExposedAddressIsAllowedAtTheBackend(t *testing.T) {
	const balancer = `{kind: Service, metadata: {name: gw, namespace: edge},
  status: {loadBalancer: {ingress: [{ip: 192.0.2.21}, {ip: 192.0.2.22, ipMode: Proxy}]}},
  spec: {type: LoadBalancer, externalIPs: [192.0.2.23], selector: {app: gw}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}}`
	cluster := clusterOf(t, balancer)
	arrival := call{from: entity("172.18.0.2", "remote-node"), to: app("edge/gw"), port: 8080}
	translated := call{from: web, to: app("edge/gw"), port: 8080}

	for _, recorded := range []call{
		{from: web, to: entity("192.0.2.21", "world"), port: 80, service: "edge/gw"},
		{from: web, to: entity("172.18.0.3", "remote-node"), port: 30080},
	} {
		assert.Empty(t, cut(t, suggestFor(t, cluster, suggest.Options{}, recorded, arrival), recorded, translated))
		assert.Contains(t, fmt.Sprint(suggestFor(t, nil, suggest.Options{}, recorded, arrival).Warnings), "must admit the calling pods")
	}

	externalIP := call{from: web, to: entity("192.0.2.23", "world"), port: 80}
	assert.Empty(t, cut(t, suggestFor(t, cluster, suggest.Options{}, externalIP, arrival), translated))

	proxy := call{from: web, to: entity("192.0.2.22", "world"), port: 80, service: "edge/gw"}
	assert.NotEmpty(t, cut(t, suggestFor(t, cluster, suggest.Options{}, proxy, arrival), translated))
}
