package secondengine

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	db    = Workload{Name: "db", Node: 2}    // its chart's NetworkPolicy admits only api
	cache = Workload{Name: "cache", Node: 2} // no NetworkPolicy isolates it
	stray = Workload{Name: "stray", Node: 1, Servers: []string{"db"}}

	api        = Workload{Name: "api", Node: 1, Servers: []string{"db", "cache"}}
	bystanders = []Workload{
		api,
		{Name: "web", Node: 2, Servers: []string{"cache"}},
		{Name: "worker", Node: 1, Servers: []string{"cache"}},
	}
	older = append([]Workload{db, cache, stray}, bystanders...) // than Weir

	far        = Workload{Name: "far", Node: 1, Servers: []string{"db"}}
	near       = Workload{Name: "near", Node: 2, Servers: []string{"db"}}
	mailer     = Workload{Name: "mailer", Node: 1, Servers: []string{"cache"}}
	newClients = []Workload{far, near, mailer}

	learner = Workload{Name: "report", Node: 1, Servers: []string{"db", "cache"}}
	late    = Workload{Name: "late", Node: 1, Servers: []string{"db"}}
)

const (
	// chartPolicy is the NetworkPolicy of the database's chart. Its argument is the list of ingress rules.
	chartPolicy = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: {name: db, namespace: shop, labels: {app.kubernetes.io/managed-by: Helm}},
  spec: {podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [%s]}}`
	chartRule = `{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 8080}]}`

	listDenials = "weir flows denied --live"
)

type scenario struct {
	Cluster
	engine      string             // its name, as "weir check cluster" prints it
	wantedSince map[pair]time.Time // no later call of a pair may fail
}

// Play runs the scenario. The cluster's engine must have the given name.
func Play(t *testing.T, c Cluster, engine string) {
	s := &scenario{Cluster: c, engine: engine, wantedSince: map[pair]time.Time{}}

	require.True(t, t.Run("the engine alone keeps stray out of the database", s.startWorkloads))
	t.Run("check cluster names the engine", s.checkCluster)
	require.True(t, t.Run("audit changes no result", s.install))
	t.Run("why agrees with the packets in audit", func(t *testing.T) { s.compareWhy(t, callsOf(older...)) })
	t.Run("a blocked call gets a warning and no rule", s.suggest)
	t.Run("the check does not call a blocked call cut", s.checkSuggestion)
	t.Run("a blocked call is listed in audit", s.strayIsListed)

	require.True(t, t.Run("enforcement changes no result", s.enforce))
	t.Run("a blocked call is listed under enforcement", s.strayIsListed)
	t.Run("lint keeps the rule that the engine needs", s.lint)
	t.Run("the check fails without that rule", s.checkWithoutChartRule)

	require.True(t, t.Run("three new clients are blocked", s.startNewClients))
	t.Run("their denials are listed", s.newClientsAreListed)
	t.Run("why agrees with the packets before the repairs", s.compareWhyBeforeRepairs)
	t.Run("an Event mends the database's client on the other node", func(t *testing.T) { s.mendByOutput(t, far) })
	t.Run("an Event mends the database's client on the same node", func(t *testing.T) { s.mendInFiles(t, near) })
	t.Run("an Event mends the client of a server without NetworkPolicy", func(t *testing.T) { s.mendByOutput(t, mailer) })
	t.Run("a new workload learns its calls to both servers", s.learn)
	t.Run("why agrees with the packets after the repairs", s.compareWhyAfterRepairs)

	t.Run("no wanted call has failed", s.noWantedCallHasFailed)
	t.Run("no call of stray has passed", s.strayStayedOut)
	t.Run("the engine does need the chart's rule", s.removeChartRule)
	t.Run("an Event deletes the repairs that outlive the chart's policy", s.deleteChartPolicy)
}

func deployment(name string) string { return Namespace + "/deploy/" + name }

// writeChartPolicy writes the file chart.yaml, which is not among the user's policies.
func (s *scenario) writeChartPolicy(t *testing.T, rules string) {
	s.run(t, 0, fmt.Sprintf("echo '"+chartPolicy+"' >chart.yaml", rules))
}

func (s *scenario) startWorkloads(t *testing.T) {
	s.writeChartPolicy(t, chartRule)
	s.run(t, 0, "kubectl apply -f chart.yaml")
	s.Deploy(t, db, cache)

	// An engine may need a moment to isolate a new pod, and until then a call of stray would pass.
	s.Deploy(t, bystanders...)
	require.True(t, soon(func() bool { return !s.Reaches(t, "worker", db.Name) }), "the engine isolates the database")
	s.Deploy(t, stray)

	s.awaitAnswers(t, bystanders...)
	s.requireFailures(t, stray)
}

func (s *scenario) checkCluster(t *testing.T) {
	out, _ := s.try(t, "weir check cluster") // its exit code is about the machine
	assert.Regexp(t, `(?m)Policy engines: +`+s.engine+`$`, out)
}

func (s *scenario) install(t *testing.T) {
	s.Install(t)
	s.awaitAnswers(t, bystanders...)
	s.requireFailures(t, stray)
}

func (s *scenario) suggest(t *testing.T) {
	// All workloads share a namespace, so only a policy for each of them denies the new clients.
	out := s.run(t, 0, strings.Replace(readme(t, "policy suggest"), "--per-namespace", "--shared", 1))
	s.run(t, 0, "grep -r '' policies --no-filename")

	// Other warnings name every workload that is older than the record.
	warning := regexp.MustCompile(`(?m)^warning: .*(block|`+s.engine+`).*`).FindAllString(out, -1)
	assert.Contains(t, fmt.Sprint(warning), "shop/stray", "a warning should name the blocked call")

	both, _ := s.try(t, "grep -rl 'app: stray' policies | xargs -r grep -l 'app: db'")
	assert.Empty(t, both, "these files let stray call the database")
}

func (s *scenario) checkSuggestion(t *testing.T) {
	assert.NotRegexp(t, `cut +shop/stray`, s.run(t, 0, readme(t, "check enforcement")))
}

func (s *scenario) strayIsListed(t *testing.T) {
	s.await(t, listDenials, `shop/stray\S* -> shop/db`)
	s.await(t, listDenials, "not listed: what "+s.engine+" blocks of the calls from other nodes")
	s.await(t, "weir status --live", "the status leaves out what only "+s.engine+" blocks")
}

func (s *scenario) enforce(t *testing.T) {
	s.run(t, 0, readme(t, "kubectl apply"))
	s.Enforce(t)
	s.awaitAnswers(t, bystanders...)
	s.requireFailures(t, stray)
}

func (s *scenario) lint(t *testing.T) {
	out, code := s.try(t, "weir policy lint --live")
	t.Log(out)
	assert.Contains(t, []int{0, 1}, code, "lint should come to a result")
	assert.NotRegexp(t, `\bNetworkPolicy shop/db\b[^:]*: WL\d+ .*remove the rule`, out)
}

func (s *scenario) checkWithoutChartRule(t *testing.T) {
	s.writeChartPolicy(t, "")
	out := s.run(t, 1, "weir check enforcement --live -f chart.yaml")
	assert.Regexp(t, `cut +shop/api\S* +shop/db`, out)
	assert.Contains(t, out, s.engine)
}

func (s *scenario) startNewClients(t *testing.T) {
	s.Deploy(t, newClients...)
	s.requireFailures(t, newClients...)
}

func (s *scenario) newClientsAreListed(t *testing.T) {
	for _, p := range callsOf(newClients...) {
		s.await(t, listDenials, fmt.Sprintf(`shop/%s\S* -> shop/%s`, p.client, p.server))
	}
}

// compareWhyBeforeRepairs lets a new client make only its own call, because its repair would allow every call that it has tried.
func (s *scenario) compareWhyBeforeRepairs(t *testing.T) {
	s.compareWhy(t, append(callsOf(newClients...), allPairs(older, slices.Concat(older, newClients))...))
}

func (s *scenario) compareWhyAfterRepairs(t *testing.T) {
	all := slices.Concat(older, newClients, []Workload{learner})
	s.compareWhy(t, allPairs(all, all))
}

// commandOfEvent waits for an Event on the client's pod.
func (s *scenario) commandOfEvent(t *testing.T, client Workload) string {
	command := s.await(t, "kubectl -n shop describe pod -l app="+client.Name+" | grep PolicyDenied", `weir policy suggest .*`)
	require.NotEmpty(t, command, "%s has no Event", client.Name)
	return command
}

// mendByOutput applies what the command of the Event prints without its directory.
func (s *scenario) mendByOutput(t *testing.T, client Workload) {
	command := strings.TrimSuffix(s.commandOfEvent(t, client), " --into policies")
	s.run(t, 0, command+" >repair.yaml; cat repair.yaml; kubectl apply -f repair.yaml")
	s.awaitAnswers(t, client)
}

// mendInFiles lets the command of the Event change the user's files, as the README does.
func (s *scenario) mendInFiles(t *testing.T, client Workload) {
	s.run(t, 0, s.commandOfEvent(t, client))
	s.run(t, 0, readme(t, "check enforcement"))
	s.run(t, 0, readme(t, "kubectl apply"))
	s.awaitAnswers(t, client)
}

func (s *scenario) learn(t *testing.T) {
	s.Deploy(t, learner)
	s.requireFailures(t, learner)

	learning := s.Command(t.Context(), "exec weir policy learn --live "+deployment(learner.Name)+" --into policies >learn.log 2>&1")
	require.NoError(t, learning.Start())
	ended := make(chan error, 1)
	go func() { ended <- learning.Wait() }()

	// Like a user, apply once both calls are shown, and again for as long as the command waits.
	s.await(t, "cat learn.log", `(?s)learning has begun.*(shop/db.*shop/cache|shop/cache.*shop/db)`)
	endsByItself := soon(func() bool {
		s.try(t, readme(t, "kubectl apply"))
		return len(ended) > 0
	})
	if !assert.True(t, endsByItself, "learning should end once its rules are applied") {
		assert.NoError(t, learning.Process.Signal(os.Interrupt))
	}
	assert.NoError(t, <-ended)
	s.run(t, 0, "cat learn.log")

	// Until the opening has left both nodes, an answer would not prove the rules.
	s.await(t, "weir status --live 2>&1 | grep -c policy-learning", "^0")
	s.awaitAnswers(t, learner)
}

func (s *scenario) strayStayedOut(t *testing.T) {
	answered, failed := tally(s.Calls(t), pair{client: stray.Name, server: db.Name}, time.Time{})
	assert.Empty(t, answered)
	assert.NotEmpty(t, failed)
}

// removeChartRule makes the edit of which the check has warned.
func (s *scenario) removeChartRule(t *testing.T) {
	s.writeChartPolicy(t, "")
	s.run(t, 0, "kubectl apply -f chart.yaml")
	assert.True(t, soon(func() bool { return !s.Reaches(t, api.Name, db.Name) }), "the engine should block api")
}

// deleteChartPolicy leaves the database to the NetworkPolicies of the repairs, which lack a rule for api.
func (s *scenario) deleteChartPolicy(t *testing.T) {
	s.run(t, 0, "kubectl delete -f chart.yaml")
	out, _ := s.try(t, readme(t, "check enforcement"))
	assert.Contains(t, out, "is left over")

	s.Deploy(t, late)
	out = s.run(t, 0, s.commandOfEvent(t, late))
	assert.Regexp(t, `(?s)shop/far [^\n]*its rule moves.*added 4 rules`, out)

	s.run(t, 0, readme(t, "kubectl apply"))
	for _, command := range regexp.MustCompile(`(?m)^kubectl delete .*`).FindAllString(out, -1) {
		s.run(t, 0, command)
	}

	s.awaitAnswers(t, late, api, far, near, learner)
	assert.False(t, s.Reaches(t, stray.Name, db.Name), "Weir's own policy should still keep stray out")
	assert.NotContains(t, s.run(t, 0, "kubectl get networkpolicies -n shop -o name"), "networkpolicy")
}
