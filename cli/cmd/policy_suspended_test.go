package cmd

import (
	"fmt"
	"strings"
	"testing"
)

func fluxDeployer(name, path string, suspend bool) string {
	return fmt.Sprintf(`{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: %s, namespace: flux-system},
  spec: {path: %s, prune: true, suspend: %t, sourceRef: {kind: GitRepository, name: flux-system}}}
---
`, name, path, suspend)
}

func TestAPolicyThatMovesToASuspendedKustomizationIsNotJudged(t *testing.T) {
	base := tree{
		".weir.yaml":         "{fail-on-diff: opens}",
		"cluster/all.yaml":   fluxDeployer("team", "./team", false) + fluxDeployer("apps", "./apps", false),
		"team/policies.yaml": fluxDeployer("central", "./policies", false),
		"apps/pods.yaml":     webAndDB,
		"policies/db.yaml":   dbPolicy(ingressFromWeb),
	}
	renamed := fluxDeployer("shop", "./policies", false)

	for name, c := range map[string]struct {
		edited tree
		want   string
	}{
		"a new, suspended one":    {tree{"team/policies.yaml": fluxDeployer("shop", "./policies", true)}, "Kustomization shop"},
		"a new, running one":      {tree{"team/policies.yaml": renamed}, ""},
		"the same one, suspended": {tree{"team/policies.yaml": fluxDeployer("central", "./policies", true)}, ""},
		"below a suspended one": {
			tree{"team/policies.yaml": renamed, "cluster/all.yaml": fluxDeployer("team", "./team", true) + fluxDeployer("apps", "./apps", false)},
			"Kustomization team",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, base, c.edited)
			if c.want == "" {
				policySays(t, "ci base head", exitOK, "nothing differs")
			} else {
				policySays(t, "ci base head", exitNo, "NetworkPolicy db is left to the suspended "+c.want)
			}
		})
	}
}

func TestARelabellingOfWhichFluxWouldApplyOnlyHalfIsNotJudged(t *testing.T) {
	policy := dbPolicy(ingressFromWeb)
	relabel := strings.NewReplacer("app: db", "app: store").Replace
	relabelled := tree{"apps/pods.yaml": relabel(webAndDB), "policies/db.yaml": relabel(policy)}
	annotated := tree{"apps/pods.yaml": strings.Replace(webAndDB, "name: db", "name: db, annotations: {owner: shop}", 1)}

	for name, c := range map[string]struct {
		suspended string
		edited    tree
		want      string
	}{
		"both run":                {"", relabelled, ""},
		"the policy is suspended": {"policies", relabelled, "NetworkPolicy db is left to the suspended Kustomization policies"},
		"the pods are suspended":  {"apps", relabelled, " db is left to the suspended Kustomization apps, and changes"},
		"no label changes":        {"apps", annotated, ""},
	} {
		t.Run(name, func(t *testing.T) {
			deployers := ""
			for _, folder := range []string{"apps", "policies"} {
				deployers += fluxDeployer(folder, "./"+folder, folder == c.suspended)
			}
			inChange(t, tree{
				".weir.yaml":       "{fail-on-diff: opens}",
				"cluster/all.yaml": deployers,
				"apps/pods.yaml":   webAndDB,
				"policies/db.yaml": policy,
			}, c.edited)

			if c.want == "" {
				policySays(t, "ci base head", exitOK, "differs")
			} else {
				policySays(t, "ci base head", exitNo, c.want)
			}
		})
	}
}

func TestAnObjectThatStaysWhileItsPolicyChangesIsNotJudged(t *testing.T) {
	const (
		namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {zone: blue}}}\n---\n"
		byZone    = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: zone},
  spec: {endpointSelector: {matchLabels: {io.cilium.k8s.namespace.labels.zone: blue}}, ingress: [{fromEntities: [cluster]}]}}`
		group   = "{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: blue}, spec: {externalCIDRs: [192.0.2.0/24]}}\n---\n"
		service = "{apiVersion: v1, kind: Service, metadata: {name: blue}, spec: {selector: {app: db}, ports: [{port: 80}]}}\n---\n"
	)
	byGroup := webPolicy("egress: [{toEntities: [all]}], egressDeny: [{toCIDRSet: [{cidrGroupRef: blue}]}]")
	byService := webPolicy("egress: [{toServices: [{k8sService: {serviceName: blue, namespace: default}}]}]")
	toDB := "egress: [{toEndpoints: [{matchLabels: {app: db}}]}]"
	rename := strings.NewReplacer("blue", "green").Replace

	for kind, c := range map[string]struct{ object, policy, nextObject, nextPolicy string }{
		"Namespace":       {namespace, byZone, rename(namespace), rename(byZone)},
		"CiliumCIDRGroup": {group, byGroup, rename(group), rename(byGroup)},
		"Service":         {service, byService, rename(service), rename(byService)},
		"Deployment": {
			appNamed("store"), webPolicy(toDB) + strings.ReplaceAll(dbPolicy(ingressFromWeb), "db", "store"),
			"", webPolicy(toDB),
		},
	} {
		for _, suspend := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, suspended: %t", kind, suspend), func(t *testing.T) {
				inChange(t, tree{
					".weir.yaml":        "{fail-on-diff: opens}",
					"cluster/all.yaml":  fluxDeployer("apps", "./apps", suspend) + fluxDeployer("policies", "./policies", false),
					"apps/all.yaml":     webAndDB + c.object,
					"policies/all.yaml": c.policy,
				}, tree{"apps/all.yaml": webAndDB + c.nextObject, "policies/all.yaml": c.nextPolicy})

				if suspend {
					policySays(t, "ci base head", exitNo, kind+" ", " is left to the suspended Kustomization apps")
				} else {
					policySays(t, "ci base head", exitOK)
				}
			})
		}
	}
}

func TestTheWorkloadsOfADeletedKustomizationStayIfItWasSuspended(t *testing.T) {
	running := fluxDeployer("apps", "./apps", false)
	storePolicy := strings.ReplaceAll(dbPolicy(ingressFromWeb), "db", "store")

	for _, suspend := range []bool{false, true} {
		t.Run(fmt.Sprint("suspended: ", suspend), func(t *testing.T) {
			inChange(t, tree{
				".weir.yaml":       "{fail-on-diff: opens}",
				"cluster/all.yaml": running + fluxDeployer("store", "./store", suspend),
				"apps/all.yaml":    webAndDB + dbPolicy(ingressFromWeb) + storePolicy,
				"store/all.yaml":   appNamed("store"),
			}, tree{"cluster/all.yaml": running, "apps/all.yaml": webAndDB + dbPolicy(ingressFromWeb), "store/all.yaml": ""})

			if suspend {
				policySays(t, "ci base head", exitNo, "Deployment store is left to the suspended Kustomization store")
			} else {
				policySays(t, "ci base head", exitOK)
			}
		})
	}
}

func TestASuspendedObjectOfASkippedOrForeignKindPasses(t *testing.T) {
	const service = "{apiVersion: %s, kind: Service, metadata: {name: shop}, spec: {selector: {app: %s}, ports: [{port: 80}]}}\n---\n"

	for apiVersion, flags := range map[string]string{"v1": " --skip-kind Service", "serving.knative.dev/v1": ""} {
		t.Run(apiVersion, func(t *testing.T) {
			base := webAndDB + dbPolicy(ingressFromWeb)
			inChange(t, tree{
				".weir.yaml":       "{fail-on-diff: opens}",
				"cluster/all.yaml": fluxDeployer("apps", "./apps", true),
				"apps/all.yaml":    base + fmt.Sprintf(service, apiVersion, "blue"),
			}, tree{"apps/all.yaml": base + fmt.Sprintf(service, apiVersion, "green")})

			policySays(t, "ci base head"+flags, exitOK)
		})
	}
}
