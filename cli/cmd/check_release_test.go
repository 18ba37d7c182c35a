package cmd

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/history"
)

// released returns a Deployment whose container has the port 8080 and further fields, with its Service.
func released(name, serviceType, container string) string {
	namespace, app, _ := strings.Cut(name, "/")
	return fmt.Sprintf(`---
{apiVersion: apps/v1, kind: Deployment, metadata: {namespace: %[1]s, name: %[2]s}, spec: {selector: {matchLabels: {app: %[2]s}},
  template: {metadata: {labels: {app: %[2]s}}, spec: {containers: [{name: c, image: c, ports: [{name: web, containerPort: 8080}], %[4]s}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {namespace: %[1]s, name: %[2]s, labels: {app: %[2]s}},
  spec: {type: %[3]s, selector: {app: %[2]s}, ports: [{name: http, port: 80, targetPort: 8080}]}}
`, namespace, app, serviceType, container)
}

func routeTo(service string) string {
	return fmt.Sprintf(`---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: %s},
  spec: {defaultBackend: {service: {name: %[1]s, port: {number: 80}}}}}
`, service)
}

func monitorOfPG(kind, endpoints string) string {
	return fmt.Sprintf("---\n{apiVersion: monitoring.coreos.com/v1, kind: %s, metadata: {namespace: data, name: scrape}, "+
		"spec: {selector: {matchLabels: {app: pg}}, %s}}\n", kind, endpoints)
}

const (
	addressOfPG = "env: [{name: DB_URL, value: 'http://pg.data.svc'}]"

	// isolatedShop lets only edge/proxy call shop/web, and nobody call data/pg.
	isolatedShop = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: all}, spec: {podSelector: {}}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: all},
  spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: web}, spec: {podSelector: {matchLabels: {app: web}},
  ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: edge}}}]}]}}
`
)

var runningShop = released("edge/proxy", "LoadBalancer", "") + released("data/pg", "ClusterIP", "") + routeTo("web")

// releases each add one call that isolatedShop denies, unless they name none.
var releases = map[string]struct{ objects, call, client, choice string }{
	"the same objects": {objects: released("shop/web", "ClusterIP", "")},
	"an allowed address": {
		objects: released("shop/web", "ClusterIP", "") + released("shop/cart", "ClusterIP", "env: [{name: WEB_URL, value: 'http://web'}]"),
	},
	"an address": {
		objects: released("shop/web", "ClusterIP", addressOfPG),
		call:    "shop/web -> data/pg 80 (env DB_URL)", client: "shop/web", choice: "data/pg",
	},
	"an address in a ConfigMap": {
		objects: released("shop/web", "ClusterIP", "envFrom: [{configMapRef: {name: web}}]") +
			"---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: web}, data: {DB_URL: 'http://pg.data.svc'}}\n",
		call: "shop/web -> data/pg 80 (", client: "shop/web", choice: "data/pg",
	},
	"a Job": {
		objects: released("shop/web", "ClusterIP", "") + `---
{apiVersion: batch/v1, kind: Job, metadata: {namespace: shop, name: migrate},
  spec: {template: {metadata: {labels: {app: migrate}}, spec: {containers: [{name: c, image: c, ` + addressOfPG + `}]}}}}`,
		call: "shop/migrate -> data/pg 80 (env DB_URL)", client: "shop/migrate", choice: "data/pg",
	},
	"a route": {
		objects: released("shop/web", "ClusterIP", "") + released("shop/portal", "ClusterIP", "") + routeTo("portal"),
		call:    "edge/proxy -> shop/portal 80 (Ingress portal)", client: "edge/proxy", choice: "shop/portal",
	},
	"a ServiceMonitor by port": {
		objects: released("shop/web", "ClusterIP", "") + monitorOfPG("ServiceMonitor", "endpoints: [{port: http}]"),
		call:    "data/pg 80 (ServiceMonitor scrape)", client: "edge/proxy", choice: "data/pg:80",
	},
	"a ServiceMonitor by targetPort": {
		objects: released("shop/web", "ClusterIP", "") + monitorOfPG("ServiceMonitor", "endpoints: [{targetPort: 8080}]"),
		call:    "data/deployment/pg 8080 (ServiceMonitor scrape)", client: "edge/proxy", choice: "data/deployment/pg:8080",
	},
	"a PodMonitor by portNumber": {
		objects: released("shop/web", "ClusterIP", "") + monitorOfPG("PodMonitor", "podMetricsEndpoints: [{portNumber: 8080}]"),
		call:    "data/deployment/pg 8080 (PodMonitor scrape)", client: "edge/proxy", choice: "data/deployment/pg:8080",
	},
	"a PodMonitor by targetPort": {
		objects: released("shop/web", "ClusterIP", "") + monitorOfPG("PodMonitor", "podMetricsEndpoints: [{targetPort: web}]"),
		call:    "data/deployment/pg 8080 (PodMonitor scrape)", client: "edge/proxy", choice: "data/deployment/pg:8080",
	},
	"a PodMonitor for a port that no container has": {
		objects: released("shop/web", "ClusterIP", "") + monitorOfPG("PodMonitor", "podMetricsEndpoints: [{portNumber: 9090}]"),
	},
}

// newShopScene has isolatedShop in its directory, and a record of a visit.
func newShopScene(t *testing.T, release string) *adviceScene {
	s := newAdviceScene(t)
	s.objects = runningShop + released("shop/web", "ClusterIP", "")
	s.saw(verdictsOf(sceneApp("edge/proxy"), sceneApp("shop/web"), 8080))
	write(t, "policies/all.yaml", isolatedShop)
	write(t, "release.yaml", release)
	return s
}

// afterRelease returns the cluster with the objects of release.yaml.
func (s *adviceScene) afterRelease() *inventory.Inventory {
	side, err := workspace.Open(workspace.Options{}, "release.yaml")
	require.NoError(s, err)
	documents, err := side.Documents()
	require.NoError(s, err)
	release, err := s.cluster().With(documents)
	require.NoError(s, err)
	return release
}

// releaseCheck returns that of the directory and release.yaml, for an enforced cluster that has the same policies.
func (s *adviceScene) releaseCheck() staged.Check {
	request := s.request("")
	request.Record.Nodes = []history.Coverage{{Node: "n1", Modes: map[string]string{"shop": "enforce"}}}
	return staged.Check{
		Record:    request.Record,
		Cluster:   request.Cluster,
		Release:   s.afterRelease(),
		StartedAt: func(inventory.Pod) time.Time { return recordedAt },
		InForce:   request.Policies,
		Staged:    request.Policies,
		HasFiles:  true,
	}
}

func (s *adviceScene) run(check staged.Check) staged.Result {
	result, err := check.Run()
	require.NoError(s, err)
	return result
}

func (s *adviceScene) planForRelease(flags deniedFlags) denials.Plan {
	request := s.request(flags.workload)
	request.Cluster = s.afterRelease()
	request.To, request.Dismiss = flags.to, flags.dismiss
	plan, err := flags.plan(&request)
	require.NoError(s, err)
	return plan
}

func TestAReleaseFailsTheCheckUntilItsCallIsAllowedOrDismissed(t *testing.T) {
	for name, release := range releases {
		t.Run(name, func(t *testing.T) {
			s := newShopScene(t, release.objects)
			result := s.run(s.releaseCheck())
			require.Equal(t, release.call != "", result.Fails(), result.Warnings)
			if release.call == "" {
				return
			}
			require.Len(t, result.Expected, 1)
			assert.Contains(t, staged.WarningOf(result.Expected[0]).Short, release.call)
			assert.Equal(t, release.choice, result.Expected[0].Choice())

			for _, flags := range []deniedFlags{{configured: true}, {configured: true, dismiss: true}, {chosen: true, dismiss: true}} {
				s.discard()
				write(t, "policies/all.yaml", isolatedShop)
				flags.workload, flags.to = release.client, []string{release.choice}
				plan := s.planForRelease(flags)
				require.Equal(t, flags.dismiss, len(plan.Allowed) == 0, "%+v", plan)

				s.keep(plan)
				after := s.run(s.releaseCheck())
				assert.False(t, after.Fails(), "%+v: %s", flags, after.Warnings)
				assert.Empty(t, after.Disruptions)
				assert.Empty(t, s.planForRelease(flags).Additions, "a second run adds nothing")
			}
		})
	}
}

func TestAReleaseThatDropsAnAddressPassesTheCheck(t *testing.T) {
	s := newShopScene(t, released("shop/web", "ClusterIP", ""))
	s.objects = runningShop + sceneDeployment("shop/web", addressOfPG)

	check := s.releaseCheck()
	assert.False(t, s.run(check).Fails())
	check.Release = nil
	assert.True(t, s.run(check).Fails())
}

func TestTheGateNamesOnlyTheNewCallsThatThePoliciesDeny(t *testing.T) {
	for name, release := range releases {
		t.Run(name, func(t *testing.T) {
			base := repositoryOf(t, map[string]string{"all.yaml": isolatedShop + runningShop + released("shop/web", "ClusterIP", "")})
			head := repositoryOf(t, map[string]string{"all.yaml": isolatedShop + runningShop + release.objects})

			r := runCI(t, exitOK, base, head)
			_, out, _ := runWeir(t, "policy", "ci", base, head)
			if release.call == "" {
				assert.NotContains(t, out, "new call")
				return
			}
			assert.Contains(t, out, "the policies deny "+release.call)
			assert.Contains(t, r.markdown, "the policies deny 1 new call")
			assert.Contains(t, runCI(t, exitNo, base, head, "--fail-on-diff", "any").junit, "[calls]")

			_, out, _ = runWeir(t, "policy", "ci", head, head)
			assert.NotContains(t, out, "new call")
		})
	}
}

func TestDismissalWritesADenyRuleThatCutsNothingElse(t *testing.T) {
	web, cache, db := sceneApp("shop/web"), sceneApp("shop/cache"), sceneApp("shop/db")
	s := newAdviceScene(t)
	s.saw(verdictsOf(web, cache, 80), verdictsOf(cache, db, 80), deniedAtFirstEnd(web, db, 80))
	s.suggest()
	dismiss := []string{"policy", "suggest", s.record, "--denied", "--dismiss", "--for", "shop/web", "--into", "policies"}

	code, _, errOut := runWeir(t, dismiss...)
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "give --to or --from")

	dismiss = append(dismiss, "--to", "shop/db")
	assert.Contains(t, s.weir(dismiss...), "the rules dismiss 1 denied call")
	assert.Contains(t, s.weir(dismiss...), "nothing was dismissed")
	assert.Empty(t, s.check().Disruptions)
	assert.Empty(t, s.check().Denied)

	s.suggest("--replace")
	text, err := os.ReadFile("policies/shop/db.yaml")
	require.NoError(t, err)
	assert.Regexp(t, `(?s)name: dismiss-db.*ingress: false.*ingressDeny:\s+# shop/web, dismissed`, string(text))
	assert.True(t, s.allows(cache, db, 80))
	assert.Contains(t, s.weir("policy", "suggest", s.record, "--denied", "--for", "shop/web", "--into", "policies"), "the deny rule")
}

func TestACallIsNotDismissedIfItsRuleWouldCutAnother(t *testing.T) {
	stable := scenePod("shop/web-1", "Deployment/web", "app=web", "version=1")
	canary := scenePod("shop/canary-1", "Deployment/canary", "app=web")
	db := sceneApp("shop/db")
	s := newAdviceScene(t)
	s.saw(verdictsOf(stable, db, 80), deniedAtFirstEnd(canary, db, 80))
	write(t, "policies/db.yaml", policyText("NetworkPolicy", "shop", "db",
		"  podSelector: {matchLabels: {app: db}}\n  ingress: [{from: [{podSelector: {matchLabels: {version: '1'}}}]}]\n"))

	out := s.weir("policy", "suggest", s.record, "--denied", "--dismiss", "--for", "shop/canary", "--to", "shop/db", "--into", "policies",
		"--ignore-label", "version")
	assert.Contains(t, out, "would also cut shop/web -> shop/db 80/TCP")
	assert.Empty(t, s.check().Disruptions)
}

// printed returns what the check says below its result.
func (s *adviceScene) printed(result staged.Result) string {
	var out bytes.Buffer
	q := enforcementFlags{files: []string{"release.yaml", "policies"}}
	c := &cobra.Command{}
	q.flags(c, "")
	require.NoError(s, c.ParseFlags([]string{"--live"}))

	a := &app{out: &out, errOut: &out, format: "table"}
	require.NoError(s, a.printRecordedCaveats(recording.Outcome{Result: result, PolicyFiles: []string{"policies/all.yaml"}}, &q))
	return out.String()
}

func TestTheCheckSaysWhatTheRecordLacksOnlyIfThatCanBeCut(t *testing.T) {
	s := newShopScene(t, released("shop/web", "ClusterIP", ""))
	s.objects += "---\n{kind: CronJob, metadata: {namespace: shop, name: report}, spec: {schedule: '@daily'}}"

	check := s.releaseCheck()
	assert.Equal(t, "-o wide has 1 more warning\n", s.printed(s.run(check)))

	check.InForce.Policies = nil
	assert.Regexp(t, `(?s)CronJobs without a recorded call: shop/report.*gap: node n1 has recorded nothing`, s.printed(s.run(check)))
}

func TestAFailingCheckGivesTheCommandForItsFiles(t *testing.T) {
	s := newShopScene(t, releases["an address"].objects)
	assert.Contains(t, s.printed(s.run(s.releaseCheck())),
		"\nweir policy suggest --live --configured --for shop/deployment/web --to data/pg -f release.yaml --into policies\n")
}

func TestACutInAnotherNamespaceFailsTheCheckIfTheFilesCauseIt(t *testing.T) {
	s := newShopScene(t, released("shop/web", "ClusterIP", ""))
	s.saw(verdictsOf(sceneApp("shop/web"), sceneApp("data/pg"), 8080))
	check := s.releaseCheck()
	check.Namespace = "shop"
	check.Record.Nodes[0].Modes["data"] = "audit"
	assert.False(t, s.run(check).Fails(), "data stays in audit")

	check.InForce.Policies = nil
	assert.True(t, s.run(check).Fails())
}

func TestACronJobThatWasStartedByHandHasRun(t *testing.T) {
	s := newAdviceScene(t)
	s.objects = sceneDeployment("shop/db", "") + `---
{kind: CronJob, metadata: {namespace: shop, name: report}, spec: {schedule: '@daily', jobTemplate: {spec: {template: {metadata: {labels: {app: report}}}}}}}`

	for job, hasRun := range map[string]bool{"report-manual": true, "other": false} {
		s.saw(verdictsOf(scenePod("shop/"+job+"-1", "Job/"+job, "app=report"), adviceDB, 8080))
		assert.Equal(t, hasRun, !strings.Contains(s.suggest("--live"), "the CronJob shop/report"), job)
	}
}

func TestADeletedNamespaceGetsNoRuleAndFailsNoCheck(t *testing.T) {
	exporter := sceneApp("legacy/exporter")
	s := newAdviceScene(t)
	s.saw(verdictsOf(exporter, adviceDB, 8080))
	s.objects = "{kind: Namespace, metadata: {name: shop}}\n" + sceneDeployment("shop/db", "")

	assert.Contains(t, s.suggest("--live", "--per-namespace"), "on the recorded ports: shop\n")
	assert.False(t, s.allows(exporter, adviceDB, 8080))

	write(t, "release.yaml", released("shop/db", "ClusterIP", ""))
	check := s.releaseCheck()
	check.InForce.Policies = nil
	result := s.run(check)
	assert.Empty(t, result.Disruptions)
	assert.True(t, slices.Contains(result.Warnings, "the calls of deleted namespaces are not counted: legacy"), result.Warnings)
}

func TestADeletedPreviewStandsForTheNextOne(t *testing.T) {
	s := newShopScene(t, released("shop/web", "ClusterIP", ""))
	s.saw(verdictsOf(sceneApp("pr-1/api"), advicePG, 8080))
	s.objects += "---\n{kind: Namespace, metadata: {name: shop}}"
	check := s.releaseCheck()

	write(t, "policies/previews.yaml", policyText("NetworkPolicy", "data", "previews",
		"  podSelector: {}\n  ingress: [{from: [{namespaceSelector: {matchLabels: {purpose: preview}}}]}]\n"))
	check.InForce = s.request("").Policies
	assert.Len(t, s.run(check).Disruptions, 1)
}

func TestTheLastPacketToADeletedClientIsNotJudged(t *testing.T) {
	s := newShopScene(t, released("shop/web", "ClusterIP", ""))
	for port, lines := range map[uint16]int{46438: 0, 5432: 1} {
		check := s.releaseCheck()
		row := *check.Record.Rows()[0]
		row.To, row.Port = &history.End{Workload: "Deployment/client"}, port
		check.Record.Add(row)
		assert.Len(t, s.run(check).Disruptions, lines, port)
	}
}

func TestAPublicPortThatAdmitsOnlyNodesFailsTheCheck(t *testing.T) {
	const (
		pod        = `{kind: Pod, metadata: {namespace: shop, name: vm, labels: {app: vm}}, spec: {containers: [{name: c}]}}`
		bySelector = `{kind: Service, metadata: {namespace: shop, name: public}, spec: {type: NodePort, selector: {app: vm}, ports: [{port: 22}]}}`
		bySlice    = `{kind: Service, metadata: {namespace: shop, name: public}, spec: {type: NodePort, ports: [{port: 2222}]}}
---
{kind: EndpointSlice, metadata: {namespace: shop, name: public, labels: {kubernetes.io/service-name: public}},
  ports: [{port: 22}], endpoints: [{addresses: [10.0.0.9], targetRef: {kind: Pod, name: vm}}]}`
		policy = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: shop, name: vm},
  spec: {endpointSelector: {matchLabels: {app: vm}}, %s}}`
	)

	for _, service := range []string{bySelector, bySlice} {
		for rules, fails := range map[string]bool{
			"ingress: [{fromEntities: [remote-node]}]":                                         true,
			"ingress: [{fromEntities: [remote-node, world]}]":                                  false,
			"ingress: [{fromEntities: [remote-node]}], ingressDeny: [{fromEntities: [world]}]": false,
		} {
			s := newShopScene(t, "")
			write(t, "policies/vm.yaml", fmt.Sprintf(policy, rules))
			s.objects = runningShop + "\n---\n" + pod + "\n---\n" + service
			result := s.run(s.releaseCheck())
			assert.Equal(t, fails, result.Fails(), "%s\n%s\n%s", service, rules, result.Warnings)
		}
	}
}
