package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func inNamespaceNamed(name string) string {
	return "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + name + "}}"
}

func TestUsualMistakesFailTheChangeThatAddsThem(t *testing.T) {
	cluster := tree{"a.yaml": remoteRelease + webAndDB + appNamed("backend") +
		"{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 80, targetPort: 8080}]}}\n---\n" +
		"{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: monitoring, labels: {app: prometheus}}}"}
	from := func(peers string) string { return dbPolicy("ingress: [{from: [{" + peers + "}]}]") }
	const toDB = "egress: [{toEndpoints: [{matchLabels: {app: db}}], toPorts: [{ports: [{port: '80', protocol: TCP}]}]}]"
	for name, c := range map[string]struct {
		policy, wrong, right, code string
		lint                       int // the exit code without --new-only
	}{
		"a label that the pods lack": {from("podSelector: {matchLabels: {app: backemd}}"), "backemd", "backend", "WL203", exitNo},
		"an unquoted true":           {from("podSelector: {matchLabels: {client: true}}"), "true", "'true'", "validate  failed", exitNo},
		"a name without a DNS rule": {webPolicy("egress: [{toFQDNs: [{matchName: example.com}]}]"), "[{toFQDNs",
			"[{toEntities: [cluster], toPorts: [{ports: [{port: '53'}], rules: {dns: [{matchPattern: '*'}]}}]}, {toFQDNs", "WL503", exitNo},
		"a Service's port at the server": {dbPolicy("ingress: [{from: [{podSelector: {}}], ports: [{port: 80}]}]"), "80", "8080", "WL210", exitOK},
		"a Service's port at the client": {webPolicy(toDB), "80", "8080", "WL210", exitOK},
		"a stray dash":                   {from(inNamespaceNamed("monitoring") + "}, {podSelector: {matchLabels: {app: prometheus}}"), "}, {pod", ", pod", "WL118", exitOK},
		"a misspelt namespace":           {from(inNamespaceNamed("monitrng")), "monitrng", "ingress", "WL211", exitOK},
		"only one end":                   {webPolicy(strings.Replace(toDB, "80", "8080", 1)) + dbPolicy("ingress: []"), "ingress: []", ingressFromWeb, "WL304", exitOK},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, cluster, tree{"p.yaml": c.policy})
			policySays(t, "lint head --skip-remote", c.lint)
			policySays(t, "ci base head --skip-remote --new-only", exitNo, c.code)
			write(t, "head/p.yaml", strings.Replace(c.policy, c.wrong, c.right, 1))
			policySays(t, "ci base head --skip-remote --new-only", exitOK)
		})
	}
}

func TestNotesAboutWhatIsOutsideTheInputAreSummedUp(t *testing.T) {
	metrics := dbPolicy("ingress: [{from: [{" + inNamespaceNamed("monitoring") + "}]}]")
	inRepository(t, "a.yaml", webAndDB+metrics+strings.ReplaceAll(metrics, "db", "web"))
	require.Equal(t, 1, strings.Count(policySays(t, "lint .", exitOK, "monitoring (2 places)"), "WL201"))

	// Selectors are not, because each may be a mistake of its own.
	write(t, "a.yaml", remoteRelease+appNamed("other")+dbPolicy(ingressFromWeb))
	policySays(t, "lint . --skip-remote", exitOK, "a.yaml:9: WL202 no-subject (note)", "a.yaml:10: WL203 no-peer (note)")
}
