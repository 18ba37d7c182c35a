package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	releaseElsewhere = "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: cart, namespace: front}}\n---\n"
	operatorsClaim   = "{apiVersion: example.com/v1, kind: Queue, metadata: {name: jobs}}\n---\n"
	gateWithRemote   = gateOnOpens + " --skip-remote --new-only"
)

// policyFor is dbPolicy with another selector.
func policyFor(labels, rules string) string {
	return strings.Replace(dbPolicy(rules), "{app: db}", "{"+labels+"}", 1)
}

func TestAPodIsMadeUpOnlyWhereSomethingUnreadMayMakeIt(t *testing.T) {
	for name, c := range map[string]struct {
		beside   string
		isMadeUp bool
	}{
		"all workloads of the namespace are known": {webAndDB + releaseElsewhere, false},
		"the namespace has no known workload":      {releaseElsewhere, true},
		"a remote chart is beside the workloads":   {webAndDB + strings.Replace(releaseElsewhere, "front", "default", 1), true},
		"a remote chart may be anywhere":           {webAndDB + remoteRelease, true},
		"an operator is beside the workloads":      {webAndDB + releaseElsewhere + operatorsClaim, true},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, tree{"a.yaml": c.beside, "policy.yaml": policyFor("app: queue", ingressFromWeb)}, tree{"policy.yaml": policyFor("app: queue", "ingress: [{}]")})

			require.Equal(t, c.isMadeUp, strings.Contains(policySays(t, "table base", exitOK), "default/queue~"))
			policySays(t, gateWithRemote, exitNo, "diff      failed", "app=queue")
		})
	}
}

func TestLintNamesEachPolicyThatSelectsNoPod(t *testing.T) {
	inRepository(t, "a.yaml", webAndDB+releaseElsewhere,
		"cache.yaml", strings.Replace(policyFor("app: cache", ingressFromWeb), "name: db", "name: cache", 1),
		"queue.yaml", policyFor("app: queue", ingressFromWeb))
	policySays(t, "lint . --skip-remote", exitNo, "cache.yaml:5: WL202 no-subject: no pod has app=cache", "queue.yaml:5: WL202 no-subject: no pod has app=queue")

	write(t, "claim.yaml", operatorsClaim)
	policySays(t, "lint . --skip-remote", exitOK, "cache.yaml:5: WL202 no-subject (note)", "queue.yaml:5: WL202 no-subject (note)")
}

func TestASelectorWithALabelThatItsPodLacksSelectsNoPod(t *testing.T) {
	const noPod = "selects no pod, because default/db lacks version"
	for name, c := range map[string]struct {
		old, now string
		code     int
		says     string
	}{
		"the version rises":           {"app: db, version: v1", policyFor("app: db, version: v2", ingressFromWeb), exitOK, noPod + "\n"},
		"the rule is widened too":     {"app: db, version: v1", policyFor("app: db, version: v2", "ingress: [{}]"), exitNo, noPod},
		"only the rule is widened":    {"app: db, version: v1", policyFor("app: db, version: v1", "ingress: [{}]"), exitNo, noPod},
		"the change breaks it":        {"app: db", policyFor("app: db, version: v1", ingressFromWeb), exitNo, "default/db ingress is no longer isolated"},
		"it leaves an operator's pod": {"app: db, role: backup", policyFor("app: db, version: v1", ingressFromWeb), exitNo, noPod},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, tree{"a.yaml": webAndDB + remoteRelease + operatorsClaim, "policy.yaml": policyFor(c.old, ingressFromWeb)}, tree{"policy.yaml": c.now})

			require.NotContains(t, policySays(t, gateWithRemote, c.code, c.says), "~")
			policySays(t, "table head -o summary", exitOK, "Unprotected: 2 of 2 workloads")
		})
	}
}

func TestAnAllowUnderADenyOfEverythingOpensNothing(t *testing.T) {
	allow := webPolicy("egress: [{toCIDR: [203.0.113.0/24]}]")
	for name, c := range map[string]struct {
		subject, deny string
		code          int
	}{
		"all is denied":             {"{}", "egressDeny: [{toEntities: [all]}]", exitOK},
		"one port is denied":        {"{}", "egressDeny: [{toEntities: [all], toPorts: [{ports: [{port: '25'}]}]}]", exitNo},
		"it is denied to some pods": {"{matchLabels: {app: web}, matchExpressions: [{key: trusted, operator: DoesNotExist}]}", "egressDeny: [{toEntities: [all]}]", exitNo},
	} {
		t.Run(name, func(t *testing.T) {
			deny := "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: deny}, spec: {endpointSelector: " + c.subject + ", " + c.deny + "}}"
			for _, pods := range []string{appNamed("web") + remoteRelease, appNamed("other")} {
				inChange(t, tree{"a.yaml": pods + deny}, tree{"b.yaml": allow})
				policySays(t, gateWithRemote+" --ignore WL202,WL301", c.code, "203.0.113.0/24")
			}
		})
	}
}
