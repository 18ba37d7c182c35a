package cmd

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/labels"
)

var (
	edgeProxy, edgeTool = sceneApp("edge/proxy"), sceneApp("edge/tool")
	prometheus          = sceneApp("monitoring/prometheus")
	syslog, logViewer   = sceneApp("logging/syslog"), sceneApp("logging/viewer")
	visitor             = reservedPeer("192.0.2.9", "world-ipv4")
)

// throughService returns a server as the client of its Service sees it.
func throughService(server gen.EventPeer) gen.EventPeer {
	server.Service = strings.TrimSuffix(server.Pod, "-1")
	return server
}

// callsOfPlatform has an ingress controller, a scraper, and a Service that three namespaces call.
func callsOfPlatform() (events []gen.Event) {
	events = slices.Concat(callsOfShop(), verdictsOf(visitor, edgeProxy, 443), verdictsOf(edgeTool, edgeProxy, 80), verdictsOf(logViewer, syslog, 80),
		verdictsOf(edgeProxy, adviceWeb, 80), verdictsOf(edgeProxy, wikiWeb, 80))
	for _, pod := range []gen.EventPeer{adviceWeb, advicePG, wikiWeb} {
		events = slices.Concat(events, verdictsOf(prometheus, pod, 9100), verdictsOf(pod, throughService(syslog), 8080))
	}
	return events
}

// pipeline returns the pod of a throw-away namespace, whose Job has a name that never repeats.
func pipeline(number int) gen.EventPeer {
	pod := scenePod(fmt.Sprintf("ci-%d/runner-x2k4q", number), fmt.Sprintf("Job/runner-%d", number), "app=runner")
	pod.Labels = append(pod.Labels, "k8s:"+labels.KeyNamespaceLabels+".purpose=ci")
	return pod
}

func platformScene(t *testing.T, flags ...string) *adviceScene {
	s := newAdviceScene(t)
	s.saw(callsOfPlatform())
	s.suggest(append(flags, "--per-namespace")...)
	return s
}

func (s *adviceScene) text(file string) string {
	text, err := os.ReadFile("policies/" + file)
	require.NoError(s, err)
	return string(text)
}

// refusal returns the error of a suggestion, which must change no file.
func (s *adviceScene) refusal(flags ...string) string {
	s.Helper()
	before := filesIn(s.T, "policies")
	code, _, errOut := runWeir(s, append([]string{"policy", "suggest", s.record, "--output-dir", "policies"}, flags...)...)
	assert.Equal(s, exitFailed, code, flags)
	assert.Equal(s, before, filesIn(s.T, "policies"))
	return errOut
}

var platformAdviceCases = []adviceCase{
	{"the offer of a first suggestion", nil, func(s *adviceScene) {
		s.saw(callsOfPlatform(), verdictsOf(pipeline(101), advicePG, 5432), verdictsOf(pipeline(102), advicePG, 5432))
		command := s.advised(s.suggest("--per-namespace", "--since", "2020-01-01T00:00:00Z"), `if you trust them, run:\n(.*)`)
		require.Equal(s, "policy suggest "+s.record+" --output-dir policies --per-namespace --since 2020-01-01T00:00:00Z "+
			"--trust edge/proxy,monitoring/prometheus --open-to-all logging/syslog --group-namespaces purpose=ci", strings.Join(command, " "))
		require.False(s, s.allows(edgeProxy, adviceDB, 8089), "nothing is trusted unasked")

		assert.NotContains(s, s.weir(command...), "if you trust them")
		assert.True(s, s.allows(edgeProxy, adviceDB, 8089))
		assert.True(s, s.allows(prometheus, pipeline(103), 9464))
		assert.True(s, s.allows(intruder, syslog, 8080))
		assert.True(s, s.allows(pipeline(103), advicePG, 5432))
		s.weir("policy", "lint", "policies")
	}},
	{"a repair for a controller", []string{"to let it call every port instead"}, func(s *adviceScene) {
		s.saw(callsOfPlatform())
		s.suggest("--per-namespace")

		moved, forwarded := sceneApp("ingress/proxy"), visitor
		forwarded.Forwarded = true
		s.saw(verdictsOf(forwarded, moved, 443), deniedAtLastEnd(moved, adviceWeb, 80), deniedAtLastEnd(moved, wikiWeb, 80), deniedAtLastEnd(wikiWeb, advicePG, 22))
		assert.NotContains(s, s.weir("policy", "suggest", s.record, "--denied", "--for", "wiki/web", "--into", "policies"), "--trust")

		output := s.weir("policy", "suggest", s.record, "--denied", "--for", "ingress/proxy", "--into", "policies")
		require.False(s, s.allows(moved, advicePG, 8089))
		s.weir(s.advised(output, `every port instead, run (.*)`, "--live", s.record, "DIR", "policies")...)
		assert.True(s, s.allows(moved, advicePG, 8089), "also in a namespace that this record lacks")
		assert.True(s, s.allows(moved, syslog, 8089))
	}},
	{"a repair for a pipeline", []string{"to give the next such namespace their rights"}, func(s *adviceScene) {
		first := slices.Concat(verdictsOf(pipeline(101), advicePG, 5432), verdictsOf(pipeline(102), advicePG, 5432))
		s.saw(first)
		assert.Contains(s, s.suggest("--per-namespace"), "purpose=ci (like namespaces)")
		assert.Contains(s, s.suggest(), "give --group-namespaces purpose=ci")

		s.saw(first, deniedAtLastEnd(pipeline(103), advicePG, 5432))
		output := s.weir("policy", "suggest", s.record, "--denied", "--for", "ci-103/job/runner-103", "--into", "policies")
		require.False(s, s.allows(pipeline(104), advicePG, 5432))
		s.weir(s.advised(output, `their rights, run (.*)`, "--live", s.record, "DIR", "policies")...)
		assert.True(s, s.allows(pipeline(104), advicePG, 5432))
	}},
}

func TestATrustedClientCallsEveryPortAndNobodyCanImitateIt(t *testing.T) {
	s := platformScene(t, "--trust", "edge/proxy,monitoring")

	assert.True(t, s.allows(edgeProxy, sceneApp("data/new"), 8089))
	assert.True(t, s.allows(sceneApp("monitoring/new"), adviceDB, 9464))
	assert.False(t, s.allows(edgeTool, adviceWeb, 80), "the trusted workload's calls give its neighbours no rule")
	assert.False(t, s.allows(sceneApp("other/proxy"), adviceWeb, 80))
	assert.False(t, s.allows(scenePod("other/bare", "", "app=proxy", labels.KeyPodNamespace+"=edge", labels.NamespaceName+"=edge"), adviceWeb, 80))
	assert.NotContains(t, s.text("shop/namespace.yaml"), "9100")

	s.weir("policy", "lint", "policies")
	assert.Contains(t, s.suggest(), "0 files changed")
	assert.Contains(t, s.suggest("--replace"), "0 files changed")
}

func TestAnOpenedServiceAdmitsAllPodsOnlyOnItsPorts(t *testing.T) {
	for name, source := range map[string][]string{"from the record": nil, "from the cluster": {"--live"}} {
		t.Run(name, func(t *testing.T) {
			s := newAdviceScene(t)
			s.saw(callsOfPlatform(), verdictsOf(wikiWeb, logViewer, 8080))
			s.objects = sceneDeployment("logging/syslog", "")
			assert.Contains(t, s.suggest(append(source, "--per-namespace", "--open-to-all", "logging/syslog")...), "stays open: to all pods: logging/syslog\n")

			assert.True(t, s.allows(intruder, syslog, 8080))
			assert.False(t, s.allows(intruder, syslog, 80))
			assert.False(t, s.allows(adviceWeb, logViewer, 8080))
			assert.False(t, s.allows(visitor, syslog, 8080))
			s.weir("policy", "lint", "policies")
			assert.Contains(t, s.suggest(source...), "0 files changed")

			s.saw(verdictsOf(advicePG, logViewer, 8080))
			s.suggest(source...)
			assert.True(t, s.allows(advicePG, logViewer, 8080), "the opening does not cover that port of other pods")
		})
	}
}

func TestTheDirectoryRemembersWhomItTrusts(t *testing.T) {
	blog := sceneApp("blog/web")
	for _, flags := range [][]string{nil, {"--replace"}, {"-n", "blog", "--per-namespace"}} {
		s := platformScene(t, "--trust", "edge/proxy", "--open-to-all", "logging/syslog")
		s.saw(verdictsOf(blog, advicePG, 5432))

		assert.Contains(t, s.suggest(flags...), "stays open: every port, for the trusted edge/proxy\n", flags)
		assert.True(t, s.allows(edgeProxy, blog, 80), flags)
		assert.False(t, s.allows(edgeTool, blog, 80), flags)
		assert.True(t, s.allows(blog, syslog, 8080), flags)

		_, unused, _ := runWeir(t, "policy", "unused", "policies", "--replay", s.record)
		assert.NotContains(t, unused, "open-to-all", flags)
		assert.NotContains(t, unused, "blog/suggested-namespace", flags)
	}
}

func TestOneCommandMovesOrEndsTheTrust(t *testing.T) {
	s := platformScene(t)
	plain := s.text("data/namespace.yaml")
	s.suggest("--trust", "edge/proxy", "--open-to-all", "logging/syslog")

	moved := sceneApp("ingress/proxy")
	s.saw(verdictsOf(moved, adviceWeb, 80))
	s.suggest("--trust", "ingress/proxy", "--revoke", "edge/proxy")
	assert.True(t, s.allows(moved, advicePG, 8089))
	assert.False(t, s.allows(edgeProxy, advicePG, 8089), "also in a namespace that this record lacks")

	s.saw(verdictsOf(moved, adviceWeb, 80), verdictsOf(moved, throughService(syslog), 8080))
	assert.Contains(t, s.suggest("--revoke", "ingress/proxy,logging/syslog"), "kubectl delete ciliumnetworkpolicy suggested-open-to-all.syslog -n logging\n")
	assert.False(t, s.allows(moved, advicePG, 8089))
	assert.False(t, s.allows(intruder, syslog, 8080))
	assert.True(t, s.allows(moved, adviceWeb, 80), "recorded calls keep working")
	assert.True(t, s.allows(moved, syslog, 8080))
	assert.Equal(t, plain, s.text("data/namespace.yaml"))
	assert.Contains(t, s.suggest(), "0 files changed")
}

func TestARemovedTrustRuleStaysAway(t *testing.T) {
	s := platformScene(t, "--trust", "monitoring")
	before, after, found := strings.Cut(s.text("data/namespace.yaml"), "    # monitoring is trusted on every port\n")
	require.True(t, found)
	write(t, "policies/data/namespace.yaml", before+strings.SplitN(after, "\n", 4)[3])

	s.suggest()
	assert.False(t, s.allows(prometheus, advicePG, 5432))
	assert.True(t, s.allows(prometheus, advicePG, 9100))
	assert.True(t, s.allows(prometheus, adviceDB, 5432))
}

func TestTrustEndsWithItsNamespace(t *testing.T) {
	s := platformScene(t, "--trust", "monitoring")
	for _, namespace := range []string{"shop", "data", "wiki", "edge", "logging"} {
		s.objects += "---\n{kind: Namespace, metadata: {name: " + namespace + "}}\n"
	}

	assert.Contains(t, s.suggest("--live"), "monitoring is no longer trusted")
	assert.False(t, s.allows(prometheus, advicePG, 9100))
}

func TestATenantCannotTrustItself(t *testing.T) {
	const annotation, ownPods = "annotations: {weir.dev/trusted: other}", "{fromEndpoints: [{}]}"
	for name, forged := range map[string]struct{ metadata, rule string }{
		"by an annotation in the cluster": {annotation, ownPods},
		"by one of a tightened policy":    {annotation, "{fromEntities: [remote-node]}"},
		"by a rule for all ports":         {"labels: {}", ownPods},
	} {
		t.Run(name, func(t *testing.T) {
			s := platformScene(t)
			s.objects = sceneDeployment("guest/app", "") + `---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: guest, name: suggested-namespace, ` + forged.metadata + `},
  spec: {endpointSelector: {}, ingress: [` + forged.rule + `, {fromEndpoints: [{matchLabels: {"k8s:io.kubernetes.pod.namespace": other}}]}]}}`

			s.suggest("--live")
			require.Contains(t, s.files(), "policies/guest/namespace.yaml")
			s.suggest("--live")
			assert.False(t, s.allows(intruder, advicePG, 5432))
		})
	}
}

func TestTighteningEndsTheTrustAndTheOpeningsOfANamespace(t *testing.T) {
	s := platformScene(t, "--trust", "edge/proxy", "--open-to-all", "logging/syslog")
	assert.Contains(t, s.suggest("-n", "logging", "--replace"), "kubectl delete ciliumnetworkpolicy suggested-open-to-all.syslog -n logging\n")

	s.suggest("--trust", "monitoring")
	assert.False(t, s.allows(edgeProxy, syslog, 22))
	assert.False(t, s.allows(prometheus, syslog, 22))
	assert.False(t, s.allows(intruder, syslog, 8080))
	assert.True(t, s.allows(adviceWeb, syslog, 8080))
	assert.Contains(t, s.refusal("--open-to-all", "logging/syslog"), "its namespace is tightened")
}

func TestWrongPlatformFlagsChangeNoFile(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfPlatform(), callsOfPreviews("pr-1"), verdictsOf(adviceWeb, throughService(advicePG), 5432))
	assert.Contains(t, s.refusal("--trust", "edge"), "give --per-namespace")

	write(t, "policies/data/own.yaml", closedPG)
	s.suggest("--per-namespace", "--group-namespaces", "purpose=preview")
	for flags, text := range map[string]string{
		"--trust egde":                       "no such namespace",
		"--trust all-purpose-preview":        "no such namespace",
		"--trust edge/prox":                  "edge has proxy, tool",
		"--trust edge/":                      "no such workload",
		"--trust pr-1/api":                   "give only the namespace",
		"--trust edge -n shop":               "leave out -n",
		"--open-to-all logging":              "no such Service",
		"--open-to-all pr-1/api":             "policies of a group",
		"--trust edge --open-to-all data/pg": "that would widen NetworkPolicy data/pg",
		"--revoke edge":                      "neither trusts nor opens",
	} {
		assert.Contains(t, s.refusal(strings.Fields(flags)...), text, flags)
	}
}

func TestOnlyASeriesOfNamespacesIsOfferedAsAGroup(t *testing.T) {
	ofTeam := func(name string) gen.EventPeer {
		pod := sceneApp(name)
		pod.Labels = append(pod.Labels, "k8s:"+labels.KeyNamespaceLabels+".team=red")
		return pod
	}

	s := newAdviceScene(t)
	s.saw(verdictsOf(ofTeam("staging/api"), advicePG, 5432), verdictsOf(ofTeam("production/api"), advicePG, 5432))
	output := s.suggest("--per-namespace")
	assert.Contains(t, output, "give --group-namespaces team=red")
	assert.NotContains(t, output, "if you trust them")
}

func TestTheOfferRepeatsNoTokenAndNoReplacement(t *testing.T) {
	words := repeatedWords((&app{}).root(), []string{"--token", "secret", "--token=secret", "--replace", "--output-dir", "Bob's files"})
	assert.Equal(t, `weir --token TOKEN --token TOKEN --output-dir 'Bob'\''s files'`, strings.Join(words, " "))
}

func TestAnnotationsCountAsMonitorsOnceAScraperObeysThem(t *testing.T) {
	const annotations = `annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}`
	ofPods := func(name string) string {
		return strings.Replace(released(name, "ClusterIP", ""), "template: {metadata: {", "template: {metadata: {"+annotations+", ", 1)
	}
	ofService := func(name string) string {
		return strings.Replace(released(name, "ClusterIP", ""), "kind: Service, metadata: {", "kind: Service, metadata: {"+annotations+", ", 1)
	}

	for name, annotated := range map[string]func(string) string{"of pods": ofPods, "of Services": ofService} {
		t.Run(name, func(t *testing.T) {
			s := newAdviceScene(t)
			s.objects = released("monitoring/prometheus", "ClusterIP", "") + annotated("shop/web") + annotated("data/pg")

			s.saw(verdictsOf(prometheus, throughService(adviceWeb), 8080))
			assert.NotContains(t, s.suggest("--live", "--per-namespace"), "monitor leads")

			s.discard()
			s.saw(verdictsOf(prometheus, adviceWeb, 8080))
			output := s.suggest("--live", "--per-namespace")
			assert.Regexp(t, `monitor leads.*monitoring/deployment/prometheus -> data/pg 80 \(annotation prometheus.io/scrape\)\n`, output)

			flags := s.advised(output, `run:\n.* (--trust \S+)`)
			assert.NotContains(t, s.suggest(append(flags, "--live")...), "monitor leads")
			assert.True(t, s.allows(prometheus, advicePG, 8080))
		})
	}
}

func TestASuggestionTakesAPodBack(t *testing.T) {
	for name, flags := range map[string][]string{"growing": {"--live"}, "replacing": {"--live", "--replace"}} {
		t.Run(name, func(t *testing.T) {
			s := platformScene(t)
			s.saw(callsOfPlatform(), verdictsOf(adviceWeb, throughService(advicePG), 5432))
			s.suggest("--open-to-all", "data/pg")
			first := s.text("data/namespace.yaml")

			s.objects = closedPG
			s.suggest("--live")
			narrowed := s.text("data/namespace.yaml")
			require.Contains(t, narrowed, "NotIn")
			require.Contains(t, s.text("data/open-to-all.pg.yaml"), "NotIn")

			s.suggest("--live")
			assert.Equal(t, narrowed, s.text("data/namespace.yaml"), "the chart's policy still exists")
			s.suggest()
			assert.Equal(t, narrowed, s.text("data/namespace.yaml"), "a saved history does not tell whether it does")

			s.objects = ""
			require.True(t, s.allows(intruder, advicePG, 22))
			assert.Contains(t, s.suggest(flags...), "data/suggested-namespace now isolates data/pg")
			assert.False(t, s.allows(intruder, advicePG, 22))
			assert.True(t, s.allows(intruder, advicePG, 5432))
			assert.True(t, s.allows(prometheus, advicePG, 9100))
			if name == "growing" {
				assert.Equal(t, first, s.text("data/namespace.yaml"))
			}
		})
	}
}

func TestATightenedNamespaceTakesAPodBack(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(callsOfShop())
	s.objects = closedPG
	s.suggest("--live", "--per-namespace")
	s.suggest("--live", "-n", "data", "--replace")
	require.Contains(t, s.text("data/zz-namespace.yaml"), "NotIn")

	s.objects = ""
	s.suggest("--live")
	assert.NotContains(t, s.text("data/zz-namespace.yaml"), "NotIn")
	assert.True(t, s.allows(adviceWeb, advicePG, 5432))
	assert.False(t, s.allows(intruder, advicePG, 5432))
}
