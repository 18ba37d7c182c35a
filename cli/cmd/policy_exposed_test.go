package cmd

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestExposingAServiceOpensOnlyIfItsBackendsAdmitTheOutside(t *testing.T) {
	const objects = `{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db}}},
  {apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: %s, selector: {app: db}, ports: [{port: 5432}]}},
  {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db},
   spec: {podSelector: {matchLabels: {app: db}}, ingress: [%s]}}]}`
	const everybody, onlyPods = "{ports: [{port: 5432}]}", "{from: [{podSelector: {}}]}"

	for _, c := range []struct {
		was, is, rule string
		code          int
	}{
		{"ClusterIP", "LoadBalancer", everybody, exitNo},
		{"ClusterIP", "NodePort", everybody, exitNo},
		{"ClusterIP", "LoadBalancer", onlyPods, exitOK},
		{"LoadBalancer", "ClusterIP", everybody, exitOK},
	} {
		base := migrationFolder(t, map[string]string{"all.yaml": fmt.Sprintf(objects, c.was, c.rule)})
		head := migrationFolder(t, map[string]string{"all.yaml": fmt.Sprintf(objects, c.is, c.rule)})

		code, out, errOut := runWeir(t, "policy", "ci", base, head, "--new-only", "--fail-on-diff", "opens")
		assert.Equal(t, c.code, code, "%v: %s", c, out+errOut)
	}
}
