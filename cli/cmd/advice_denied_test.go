package cmd

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

const closedWeb = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: web},
  spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress, Egress]}}`

// repair runs weir policy suggest --denied for shop/web, in a directory that has only a policy that closes it.
func (s *adviceScene) repair(flags ...string) string {
	s.Helper()
	s.discard()
	write(s.T, "policies/shop/web.yaml", closedWeb)
	return s.weir(slices.Concat([]string{"policy", "suggest", s.record, "--denied", "--for", "shop/web", "--into", "policies"}, flags)...)
}

func deniedAtLastEnd(from, to gen.EventPeer, port uint16) []gen.Event {
	events := verdictsOf(from, to, port)
	last := &events[len(events)-1]
	last.Type, last.Verdict, last.Reason = gen.EventDrop, gen.VerdictDeny, "policy-default-deny"
	return events
}

var repairAdviceCases = []adviceCase{
	{"callers that were not named", []string{"name their client with --from"}, func(s *adviceScene) {
		callers := []gen.EventPeer{adviceCache, reservedPeer("192.0.2.9", "world-ipv4"), reservedPeer("192.0.2.1", "remote-node")}
		s.saw(deniedAtLastEnd(callers[0], adviceWeb, 80), deniedAtLastEnd(callers[1], adviceWeb, 81), deniedAtLastEnd(callers[2], adviceWeb, 82))
		words := s.advised(s.repair(), `name their client with (--from: .*)`, ":", "", ", ", ",")

		assert.NotContains(s, s.repair(words...), "stay denied")
		for i, caller := range callers {
			assert.True(s, s.allows(caller, adviceWeb, uint16(80+i)), caller.IP)
		}
	}},
	{"a call across a border", []string{"to allow only some calls, name them with --to"}, func(s *adviceScene) {
		s.saw(deniedAtFirstEnd(adviceWeb, adviceDB, 80), deniedAtFirstEnd(adviceWeb, advicePG, 5432))
		flags := s.advised(s.repair(), `another namespace; .* name them with (--\w+)`)
		require.True(s, s.allows(adviceWeb, advicePG, 5432))

		assert.NotContains(s, s.repair(flags[0], "shop/db"), "warning")
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
		assert.False(s, s.allows(adviceWeb, advicePG, 5432))
	}},
	{"calls that were not selected", []string{"unless you name them with --to"}, func(s *adviceScene) {
		host := reservedPeer("192.0.2.9", "world-ipv4")
		s.saw(deniedAtFirstEnd(adviceWeb, adviceDB, 80), deniedAtFirstEnd(adviceWeb, advicePG, 5432), deniedAtFirstEnd(adviceWeb, host, 443))
		first := []string{"--to", "shop/db"}
		words := s.advised(s.repair(first...), `unless you name them with (--to: .*)`, "--to:", "--to", ", ", ",")

		assert.NotContains(s, s.repair(append(first, words...)...), "stay denied")
		assert.True(s, s.allows(adviceWeb, advicePG, 5432))
		assert.True(s, s.allows(adviceWeb, host, 443))
	}},
	{"an earlier denial", []string{"--since looks further back"}, func(s *adviceScene) {
		s.saw(aWeekAgo(deniedAtFirstEnd(adviceWeb, adviceDB, 80)))
		flags := s.advised(s.repair(), `(--\w+) looks further back`)

		assert.NotContains(s, s.repair(flags[0], recordedAt.AddDate(0, 0, -8).Format(time.RFC3339)), "nothing to add")
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
	}},
	{"a label of a series in a repair", []string{"--ignore-label "}, func(s *adviceScene) {
		s.saw(tasksWithOtherCalls(), verdictsOf(adviceWeb, adviceDB, 80), verdictsOf(adviceWeb, adviceCache, 80))
		s.suggest()

		task := sceneTask("load", "bk5vpzgm")
		command := []string{"policy", "suggest", "--denied", "--for", task.Pod}
		s.saw(tasksWithOtherCalls(), deniedAtFirstEnd(task, adviceDB, 80))
		flags := s.advised(s.weir(append(command, s.record)...), `(--ignore-label [\w,]+)`)

		command = append(command, "--into", "policies")
		assert.NotContains(s, s.weir(slices.Concat(command, flags, []string{s.record})...), "--ignore-label")
		assert.True(s, s.allows(nextTask, adviceDB, 80))

		s.saw(tasksWithOtherCalls(), deniedAtFirstEnd(task, adviceCache, 80))
		assert.NotContains(s, s.weir(append(command, s.record)...), "--ignore-label")
		assert.True(s, s.allows(nextTask, adviceCache, 80), "the directory remembers the flag")
	}},
	{"a deny rule of the Baseline tier", []string{"override it with weir policy learn"}, func(s *adviceScene) {
		write(s.T, "policies/cluster/baseline.yaml", `{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: closed},
  spec: {tier: Baseline, priority: 1, subject: {namespaces: {}}, egress: [{action: Deny, to: [{namespaces: {}}]}]}}`)
		s.saw(deniedAtFirstEnd(adviceWeb, adviceDB, 80))
		output := s.weir("policy", "suggest", s.record, "--denied", "--for", "shop/web", "--into", "policies")
		require.Equal(s, "learn", s.parsed(append(s.advised(output, `override it with (weir .*)`), "shop/web")).Name())

		s.saw(verdictsOf(adviceWeb, adviceDB, 80)) // while it is open
		plan, err := s.request("shop/web").Learn()
		require.NoError(s, err)
		s.keep(plan)
		assert.NotContains(s, strings.Join(plan.Warnings, "\n"), "stays denied")
		assert.True(s, s.allows(adviceWeb, adviceDB, 80))
	}},
}
