package cmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheGateNamesARouteThatMayPublishPods(t *testing.T) {
	route := func(kind, gateway string) string {
		return fmt.Sprintf(`{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: db},
  spec: {parentRefs: [{name: %s}], rules: [{backendRefs: [{name: db, port: 80}]}]}}`, kind, gateway)
	}
	internal := route("HTTPRoute", "internal")
	annotated := strings.Replace(internal, "{name: db}", "{name: db, annotations: {owner: shop}}", 1)
	shop := webAndDB + dbPolicy(ingressFromWeb) + dbService("")

	for name, c := range map[string]struct{ old, now, want string }{
		"a new route":     {"", route("GRPCRoute", "public"), "GRPCRoute db is new"},
		"another gateway": {internal, route("HTTPRoute", "public"), "HTTPRoute db has changed"},
		"an annotation":   {internal, annotated, ""},
		"a removed route": {internal, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, "base/all.yaml", shop+c.old, "head/all.yaml", shop+c.now)

			code, out, errOut := runWeir(t, "policy", "ci", "base", "head", "--fail-on-diff", "any")
			assert.Equal(t, exitOK, code, errOut)
			if c.want == "" {
				assert.NotContains(t, out+errOut, "not compared")
			} else {
				assert.Contains(t, out+errOut, "not compared: "+c.want)
			}
		})
	}
}
