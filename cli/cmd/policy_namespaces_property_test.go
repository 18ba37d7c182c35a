package cmd

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var (
	recordedInNamespaces = []gen.EventPeer{
		scenePod("shop/db-0", "StatefulSet/db", "app=db", "role=primary"),
		scenePod("shop/db-1", "StatefulSet/db", "app=db", "role=replica"),
		scenePod("shop/web-1", "Deployment/web", "app=web", "team=red"),
		scenePod("shop/api-1", "Deployment/api", "app=api", "team=red"),
		scenePod("pr-1/web-1", "Deployment/web", "app=web"),
		scenePod("pr-2/db-0", "StatefulSet/db", "app=db"),
		scenePod("tools/scanner-1", "Deployment/scanner", "app=scanner"),
	}
	// No command knows these.
	unrecordedInNamespaces = []gen.EventPeer{
		scenePod("shop/db-2", "StatefulSet/db", "app=db", "role=standby"),
		scenePod("shop/debug", ""),
		scenePod("pr-3/db-0", "StatefulSet/db", "app=db"),
		scenePod("tools/db-0", "StatefulSet/db", "app=db", "team=red"),
		reservedPeer("192.0.2.7", "world-ipv4"),
		reservedPeer("198.51.100.1", "kube-apiserver"),
	}
)

// callsBetween also has those from ends that are no pods.
func callsBetween(ends []gen.EventPeer) []shopCall {
	return slices.DeleteFunc(everyCall(ends), func(c shopCall) bool { return c.to.Pod == "" })
}

// drawUsersPolicy adds the kinds that reach beyond one namespace to drawPolicyOfEitherKind.
func drawUsersPolicy(t *rapid.T, name string) string {
	subject := rapid.SampledFrom([]string{
		"{matchLabels: {app: db}}",
		"{matchLabels: {app: db, team: red}}",
		"{matchExpressions: [{key: team, operator: Exists}]}",
		"{matchExpressions: [{key: app, operator: DoesNotExist}]}",
	}).Draw(t, "subject")
	namespaces := rapid.SampledFrom([]string{"{}", "{matchLabels: {purpose: preview}}"}).Draw(t, "namespaces")

	switch rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0:
		const text = "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: %s},\n" +
			"  spec: {endpointSelector: %s, ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]}}\n"
		return fmt.Sprintf(text, name, subject)
	case 1:
		const text = "{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: %s},\n" +
			"  spec: {tier: Baseline, priority: 1, subject: {pods: {namespaceSelector: %s, podSelector: %s}},\n" +
			"    ingress: [{action: Deny, from: [{namespaces: {}}]}]}}\n"
		return fmt.Sprintf(text, name, namespaces, subject)
	case 2:
		const text = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: pr-2}, spec: {podSelector: %s}}\n"
		return fmt.Sprintf(text, name, subject)
	}
	return drawPolicyOfEitherKind(t, name)
}

// isLike reports whether two calls are between the same workloads. The previews count as one namespace if they are grouped.
func (c shopCall) isLike(other shopCall, isGrouped bool) bool {
	isSame := func(a, b gen.EventPeer) bool {
		own, others := filepath.Dir(a.Pod), filepath.Dir(b.Pod)
		areMembers := isGrouped && own[0] == 'p' && others[0] == 'p'
		return a.Workload == b.Workload && (own == others || areMembers)
	}
	return c.port == other.port && isSame(c.from, other.from) && isSame(c.to, other.to)
}

// inAudit returns the events of calls that all pass, whatever the policies say.
func inAudit(policies shopPolicies, calls []shopCall) (events [][]gen.Event) {
	for _, c := range calls {
		verdict := policies.judge(c)
		both := verdictsOf(c.from, c.to, c.port)
		for i, j := range []oracle.Judgement{verdict.Egress, verdict.Ingress} {
			if j.Verdict == types.Deny {
				both[i].Type, both[i].Verdict, both[i].Reason = gen.EventAudit, gen.VerdictDeny, "policy-default-deny"
			}
		}
		events = append(events, both)
	}
	return events
}

// drawPlatformFlags chooses among the ends of the first two calls. The second one then goes through a Service.
func drawPlatformFlags(t *rapid.T, recorded []shopCall) (flags []string) {
	if namespace, _, _ := strings.Cut(recorded[0].from.Pod, "/"); rapid.Bool().Draw(t, "trusts") {
		names := []string{namespace}
		if namespace[0] != 'p' { // it may be in the group
			names = append(names, namespace+"/"+filepath.Base(recorded[0].from.Workload))
		}
		flags = append(flags, "--trust", rapid.SampledFrom(names).Draw(t, "trusted"))
	}

	if server := &recorded[1].to; server.Pod[0] != 'p' && rapid.Bool().Draw(t, "opens") {
		server.Service = filepath.Dir(server.Pod) + "/shared"
		flags = append(flags, "--open-to-all", server.Service)
	}
	return flags
}

func TestPoliciesForNamespacesOpenNothingThatTheUserHasClosed(t *testing.T) {
	testmode.FewerChecks(t, 40)
	allCalls := callsBetween(slices.Concat(recordedInNamespaces, unrecordedInNamespaces))
	narrowed, trusted, opened := 0, 0, 0

	rapid.Check(t, func(rt *rapid.T) {
		recorded := rapid.SliceOfN(rapid.SampledFrom(callsBetween(recordedInNamespaces)), 4, 12).Draw(rt, "recorded")
		flags := []string{"--per-namespace"}
		isGrouped := rapid.Bool().Draw(rt, "grouped")
		if isGrouped {
			recorded = append(recorded, shopCall{recordedInNamespaces[4], recordedInNamespaces[5], somePorts[0]})
			flags = append(flags, "--group-namespaces", "purpose=preview")
		}

		platformFlags := drawPlatformFlags(rt, recorded)

		own := map[string]string{}
		for i := range rapid.IntRange(1, 3).Draw(rt, "policies") {
			own[fmt.Sprintf("p/own-%d.yaml", i)] = drawUsersPolicy(rt, fmt.Sprint("own-", i))
		}
		users := policiesOfFiles(rt, own)

		suggest := func(files map[string]string, events [][]gen.Event, flags ...string) (_ map[string]string, output string) {
			top := repositoryOf(t, files)
			args := []string{"policy", "suggest", savedRecord(t, recordOf(events...)), "--output-dir", filepath.Join(top, "p")}
			code, out, errOut := runWeir(t, append(args, flags...)...)
			if i := slices.Index(flags, "--open-to-all"); i >= 0 && code != exitOK && !strings.Contains(errOut, "nothing to suggest") {
				require.Regexp(rt, "that would widen|there is nothing to open", errOut)
				require.Equal(rt, files, filesIn(t, top))
				code, out, errOut = runWeir(t, append(args, flags[:i]...)...)
			}
			if code != exitOK {
				require.Contains(rt, errOut, "nothing to suggest")
			}
			return filesIn(t, top), errOut + out
		}

		// The user's policies are older than the first suggestion, or arrive before a later one.
		files := maps.Clone(own)
		arriveLater := rapid.Bool().Draw(rt, "later")
		if arriveLater {
			if rapid.Bool().Draw(rt, "chosen first") {
				flags, platformFlags = append(flags, platformFlags...), nil
			}
			files, _ = suggest(map[string]string{"p/none.yaml": ""}, inAudit(nil, recorded), flags...)
			maps.Copy(files, own)
			flags = nil
		}
		files, output := suggest(files, inAudit(users, recorded), append(flags, platformFlags...)...)
		after := policiesOfFiles(rt, files)
		report := fmt.Sprintf("%v\n%s", files, output)

		plainBefore, plainAfter := users.plain(), after.plain()
		for _, c := range allCalls {
			wasRecorded := slices.ContainsFunc(recorded, func(other shopCall) bool { return c.isLike(other, isGrouped) })
			if !users.allow(c) && after.allow(c) && !wasRecorded {
				require.True(rt, arriveLater, "%s is opened\n%s", c, report)
				require.Contains(rt, output, "also open", "%s is opened\n%s", c, report)
			}
			require.True(rt, plainAfter.allow(c) || !plainBefore.allow(c), "another engine cuts %s\n%s", c, report)
		}

		for _, c := range recorded {
			verdict := users.judge(c)
			hasDenyRule := slices.ContainsFunc([]oracle.Judgement{verdict.Egress, verdict.Ingress}, func(j oracle.Judgement) bool {
				return j.Verdict == types.Deny && j.Ref.Kind == types.KindPolicy
			})
			require.True(rt, after.allow(c) || hasDenyRule, "the recorded %s is cut\n%s", c, report)
		}
		if strings.Contains(output, "now leaves out") {
			narrowed++
		}
		trusted += strings.Count(report, "is trusted on every port")
		opened += strings.Count(report, "all pods may call the Service")
	})
	require.Positive(t, narrowed, "no later run has narrowed a selector")
	require.Positive(t, trusted, "no policy has trusted a client")
	require.Positive(t, opened, "no policy has opened a Service")
}
