package suggest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// inWest returns the namesake of a pod in a peer, as an agent reports it.
func inWest(p gen.EventPeer) gen.EventPeer {
	p.IP = strings.Replace(p.IP, "10.244.", "10.2.", 1)
	p.Pod += "@west"
	p.Workload = ""
	p.Labels = strings.Split(strings.Replace(strings.Join(p.Labels, " "), "cluster=default", "cluster=west", 1), " ")
	return p
}

func TestAPeersPodAndItsLocalNamesakeShareNoRights(t *testing.T) {
	web, api, db := app("shop/web"), app("shop/api"), app("shop/db")
	recorded := []call{
		{from: web, to: inWest(api), port: 8080},
		{from: inWest(web), to: db, port: 5432},
		{from: inWest(db), to: api, port: 9000},
		{from: api, to: db, port: 5432},
	}
	namesakes := []call{
		{from: web, to: api, port: 8080},
		{from: web, to: db, port: 5432},
		{from: db, to: api, port: 9000},
		{from: inWest(api), to: db, port: 5432},
		{from: api, to: inWest(db), port: 5432},
	}

	for _, kind := range []string{"", k8s.KindNetworkPolicy} {
		r := suggestFor(t, nil, suggest.Options{Kind: kind}, recorded...)
		assert.Len(t, r.Objects, 3, "one policy for each local workload")
		assert.Empty(t, cut(t, r, recorded...), yamlOf(t, r))
		for _, c := range namesakes {
			assert.NotEmpty(t, cut(t, r, c), "%s -> %s:\n%s", c.from.Pod, c.to.Pod, yamlOf(t, r))
		}
	}
}

func TestACallOfAGlobalServiceWarnsOfAFailover(t *testing.T) {
	global := `{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop, annotations: {service.cilium.io/global: "true"}}, spec: {selector: {app: api}}}`
	const warning = "the Service shop/api has backends in several clusters"
	local := call{from: app("shop/web"), to: app("shop/api"), port: 8080, service: "shop/api"}
	remote := local
	remote.to = inWest(local.to)

	assert.NotContains(t, fmt.Sprint(suggestFor(t, nil, suggest.Options{}, local).Warnings), warning)
	assert.Contains(t, fmt.Sprint(suggestFor(t, clusterOf(t, global), suggest.Options{}, local).Warnings), warning)
	assert.Contains(t, fmt.Sprint(suggestFor(t, nil, suggest.Options{}, remote).Warnings), warning)
}
