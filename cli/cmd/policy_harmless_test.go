package cmd

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const gateOnNewOpens = gateOnOpens + " --new-only --skip-remote"

// manifestEdit is a file before and after a change, with the exit code of the gate.
type manifestEdit struct {
	old, now string
	code     int
}

func checkManifestEdits(t *testing.T, beside string, edits map[string]manifestEdit) {
	for name, e := range edits {
		t.Run(name, func(t *testing.T) {
			inChange(t, tree{"all.yaml": beside + e.old}, tree{"all.yaml": beside + e.now})
			policySays(t, gateOnNewOpens, e.code, map[int]string{exitOK: "diff      passed", exitNo: "diff      failed"}[e.code])
		})
	}
}

func TestANewServiceOpensOnlyIfItIsMoreThanANameForPods(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: data}, spec: {type: ClusterIP, selector: {app: db}, ports: [{name: a, port: 80}]}}\n---\n"
	const ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, spec: {defaultBackend: {service: {name: data, port: {number: 80}}}}}\n---\n"
	toService := webPolicy("egress: [{toServices: [{k8sService: {serviceName: data, namespace: default}}]}]")
	with := func(old, now string) string { return strings.Replace(service, old, now, 1) }

	checkManifestEdits(t, shopApp["app/pods.yaml"]+dbPolicy(ingressFromWeb), map[string]manifestEdit{
		"added":             {"", service, exitOK},
		"renamed":           {service, with("name: data", "name: sql"), exitOK},
		"a further port":    {service, with("80}", "80}, {name: b, port: 81}"), exitOK},
		"other backends":    {service, with("app: db", "app: web"), exitNo},
		"a node port":       {"", with("ClusterIP", "NodePort"), exitNo},
		"a load balancer":   {"", with("ClusterIP", "LoadBalancer"), exitNo},
		"an external IP":    {"", with("type: ClusterIP", "externalIPs: [192.0.2.1]"), exitNo},
		"behind an Ingress": {ingress, ingress + service, exitNo},
		"named by a rule":   {toService, toService + service, exitNo},
	})
}

func TestARenamedWorkloadMayChangeAnUnselectedVersionAndServiceAccount(t *testing.T) {
	const format = "{apiVersion: batch/v1, kind: Job, metadata: {name: %[1]s-%[2]s}, spec: {template: " +
		"{metadata: {labels: {app: %[1]s, chart: %[2]s}}, spec: {serviceAccountName: %[2]s}}}}\n---\n"
	v1, v2 := fmt.Sprintf(format, "migrate", "v1"), fmt.Sprintf(format, "migrate", "v2")
	admitting := func(label string) string {
		return webPolicy("ingress: [{fromEndpoints: [{matchLabels: {" + label + "}}]}]")
	}
	byChart, byAccount := admitting("chart: v2"), admitting("io.cilium.k8s.policy.serviceaccount: v2")

	checkManifestEdits(t, webAndDB+dbPolicy(ingressFromWeb), map[string]manifestEdit{
		"a new release":       {v1, v2, exitOK},
		"beside the old one":  {v1, v1 + v2, exitNo},
		"another application": {v1, fmt.Sprintf(format, "export", "v2"), exitNo},
		"a selected version":  {v1 + byChart, v2 + byChart, exitNo},
		"a selected account":  {v1 + byAccount, v2 + byAccount, exitNo},
		"with a new rule":     {v1 + admitting("app: db"), v2 + admitting("app: migrate"), exitNo},
	})
}

func TestAPolicyMayLeaveWithItsWorkloadIfNoUnreadPodCanNeedIt(t *testing.T) {
	const custom = "{apiVersion: example.com/v1, kind: Database, metadata: {name: db}}\n---\n"
	releaseIn := func(namespace string) string {
		return strings.Replace(remoteRelease, "{name: shop}", "{name: shop, namespace: "+namespace+"}", 1)
	}
	db, policy := appNamed("db"), dbPolicy(ingressFromWeb)

	checkManifestEdits(t, appNamed("web")+releaseIn("cache"), map[string]manifestEdit{
		"both are removed":         {db + policy, "", exitOK},
		"the workload stays":       {db + policy, db, exitNo},
		"the workload was unread":  {policy, "", exitNo},
		"beside a remote release":  {db + policy + releaseIn("default"), releaseIn("default"), exitNo},
		"beside a custom resource": {db + policy + custom, custom, exitNo},
		"a release takes over":     {db + policy, releaseIn("data"), exitNo},
	})
}

func TestRenamingAPolicyOfCalicoMattersOnlyInATie(t *testing.T) {
	policy := func(name, action string, order int) string {
		const format = "{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: %s}, " +
			"spec: {order: %d, selector: has(unread), ingress: [{action: %s, source: {selector: has(app)}}]}}\n---\n"
		return fmt.Sprintf(format, name, order, action)
	}
	renamedBeside := func(other string, code int) manifestEdit {
		return manifestEdit{policy("z", "Allow", 1) + other, policy("a", "Allow", 1) + other, code}
	}

	for _, beside := range []string{webAndDB, webAndDB + remoteRelease} {
		checkManifestEdits(t, beside, map[string]manifestEdit{
			"alone":            renamedBeside("", exitOK),
			"the same action":  renamedBeside(policy("m", "Allow", 1), exitOK),
			"another order":    renamedBeside(policy("m", "Deny", 2), exitOK),
			"overtakes a deny": renamedBeside(policy("m", "Deny", 1), exitNo),
		})
	}
}

func TestAMovedOverlayIsNoNewEnvironment(t *testing.T) {
	const overlay = "resources: [../app]\n"
	inChange(t, shopApp.with(".weir.yaml", "root: [prod]").with("prod/kustomization.yaml", overlay).with("staging/kustomization.yaml", overlay), nil)
	require.NoError(t, os.Rename("head/staging", "head/stage"))
	policySays(t, gateOnNewOpens, exitOK, "0 with differences")

	write(t, "head/stage/kustomization.yaml", overlay+`patches: [{target: {kind: NetworkPolicy}, patch: '[{"op": "remove", "path": "/spec/ingress/0/from"}]'}]`)
	policySays(t, gateOnNewOpens, exitNo, "becomes allow")
}

func TestLintDoesNotTakeAnotherShortNameForATypo(t *testing.T) {
	inRepository(t, "gone/all.yaml", appNamed("db")+dbPolicy(ingressFromWeb), "typo/all.yaml", appNamed("db")+appNamed("wbe")+dbPolicy(ingressFromWeb))
	require.NotContains(t, policySays(t, "lint gone", exitNo, "no pod has app=web"), "did you mean")
	policySays(t, "lint typo", exitNo, "did you mean wbe?")
}
