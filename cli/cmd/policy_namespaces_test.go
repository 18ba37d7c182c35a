package cmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

var (
	intruder  = sceneApp("other/intruder")
	pgBouncer = sceneApp("data/bouncer")
	otherNode = reservedPeer("192.0.2.1", "remote-node")
	wikiWeb   = sceneApp("wiki/web")
)

const closedPG = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: pg},
  spec: {podSelector: {matchLabels: {app: pg}}, ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]}]}}`

func callsOfShop() []gen.Event {
	return slices.Concat(verdictsOf(adviceWeb, adviceDB, 80), verdictsOf(adviceWeb, advicePG, 5432), verdictsOf(pgBouncer, advicePG, 5432))
}

// coarseScene has the policies for the namespaces shop and data.
func coarseScene(s *adviceScene) (output string) {
	s.saw(callsOfShop())
	return s.suggest("--per-namespace")
}

func (s *adviceScene) files() []string {
	files, err := filepath.Glob("policies/*/*.yaml")
	require.NoError(s, err)
	return files
}

var namespaceAdviceCases = []adviceCase{
	{"tightening a namespace", []string{"suggest with -n NAMESPACE --replace"}, func(s *adviceScene) {
		flags := s.advised(coarseScene(s), `to tighten one namespace, suggest with (.*)`, "NAMESPACE", "data")
		require.True(s, s.allows(adviceDB, advicePG, 5432))

		assert.NotContains(s, s.suggest(flags...), "kubectl delete")
		assert.Equal(s, []string{"policies/data/bouncer.yaml", "policies/data/pg.yaml", "policies/data/zz-namespace.yaml", "policies/shop/namespace.yaml"},
			s.files(), "kubectl must apply the policy that gives rules up after those that take them over")
		assert.Empty(s, s.check().Disruptions)
		assert.False(s, s.allows(adviceDB, advicePG, 5432))
		assert.False(s, s.allows(advicePG, pgBouncer, 80))
		assert.False(s, s.allows(adviceWeb, sceneApp("data/new"), 5432), "new pods stay closed")
		assert.True(s, s.allows(otherNode, advicePG, 8000))

		s.suggest("--per-namespace", "--replace")
		assert.False(s, s.allows(adviceDB, advicePG, 5432), "no run makes it coarse again")
	}},
	{"a policy that arrives later", []string{"leaves those pods out", "weir check enforcement lists the calls that this cuts"}, func(s *adviceScene) {
		coarseScene(s)
		write(s.T, "policies/data/own.yaml", closedPG)
		require.True(s, s.allows(pgBouncer, advicePG, 22))

		code, findings, _ := runWeir(s, "policy", "lint", "policies")
		assert.Equal(s, exitNo, code)
		assert.Regexp(s, `namespace.yaml:\d+: WL311 .* NetworkPolicy data/pg`, findings)
		command := s.advised(strings.Join(s.check().Warnings, "\n"), `also opens the pods that NetworkPolicy data/pg.*; (weir .*) leaves those`, "DIR", "policies")
		require.Equal(s, []string{"policy", "suggest", "--live", "--output-dir", "policies"}, command)

		assert.Contains(s, s.suggest("--live"), "now leaves out the pods of NetworkPolicy data/pg")
		assert.False(s, s.allows(pgBouncer, advicePG, 22))
		assert.True(s, s.allows(advicePG, pgBouncer, 22))
		assert.False(s, s.allows(intruder, pgBouncer, 22))
		s.weir("policy", "lint", "policies")

		result := s.check()
		assert.NotContains(s, strings.Join(result.Warnings, "\n"), "also opens")
		require.Len(s, result.Disruptions, 1)
		assert.Equal(s, "data/bouncer", result.Disruptions[0].From)
	}},
	{"a neighbour of a learner", []string{"does not learn, and its calls are denied meanwhile"}, func(s *adviceScene) {
		coarseScene(s)
		worker := sceneApp("wiki/worker")
		s.saw(verdictsOf(wikiWeb, adviceWeb, 80), deniedAtLastEnd(worker, advicePG, 5432))
		plan, err := s.request("wiki/web").Learn()
		require.NoError(s, err)

		command := s.advised(strings.Join(plan.Warnings, "\n"), `denied meanwhile; to allow them, run (.*)`, "--live", s.record, "DIR", "policies")
		s.weir(command...)
		assert.True(s, s.allows(worker, advicePG, 5432))

		plan, err = s.request("wiki/web").Learn()
		require.NoError(s, err)
		assert.NotContains(s, strings.Join(plan.Warnings, "\n"), "meanwhile")
	}},
}

func TestPoliciesForNamespacesAllowMostLaterCalls(t *testing.T) {
	for _, c := range []struct {
		record, group string
		denied        []string
	}{
		{"weeks", "purpose=preview", nil},
		{"month", "env=preview", []string{ // the calls of a new namespace
			"wiki/wiki-web -> db/pg 5432/TCP",
			"wiki/wiki-worker -> db/pg 5432/TCP",
			"wiki/wiki-web -> storage/seaweedfs-filer 8888/TCP",
			"wiki/wiki-worker -> storage/seaweedfs-filer 8888/TCP",
		}},
	} {
		t.Run(c.record, func(t *testing.T) {
			stem, err := filepath.Abs("testdata/recordings/" + c.record)
			require.NoError(t, err)
			s := newAdviceScene(t)
			s.record = stem + "-first.jsonl.gz"

			output := s.suggest("--per-namespace", "--group-namespaces", c.group)
			assert.LessOrEqual(t, strings.Count(output, "\n"), 12, output)
			s.weir("policy", "lint", "policies")
			s.weir("policy", "unused", "policies", "--replay", s.record)

			write(t, "none/namespace.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: none}}")
			_, changes, _ := runWeir(t, "policy", "diff", "none", "policies", "--replay", stem+"-later.jsonl.gz")
			require.Regexp(t, `\d\d+ recorded connections`, changes)

			var denied []string
			for line := range strings.Lines(changes) {
				if call, _, isDenied := strings.Cut(line, ": allow becomes deny"); isDenied {
					denied = append(denied, call)
				}
			}
			assert.ElementsMatch(t, c.denied, denied)
		})
	}
}

func TestANamespaceAdmitsItsPodsTheNodesAndTheRecordedNamespaces(t *testing.T) {
	s := newAdviceScene(t)
	resolver := scenePod("kube-system/coredns-1", "Deployment/coredns", "k8s-app=kube-dns")
	s.saw(callsOfShop(), verdictsOf(adviceWeb, resolver, 53), verdictsOf(scenePod("jobs/nightly-1", "CronJob/nightly"), advicePG, 9000))
	output := s.suggest("--per-namespace")

	assert.Equal(t, []string{"policies/data/namespace.yaml", "policies/shop/namespace.yaml"}, slices.DeleteFunc(s.files(), func(name string) bool {
		return strings.Contains(name, "jobs")
	}))
	assert.NotContains(t, output, "warning")
	assert.True(t, s.allows(scenePod("shop/bare", ""), sceneApp("data/new"), 5432))
	assert.True(t, s.allows(scenePod("jobs/nightly-2", "CronJob/nightly"), advicePG, 9000), "a client needs no label")
	assert.True(t, s.allows(advicePG, pgBouncer, 1))
	assert.True(t, s.allows(otherNode, advicePG, 9443))
	assert.True(t, s.allows(adviceWeb, reservedPeer("192.0.2.9", "world-ipv4"), 443))
	assert.True(t, s.allows(intruder, resolver, 53))
	assert.False(t, s.allows(adviceWeb, advicePG, 22))
	assert.False(t, s.allows(intruder, advicePG, 5432))
	assert.False(t, s.allows(reservedPeer("192.0.2.9", "world-ipv4"), adviceWeb, 80))
}

func TestALaterRunStaysCoarseWithoutTheFlag(t *testing.T) {
	for _, flags := range [][]string{nil, {"--replace"}} {
		s := newAdviceScene(t)
		coarseScene(s)
		resolver := scenePod("kube-system/coredns-1", "Deployment/coredns", "k8s-app=kube-dns")
		s.saw(verdictsOf(wikiWeb, advicePG, 5432), verdictsOf(wikiWeb, resolver, 53))
		s.suggest(flags...)

		assert.Equal(t, []string{"policies/data/namespace.yaml", "policies/shop/namespace.yaml", "policies/wiki/namespace.yaml"}, s.files())
		assert.True(t, s.allows(wikiWeb, advicePG, 5432))
		assert.Equal(t, flags == nil, s.allows(adviceWeb, advicePG, 5432), "only --replace takes a rule away")
	}
}

func TestFlagsForWorkloadsAreRefusedInCoarseNamespaces(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)

	for flags, text := range map[string]string{
		"--shared":                             "tighten one namespace with -n NAMESPACE --replace",
		"-n shop --default-deny":               "tighten one namespace with -n NAMESPACE --replace",
		"--per-namespace --kind NetworkPolicy": "leave the flag out",
		"--per-namespace -n kube-system":       "could cut DNS",
	} {
		code, _, errOut := runWeir(t, append([]string{"policy", "suggest", s.record, "--output-dir", "policies"}, strings.Fields(flags)...)...)
		assert.Equal(t, exitFailed, code, flags)
		assert.Contains(t, errOut, text, flags)
	}
}

func TestANameServerOutsideKubeSystemServesNewNamespaces(t *testing.T) {
	s := newAdviceScene(t)
	resolver := sceneApp("dns/coredns")
	s.saw(verdictsOf(adviceWeb, resolver, 53))
	s.suggest("--per-namespace")

	assert.True(t, s.allows(wikiWeb, resolver, 53))
	assert.False(t, s.allows(wikiWeb, resolver, 9153))
}

func TestOnlyPublicPortsSelectAWorkload(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfShop())
	s.objects = sceneDeployment("shop/web", "") + sceneDeployment("shop/db", "") + sceneDeployment("shop/edge", "") + `---
{kind: Service, metadata: {namespace: shop, name: public}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
---
{kind: Service, metadata: {namespace: shop, name: local}, spec: {type: LoadBalancer, externalTrafficPolicy: Local, selector: {app: edge}, ports: [{port: 443}]}}`
	output := s.suggest("--live", "--per-namespace")

	client := reservedPeer("192.0.2.9", "world-ipv4")
	assert.True(t, s.allows(client, adviceWeb, 8080))
	assert.False(t, s.allows(client, adviceDB, 8080))
	assert.Contains(t, output, "stays open: to outside clients: shop/edge 443/TCP, shop/web 8080/TCP\n")
	assert.NotContains(t, output, "pass only as nodes")
	assert.NotContains(t, output, "has no recorded call")
	assert.Contains(t, s.suggest("--live"), "0 files changed")
	s.weir("policy", "lint", "policies")

	s.saw(callsOfPreviews("pr-1", "pr-2"))
	assert.Contains(t, s.suggest("--live", "--group-namespaces", "purpose=preview"), "stays open: to outside clients: shop/edge 443/TCP, shop/web 8080/TCP\n")
}

func TestANamespaceThatTheUserHasClosedGetsNoPolicy(t *testing.T) {
	const denyAll = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: deny}, spec: {podSelector: {}}}"

	t.Run("before", func(t *testing.T) {
		s := newAdviceScene(t)
		write(t, "policies/data/own.yaml", denyAll)
		assert.Contains(t, coarseScene(s), "note: data gets no policy for the whole namespace, because that would open what NetworkPolicy data/deny")
		assert.False(t, s.allows(pgBouncer, advicePG, 5432))
	})

	t.Run("afterwards", func(t *testing.T) {
		s := newAdviceScene(t)
		coarseScene(s)
		write(t, "policies/data/own.yaml", denyAll)
		s.saw(callsOfShop(), verdictsOf(wikiWeb, advicePG, 5432))

		assert.Contains(t, s.suggest(), "data/suggested-namespace also opens the pods that NetworkPolicy data/deny")
		assert.True(t, s.allows(adviceWeb, advicePG, 5432), "the user may rely on its rules")
		assert.False(t, s.allows(wikiWeb, advicePG, 5432), "it gets no further ones")
	})
}

func TestTheSelectorLosesAsFewPodsAsItCan(t *testing.T) {
	s := newAdviceScene(t)
	primary := scenePod("data/pg-0", "StatefulSet/pg", "app=pg", "release=data")
	exporter := scenePod("data/exporter-1", "Deployment/exporter", "app=pg", "release=metrics")
	cache := scenePod("data/cache-1", "Deployment/cache", "app=cache", "release=data")
	write(t, "policies/data/own.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: pg},
  spec: {podSelector: {matchLabels: {app: pg, release: data}}}}`)

	s.saw(verdictsOf(adviceWeb, exporter, 80), verdictsOf(adviceWeb, pgBouncer, 80), deniedAtLastEnd(adviceWeb, primary, 80))
	assert.NotContains(t, s.suggest("--per-namespace"), "which no policy selects")
	assert.False(t, s.allows(intruder, exporter, 80))
	assert.False(t, s.allows(pgBouncer, primary, 80))

	s.saw(verdictsOf(adviceWeb, exporter, 80), verdictsOf(adviceWeb, pgBouncer, 80), verdictsOf(adviceWeb, cache, 80))
	assert.NotContains(t, s.suggest("--replace", "--live"), "which no policy selects")
	for _, pod := range []gen.EventPeer{exporter, cache} {
		assert.True(t, s.allows(adviceWeb, pod, 80))
		assert.False(t, s.allows(intruder, pod, 80))
	}
	assert.False(t, s.allows(pgBouncer, primary, 80))
}

func TestASiblingOfAPodThatTheUserHasClosedIsClosedToo(t *testing.T) {
	s := newAdviceScene(t)
	primary := scenePod("data/pg-0", "StatefulSet/pg", "app=pg", "component=primary")
	replica := scenePod("data/read-0", "StatefulSet/read", "app=pg", "component=read")
	write(t, "policies/data/own.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: pg},
  spec: {podSelector: {matchLabels: {app: pg, component: primary}}}}`)
	calls := slices.Concat(verdictsOf(adviceWeb, pgBouncer, 80), verdictsOf(wikiWeb, adviceWeb, 80))
	s.saw(calls)
	s.suggest("--per-namespace", "--trust", "wiki")

	s.saw(calls, verdictsOf(adviceWeb, replica, 5432))
	assert.Contains(t, s.suggest(), "data/read, which no policy selects", "without the cluster, a policy of the user may be unknown")
	assert.NotContains(t, s.suggest("--live"), "which no policy selects")
	assert.Contains(t, s.suggest("--live"), "0 files changed")
	s.weir("policy", "lint", "policies")
	assert.False(t, s.allows(intruder, replica, 5432))
	assert.False(t, s.allows(adviceWeb, replica, 80))
	assert.False(t, s.allows(adviceWeb, pgBouncer, 5432))
	for _, client := range []gen.EventPeer{adviceWeb, pgBouncer, otherNode, wikiWeb} {
		assert.True(t, s.allows(client, replica, 5432))
		assert.False(t, s.allows(client, primary, 5432))
	}

	s.saw(calls, verdictsOf(adviceWeb, replica, 80), verdictsOf(adviceWeb, pgBouncer, 5432))
	s.suggest("--revoke", "wiki")
	assert.True(t, s.allows(adviceWeb, replica, 80), "the rule of one policy does not count for the other")
	assert.True(t, s.allows(adviceWeb, pgBouncer, 5432))
	assert.False(t, s.allows(wikiWeb, replica, 5432))

	s.suggest("-n", "data", "--replace")
	assert.True(t, s.allows(adviceWeb, replica, 80))
	assert.False(t, s.allows(pgBouncer, replica, 5432))
}

func TestAPolicyInOneMemberOpensNoPodOfTheOthers(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfPreviews("pr-1", "pr-2"))
	s.suggest("--per-namespace", "--group-namespaces", "purpose=preview")

	write(t, "policies/pr-1/own.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: pr-1, name: api},
  spec: {podSelector: {matchLabels: {app: api}}}}`)
	for _, want := range []string{"now leaves out the pods of NetworkPolicy pr-1/api", "0 files changed"} {
		assert.Contains(t, s.suggest("--live"), want)
		assert.False(t, s.allows(sceneApp("pr-1/web"), sceneApp("pr-1/api"), 80))
		for _, member := range []string{"pr-2", "pr-3"} {
			assert.True(t, s.allows(sceneApp(member+"/web"), sceneApp(member+"/api"), 80))
			assert.False(t, s.allows(intruder, sceneApp(member+"/api"), 80))
		}
	}
}

func TestARepairInACoarseNamespaceNamesTheClientsNamespace(t *testing.T) {
	bare := scenePod("wiki/migrate-1", "Job/migrate")
	denial := deniedAtLastEnd(bare, advicePG, 5432)

	for name, repair := range map[string]func(*adviceScene) (notes string){
		"into the files": func(s *adviceScene) string {
			output := s.weir("policy", "suggest", s.record, "--denied", "--for", "wiki/job/migrate", "--into", "policies")
			assert.Len(s, s.files(), 2)
			return output
		},
		"printed": func(s *adviceScene) string {
			plan, err := s.request("wiki/job/migrate").Plan()
			require.NoError(s, err)
			s.keep(plan)
			return strings.Join(plan.Notes, "\n")
		},
		"by the UI": func(s *adviceScene) string {
			event := denial[len(denial)-1]
			x := &flowv1.ExplainResponse{Event: asJSON(s, event)}
			policies := s.request("").Policies
			_, err := replay.Judge(traffic.Join(recordOf(denial).Rows()), policies, func(_ *traffic.Connection, v replay.Verdict) {
				v.Policies = policies.Policies
				x.Judgements = wire.Judgements(v.Explanation)
			})
			require.NoError(s, err)

			found, err := ui.RemedyFor(x, suggest.Surroundings{})
			require.NoError(s, err)
			write(s.T, "policies/data/remedy.yaml", found.YAML)
			return strings.Join(found.Notes, "\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAdviceScene(t)
			coarseScene(s)
			s.saw(denial)

			assert.Contains(t, repair(s), "all pods of wiki may then call all pods of data on 5432/TCP")
			assert.True(t, s.allows(wikiWeb, pgBouncer, 5432))
			assert.False(t, s.allows(wikiWeb, advicePG, 22))
			assert.False(t, s.allows(intruder, advicePG, 5432))
			assert.False(t, slices.ContainsFunc(s.policies(), func(o k8s.Object) bool { return o.Kind == k8s.KindNetworkPolicy }))

			write(t, "policies/data/own.yaml", closedPG)
			_, findings, _ := runWeir(t, "policy", "lint", "policies")
			assert.Equal(t, len(s.files())-2, strings.Count(findings, "WL311"), "each policy for the namespace widens the new one")
		})
	}
}

func TestARepairForAPodOfTheUsersPolicyNamesWorkloads(t *testing.T) {
	for _, isNarrowed := range []bool{true, false} {
		s := newAdviceScene(t)
		coarseScene(s)
		write(t, "policies/data/own.yaml", closedPG)
		if isNarrowed {
			s.suggest()
		}

		s.saw(deniedAtLastEnd(wikiWeb, advicePG, 5432), deniedAtLastEnd(wikiWeb, pgBouncer, 6432))
		s.weir("policy", "suggest", s.record, "--denied", "--for", "wiki/web", "--into", "policies")

		worker := sceneApp("wiki/worker")
		assert.True(t, s.allows(wikiWeb, advicePG, 5432))
		assert.True(t, s.allows(wikiWeb, pgBouncer, 6432))
		assert.False(t, s.allows(worker, advicePG, 5432))
		assert.False(t, s.allows(worker, advicePG, 6432))
		assert.Equal(t, isNarrowed, s.allows(worker, pgBouncer, 6432))

		own, err := os.ReadFile("policies/data/own.yaml")
		require.NoError(t, err)
		assert.Contains(t, string(own), "wiki", "another engine needs the rule in a NetworkPolicy")
	}
}

func TestALearnerInACoarseNamespaceGetsNoPolicy(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	s.saw(verdictsOf(adviceCache, advicePG, 9000), verdictsOf(adviceCache, adviceDB, 80))

	plan, err := s.request("shop/cache").Learn()
	require.NoError(t, err)
	s.keep(plan)

	require.Len(t, plan.Additions, 1)
	assert.True(t, s.allows(adviceWeb, advicePG, 9000))
	assert.True(t, s.allows(adviceCache, reservedPeer("192.0.2.9", "world-ipv4"), 443))
}

func TestUnusedListsOnlyTheRulesBetweenNamespaces(t *testing.T) {
	s := newAdviceScene(t)
	coarseScene(s)
	s.saw(verdictsOf(adviceWeb, reservedPeer("192.0.2.9", "world-ipv4"), 443), verdictsOf(advicePG, reservedPeer("192.0.2.9", "world-ipv4"), 443))

	_, out, _ := runWeir(t, "policy", "unused", "policies", "--replay", s.record)
	assert.Regexp(t, `^CiliumNetworkPolicy data/suggested-namespace.*ingress\[2\].*: no connection matches the rule\n1 unused`, out)
}

func TestAGroupReplacesThePoliciesOfItsMembers(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfPreviews("pr-1", "pr-2"))
	flags := s.advised(s.suggest("--per-namespace"), `run:\n.* (--group-namespaces \S+)`)

	grouped := s.suggest(flags...)
	assert.Contains(t, grouped, "stays open: all calls between the namespaces with the label purpose=preview")
	assert.NotContains(t, grouped, "also closes", "the members were closed before")
	assert.Equal(t, []string{"policies/all-purpose-preview/namespace.yaml", "policies/data/namespace.yaml"}, s.files())

	next := sceneApp("pr-3/api")
	assert.True(t, s.allows(next, advicePG, 5432))
	assert.True(t, s.allows(sceneApp("pr-3/worker"), next, 80))
	assert.False(t, s.allows(intruder, next, 80))

	s.saw(deniedAtLastEnd(wikiWeb, next, 80))
	output := s.weir("policy", "suggest", s.record, "--denied", "--for", "wiki/web", "--into", "policies")
	assert.Contains(t, output, "added 1 rule to policies/all-purpose-preview/namespace.yaml")
	assert.True(t, s.allows(wikiWeb, sceneApp("pr-4/api"), 80))
}

func TestWarningsAboutUnseenCallsShareOneLine(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfShop(), verdictsOf(adviceWeb, reservedPeer("192.0.2.9", "world-ipv4"), 443), tasksWithOtherCalls())
	s.objects = sceneDeployment("shop/web", "") + sceneDeployment("shop/db", "") + sceneDeployment("data/pg", "") + sceneDeployment("data/bouncer", "") + `---
{kind: CronJob, metadata: {namespace: shop, name: report}, spec: {schedule: "@daily", jobTemplate: {spec: {template: {metadata: {labels: {app: report}}}}}}}`

	output := s.suggest("--live", "--per-namespace")
	assert.Equal(t, 1, strings.Count(output, "warning:"), output)
	assert.Regexp(t, `warning: these workloads did not run or start within the record.*: .*shop/report`, output)
}

func TestAGroupGainsAndLosesATrustedClient(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfPreviews("pr-1", "pr-2"), verdictsOf(wikiWeb, advicePG, 5432))
	s.suggest("--per-namespace", "--group-namespaces", "purpose=preview", "--trust", "data")
	require.True(t, s.allows(advicePG, sceneApp("pr-3/api"), 22))

	s.suggest("--trust", "wiki", "--revoke", "data")
	assert.True(t, s.allows(wikiWeb, sceneApp("pr-3/api"), 22))
	assert.False(t, s.allows(advicePG, sceneApp("pr-3/api"), 22))
}
