package cmd

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

var (
	adviceWeb, adviceDB, adviceCache = sceneApp("shop/web"), sceneApp("shop/db"), sceneApp("shop/cache")
	advicePG                         = sceneApp("data/pg")
	nextTask                         = sceneTask("export", "2rhb96bb")
)

// tasksWithOtherCalls makes a suggestion select two tasks by task_id.
func tasksWithOtherCalls() []gen.Event {
	extract, load := sceneTask("extract", "58vq4f4p"), sceneTask("load", "bk5vpzgm")
	return slices.Concat(verdictsOf(extract, advicePG, 5432), verdictsOf(extract, adviceWeb, 443), verdictsOf(load, advicePG, 5432))
}

func callsOfPreviews(namespaces ...string) (events []gen.Event) {
	for _, namespace := range namespaces {
		events = append(events, verdictsOf(sceneApp(namespace+"/api"), advicePG, 5432)...)
	}
	return events
}

// adviceCase provokes a message, does what it says, and finds the problem gone.
type adviceCase struct {
	name   string
	texts  []string // parts of the string literals that give this advice
	follow func(s *adviceScene)
}

var adviceCases = []adviceCase{
	{"a label of a series", []string{"--ignore-label "}, func(s *adviceScene) {
		s.saw(tasksWithOtherCalls())
		flags := s.advised(s.suggest(), `(--ignore-label [\w,]+)`)
		require.False(s, s.allows(nextTask, advicePG, 5432))

		assert.NotContains(s, s.suggest(flags...), "--ignore-label")
		assert.True(s, s.allows(nextTask, advicePG, 5432))
		assert.False(s, s.allows(nextTask, adviceDB, 22), "the next task is isolated too")
	}},
	{"like namespaces", []string{"give --group-namespaces"}, func(s *adviceScene) {
		s.saw(callsOfPreviews("pr-1", "pr-2"))
		flags := s.advised(s.suggest(), `give (--group-namespaces \S+)`)
		require.False(s, s.allows(sceneApp("pr-3/api"), advicePG, 5432))

		assert.NotContains(s, s.suggest(flags...), "run the same workloads")
		assert.True(s, s.allows(sceneApp("pr-3/api"), advicePG, 5432))
		assert.False(s, s.allows(sceneApp("pr-3/api"), adviceDB, 22))
	}},
	{"like namespaces without a label", []string{"name it with --group-namespaces"}, func(s *adviceScene) {
		s.saw(callsOfPreviews("review1", "review2"))
		flags := s.advised(s.suggest(), `a label of their own, and name it with (--\S+)`)

		labelled := func(namespace string) gen.EventPeer {
			api := sceneApp(namespace + "/api")
			api.Labels = append(api.Labels, "k8s:"+labels.KeyNamespaceLabels+".purpose=review")
			return api
		}
		s.saw(verdictsOf(labelled("review1"), advicePG, 5432), verdictsOf(labelled("review2"), advicePG, 5432))
		assert.NotContains(s, s.suggest(append(flags, "purpose=review")...), "run the same workloads")
		assert.True(s, s.allows(labelled("review3"), advicePG, 5432))
	}},
	{"calls beside a grouping", []string{"suggest again without --group-namespaces"}, func(s *adviceScene) {
		s.saw(callsOfPreviews("pr-1"), verdictsOf(adviceWeb, adviceDB, 80))
		s.suggest()
		s.saw(callsOfPreviews("pr-1"), verdictsOf(adviceWeb, advicePG, 5432))
		flags := []string{"--group-namespaces", "purpose=preview"}
		require.Equal(s, flags[:1], s.advised(s.suggest(flags...), `suggest again without (--\S+)`))
		require.False(s, s.allows(adviceWeb, advicePG, 5432))

		assert.NotContains(s, s.suggest(), "suggest again without")
		assert.True(s, s.allows(adviceWeb, advicePG, 5432))
	}},
	{"a pod without labels", []string{"discard this suggestion, and suggest again with --since"}, func(s *adviceScene) {
		s.saw(aWeekAgo(verdictsOf(scenePod("shop/debug", ""), advicePG, 5432)), verdictsOf(adviceWeb, advicePG, 5432))
		flags := s.advised(s.suggest(), `discard this suggestion, and suggest again with (--\w+)`)
		future := scenePod("shop/future-1", "Deployment/future", "name=future")
		require.True(s, s.allows(future, advicePG, 5432))

		s.discard()
		assert.NotContains(s, s.suggest(append(flags, yesterday)...), "has no labels")
		assert.False(s, s.allows(future, advicePG, 5432))
		assert.True(s, s.allows(adviceWeb, advicePG, 5432))
	}},
	{"a selector without a pod", []string{"leave it out with --since", "former pods out with --since", "--since leaves them out"}, func(s *adviceScene) {
		relabelled := scenePod("shop/web-0", "Deployment/web", "name=frontend")
		s.saw(aWeekAgo(verdictsOf(relabelled, adviceDB, 8080)), aWeekAgo(verdictsOf(adviceCache, adviceDB, 8080)), verdictsOf(adviceWeb, adviceDB, 8080))
		s.objects = sceneDeployment("shop/web", "") + sceneDeployment("shop/db", "")
		output := s.suggest("--live")
		flags := s.advised(output, `no present pod; .*discard this suggestion, and leave .* with (--\w+)`)
		require.Equal(s, flags, s.advised(output, `(--\w+) leaves them out`))

		s.discard()
		assert.NotContains(s, s.suggest("--live", flags[0], yesterday), "--since")
		assert.False(s, s.allows(relabelled, adviceDB, 8080))
		assert.False(s, s.allows(adviceCache, adviceDB, 8080))
		assert.True(s, s.allows(adviceWeb, adviceDB, 8080))
	}},
	{"rules that the record lacks", []string{"--replace drops"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceWeb, adviceDB, 80))
		s.suggest()
		s.saw(verdictsOf(adviceWeb, adviceDB, 81))
		flags := s.advised(s.suggest(), `(--\w+) drops`)
		require.True(s, s.allows(adviceWeb, adviceDB, 80))

		assert.NotContains(s, s.suggest(flags...), "drops")
		assert.NotContains(s, s.weir("policy", "unused", "policies", "--replay", s.record), "80/TCP")
		assert.False(s, s.allows(adviceWeb, adviceDB, 80))
	}},
	{"new pods stay open", []string{"--default-deny isolates all pods"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceWeb, adviceDB, 80))
		flags := s.advised(s.suggest(), `stays open: pods that no policy selects.*; (--\S+) isolates`)
		require.True(s, s.allows(sceneApp("other/a"), adviceCache, 80))

		assert.NotContains(s, s.suggest(flags...), "pods that no policy selects")
		assert.False(s, s.allows(sceneApp("other/a"), adviceCache, 80))
		assert.False(s, s.allows(adviceCache, sceneApp("other/a"), 80))
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
	}},
	{"the cluster's policies are unknown", []string{"only --live reads them"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceWeb, adviceDB, 80))
		s.objects = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: all}, spec: {ingress: [{}]}}`
		output := s.suggest(s.advised(s.suggest(), `stays open: .* only (--\w+) reads them`)...)
		assert.NotContains(s, output, "reads them")
		assert.Contains(s, output, "stays open: NetworkPolicy shop/all allows everybody")
	}},
	{"a load balancer by its address", []string{"--live adds those rules"}, func(s *adviceScene) {
		balancer := reservedPeer("192.0.2.21", "world-ipv4")
		balancer.Service = "edge/public"
		s.saw(verdictsOf(adviceWeb, balancer, 80), verdictsOf(reservedPeer("172.18.0.2", "remote-node"), sceneApp("edge/gw"), 8080))
		s.objects = sceneDeployment("shop/web", "") + sceneDeployment("edge/gw", "") + `---
{kind: Service, metadata: {name: public, namespace: edge}, status: {loadBalancer: {ingress: [{ip: 192.0.2.21}]}},
  spec: {type: LoadBalancer, selector: {app: gw}, ports: [{port: 80, targetPort: 8080}]}}`
		flags := s.advised(s.suggest(), `calling pods; (--\w+) adds those rules`)
		require.False(s, s.allows(adviceWeb, sceneApp("edge/gw"), 8080))

		assert.NotContains(s, s.suggest(flags...), "allowed by its address")
		assert.True(s, s.allows(adviceWeb, sceneApp("edge/gw"), 8080))
	}},
	{"denied calls", []string{" --denied --for WORKLOAD", "give --live or --into"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceCache, adviceDB, 80), deniedAtFirstEnd(adviceWeb, adviceDB, 80))
		command := s.advised(s.suggest(), `run: (weir policy suggest .*)`, "FILE", s.record, "WORKLOAD", "shop/web", "DIR", "policies")
		require.False(s, s.allows(adviceWeb, adviceDB, 80))

		// A file has no policies, so the command says what it needs to mend the other end too.
		flags := s.advised(s.weir(command...), `may deny the connection next; give --live or (--into)`)
		s.weir(append(command, flags[0], "policies")...)
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
		assert.NotContains(s, s.suggest(), "--denied")
	}},
	{"a policy that allows nothing", []string{"or run weir policy learn"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceCache, adviceDB, 80), deniedAtFirstEnd(adviceWeb, adviceDB, 80))
		c := s.parsed(s.advised(s.suggest(), `or run (weir policy learn .*)`, "WORKLOAD", "shop/web", "DIR", "policies"))
		flags := learnFlags{into: c.Flag("into").Value.String(), duration: minLearning}
		require.NoError(s, flags.check(""))

		s.saw(verdictsOf(adviceCache, adviceDB, 80), verdictsOf(adviceWeb, adviceDB, 80)) // while it is open
		request := s.request(c.Flags().Arg(0))
		plan, err := request.Learn()
		require.NoError(s, err)
		s.keep(plan)
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
		assert.NotContains(s, s.suggest(), "allows nothing")
	}},
	{"a configured call", []string{"to allow those of one workload, run weir policy suggest --live --configured"}, func(s *adviceScene) {
		followConfigured(s, "http://cache:8080", "these calls are configured")
		assert.True(s, s.allows(adviceWeb, adviceCache, 8080))
	}},
	{"a configured call to another namespace", []string{"--to SERVICE", "no rule unless you give --to"}, func(s *adviceScene) {
		followConfigured(s, "http://pg.data.svc.cluster.local:8080", "these calls are configured")
		assert.True(s, s.allows(adviceWeb, advicePG, 8080))
	}},
	{"a configured outside host", []string{"--configured --for WORKLOAD --to HOST --into DIR"}, func(s *adviceScene) {
		followConfigured(s, "https://pay.weir-sample.net", "possible calls")
		assert.True(s, s.allows(adviceWeb, reservedPeer("192.0.2.9", "world-ipv4", "pay.weir-sample.net"), 443))
	}},
	{"a closed backend", []string{"--configured --for CALLER --to SERVICE:PORT"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceWeb, advicePG, 5432))
		s.objects = released("shop/web", "ClusterIP", "") + released("data/pg", "ClusterIP", "") + monitorOfPG("ServiceMonitor", "endpoints: [{port: http}]")
		c := s.parsed(s.advised(s.suggest("--live"), `monitor leads.* run (weir .* DIR)`, "CALLER", "shop/web", "SERVICE:PORT", "data/pg:80", "DIR", "policies"))
		to, err := c.Flags().GetStringSlice("to")
		require.NoError(s, err)

		request := s.request(c.Flag("for").Value.String())
		plan, err := request.PlanConfigured(to)
		require.NoError(s, err)
		s.keep(plan)
		assert.True(s, s.allows(adviceWeb, advicePG, 8080))
		assert.NotContains(s, s.suggest("--live"), "monitor leads")
	}},
	{"an invalid policy", []string{"weir policy lint "}, func(s *adviceScene) {
		const invalid = `{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"namespace": "shop", "name": "suggested-old"},
  "spec": {"podSelector": {}, "egress": [{"to": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": ["11.0.0.0/16"]}}]}]}}`
		s.saw(verdictsOf(adviceWeb, adviceDB, 80))
		s.objects = invalid
		command := s.advised(s.suggest("--live"), `is not valid, and stays as it is; (weir .*) explains it`)

		s.Setenv("KUBECONFIG", kubeconfigOf(s.T, func(w http.ResponseWriter, r *http.Request) {
			answer, isKnown := map[string]string{
				"/apis":                      `{"groups": [{"name": "networking.k8s.io", "versions": [{"groupVersion": "networking.k8s.io/v1", "version": "v1"}]}]}`,
				"/apis/networking.k8s.io/v1": `{"resources": [{"name": "networkpolicies"}]}`,
				"/apis/networking.k8s.io/v1/networkpolicies": `{"items": [` + invalid + `]}`,
			}[r.URL.Path]
			if !isKnown {
				answer = "{}"
			}
			_, _ = fmt.Fprint(w, answer)
		}))
		code, out, errOut := runWeir(s, command...)
		assert.Equal(s, exitNo, code, errOut)
		assert.Regexp(s, `11\.0\.0\.0/16 is not inside .*suggested-old`, out)
	}},
	{"a global Service", []string{"to check a failover, run weir policy lint DIR --peer"}, func(s *adviceScene) {
		db := sceneApp("default/db")
		db.Service = "default/db"
		s.saw(verdictsOf(sceneApp("default/web"), db, 5432))
		s.objects = dbService(globalService)
		command := s.advised(s.suggest("--live"), `run (weir policy lint .*) with the objects`, "NAME=DIR", "west=west", "DIR", "policies")

		write(s.T, "policies/workloads.yaml", webAndDB+dbService(globalService))
		write(s.T, "west/all.yaml", webAndDB+dbService(globalService)+dbPolicy(ingressFromWeb))
		code, out, errOut := runWeir(s, command...)
		assert.Equal(s, exitNo, code, errOut)
		assert.Contains(s, out, "WL306")
	}},
	{"a cut in another namespace", []string{"check with -n", "check those with -n"}, func(s *adviceScene) {
		s.saw(verdictsOf(adviceCache, advicePG, 5432))
		s.suggest()
		s.saw(verdictsOf(adviceWeb, advicePG, 5432))
		first := s.check("-n", "shop")
		require.Empty(s, first.Disruptions)

		second := s.check(s.advised(fmt.Sprint(first.Warnings), `check with (-n \w+)`)...)
		assert.Empty(s, second.Warnings)
		assert.Len(s, second.Disruptions, 1)
	}},
	{"the unlisted clients of a departed node", []string{"give a later --since"}, func(s *adviceScene) {
		s.saw(verdictsOf(reservedPeer("192.0.2.9", "world-ipv4"), adviceWeb, 80))
		s.suggest()

		record := recordOf(verdictsOf(reservedPeer("192.0.2.9", "world-ipv4"), adviceWeb, 80))
		for _, row := range recordOf(aWeekAgo(verdictsOf(reservedPeer("192.0.2.10", "world-ipv4"), adviceWeb, 80))).Rows() {
			row.From = &history.End{Labels: row.From.Labels, Prefix: netip.MustParsePrefix("0.0.0.0/0")}
			row.Example.FromAddr = netip.MustParseAddr("192.0.2.0")
			record.Add(*row)
		}
		s.record = savedRecord(s, record)

		flags := s.advised(fmt.Sprint(s.check().Disruptions), `give a later (--\w+)`)
		assert.Empty(s, s.check(append(flags, yesterday)...).Disruptions)
	}},
}

// followConfigured gives shop/web the address of a server that it has not called, and runs the command of the warning.
func followConfigured(s *adviceScene, address, warning string) {
	resolver := scenePod("kube-system/coredns-1", "Deployment/coredns", "k8s-app=kube-dns")
	s.saw(verdictsOf(adviceWeb, resolver, 53), verdictsOf(adviceWeb, adviceDB, 8080), verdictsOf(adviceDB, adviceCache, 8080), verdictsOf(adviceDB, advicePG, 8080))
	s.objects = sceneDeployment("shop/web", "env: [{name: SERVER_URL, value: '"+address+"'}]") +
		sceneDeployment("shop/db", "") + sceneDeployment("shop/cache", "") + sceneDeployment("data/pg", "")

	output := s.suggest("--live")
	call := s.advised(output, warning+`.*: (\S+ -> \S+)`)
	command := s.advised(output, warning+`.* run (weir [^,:]*)`, "WORKLOAD", call[0], "HOST", call[2], "DIR", "policies")
	if !strings.HasPrefix(call[2], "shop/") && !slices.Contains(command, "--to") {
		command = append(command, s.advised(output, `another namespace add (--to SERVICE)`, "SERVICE", call[2])...)
	}

	c := s.parsed(command)
	to, err := c.Flags().GetStringSlice("to")
	require.NoError(s, err)
	flags := deniedFlags{configured: c.Flag("configured").Changed, workload: c.Flag("for").Value.String(), to: to, into: c.Flag("into").Value.String()}
	require.NoError(s, flags.check(c, c.Flag("live").Changed))

	require.Equal(s, "policies", flags.into, "no policy is applied yet, so only the directory denies the call")

	request := s.request(flags.workload)
	plan, err := flags.plan(&request)
	require.NoError(s, err)
	s.keep(plan)
	assert.NotContains(s, s.suggest("--live"), warning)
}

func TestAdviceWorksWhenItIsFollowed(t *testing.T) {
	for _, c := range slices.Concat(adviceCases, repairAdviceCases, namespaceAdviceCases, platformAdviceCases) {
		t.Run(c.name, func(t *testing.T) { c.follow(newAdviceScene(t)) })
	}
}

// noAdvice has the texts that name a flag or a command only as the cause of what they report.
var noAdvice = []string{
	"which --shared takes for a scraper",
	"the policy of --default-deny also isolates",
	"that last passed by weir policy learn",
	"--to %s matches no recent denial",
}

// adviceForAgents has the texts that TestLivingUnderEnforcement follows, because their commands ask agents.
var adviceForAgents = []string{"weir flows history lists those"}

func TestEachWarningWithAFlagOrACommandHasAnAdviceCase(t *testing.T) {
	known := slices.Concat(noAdvice, adviceForAgents)
	for _, c := range slices.Concat(adviceCases, repairAdviceCases, namespaceAdviceCases, platformAdviceCases) {
		known = append(known, c.texts...)
	}

	messages := messagesWithCommands(t,
		"../../offline/suggest/*.go",
		"../../offline/warnings/*.go",
		"../../offline/inventory/*.go",
		"../../pkg/policy/pernamespace/*.go",
		"../../offline/staged/*.go",
		"../../offline/denials/*.go",
		"../recording/*.go",
		"policy_suggest_files.go")
	require.Greater(t, len(messages), len(adviceCases))

	for _, message := range messages {
		hasCase := slices.ContainsFunc(known, func(text string) bool { return strings.Contains(message, text) })
		assert.True(t, hasCase, "add a case to adviceCases that follows %q", message)
	}
}

var namesCommand = regexp.MustCompile(`(^|[ (])(--[a-z]|-[a-z] \S|weir )`)

// messagesWithCommands returns the string literals of some files that name a flag or a command. It leaves out errors,
// and a flag or a command alone, which is a part of another message.
func messagesWithCommands(t *testing.T, patterns ...string) (messages []string) {
	visit := func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.CallExpr:
			function, isQualified := n.Fun.(*ast.SelectorExpr)
			return !isQualified || (function.Sel.Name != "Errorf" && function.Sel.Name != "New")
		case *ast.CompositeLit:
			return fmt.Sprint(n.Type) != "usageError"
		case *ast.BasicLit:
			if text, err := strconv.Unquote(n.Value); err == nil && namesCommand.MatchString(text) && !isFragment(text) {
				messages = append(messages, text)
			}
		}
		return true
	}

	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
			require.NoError(t, err)
			ast.Inspect(parsed, visit)
		}
	}
	return messages
}

func isFragment(text string) bool {
	return regexp.MustCompile(`^\s*--\S+\s*$|^weir policy \w+ $`).MatchString(text)
}
