package cmd

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABrokenRouteNamesItsCauseWithoutTheFix(t *testing.T) {
	const ingress = `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: www}, spec: {defaultBackend: {service: {name: db, port: {number: 80}}}}}`
	withPort := func(port string) string {
		service := `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [` + port + `]}}`
		return service + "\n---\n" + ingress + "\n---\n" + webAndDB
	}

	for name, c := range map[string]struct{ port, want string }{
		"another port": {`{port: 81}`, "Service default/db has no port 80/TCP"},
		"a wrong port": {
			`{port: 80, protocol: "one; two"}`,
			`the ports of Service default/db are not known: new/a.yaml:1: spec.ports[0].protocol: "one; two" is not known`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, "old/a.yaml", withPort(`{port: 80}`), "new/a.yaml", withPort(c.port))
			_, out, errOut := runWeir(t, "policy", "diff", "-o", "json", "old", "new")

			type route struct{ Name, Problem string }
			var answer struct{ Backends []route }
			require.NoError(t, json.Unmarshal([]byte(out), &answer), out+errOut)
			require.Contains(t, answer.Backends, route{"ing:default/www", "Ingress default/www: " + c.want})
			require.Contains(t, answer.Backends, route{"svc:default/db:80/TCP", c.want})
		})
	}
}
