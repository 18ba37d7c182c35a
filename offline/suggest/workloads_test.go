package suggest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
)

func TestAPrimaryAndItsReplicaKeepTheirOwnRights(t *testing.T) {
	withRole := func(name, role string) (gen.EventPeer, string) {
		const object = `{kind: Deployment, metadata: {name: %s, namespace: shop},
  spec: {selector: {matchLabels: {app: db, role: %s}}, template: {metadata: {labels: {app: db, role: %[2]s}}}}}`
		return podPeer("shop/"+name+"-0", "Deployment/"+name, map[string]string{"app": "db", "role": role}), fmt.Sprintf(object, name, role)
	}
	primary, primaryObject := withRole("main", "primary")
	replica, replicaObject := withRole("copy", "replica")
	web, admin := app("shop/web"), app("shop/admin")

	// A Service that has both does not make them one workload.
	recorded := []call{
		{from: web, to: primary, port: 5432, service: "shop/db"},
		{from: web, to: replica, port: 5432, service: "shop/db"},
		{from: admin, to: primary, port: 5432},
	}
	cluster := clusterOf(t, primaryObject, replicaObject, service("shop/db", "ports: [{port: 5432}]"))
	r := suggestFor(t, cluster, suggest.Options{}, recorded...)

	assert.Empty(t, cut(t, r, recorded...))
	assert.NotEmpty(t, cut(t, r, call{from: admin, to: replica, port: 5432}))
	assert.NotContains(t, fmt.Sprint(r.Warnings), "may change")
}

func TestAnUnrecordedWorkloadWithTheSameLabelsIsNamed(t *testing.T) {
	const report = `{kind: CronJob, metadata: {name: report, namespace: shop}, spec: {jobTemplate: {spec: {template: {metadata: {labels: {app: web}}}}}}}`
	r := suggestFor(t, clusterOf(t, deployment("shop/web", ""), report), suggest.Options{}, call{from: app("shop/web"), to: app("shop/db"), port: 5432})
	assert.Contains(t, fmt.Sprint(r.Warnings), "no label separates it from CronJob/report")
}
