package denials

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/history"
)

func calledAgo(from, to gen.EventPeer, port uint16, ago time.Duration) history.Row {
	row := denied(from, to, port)
	row.Outcome, row.Last = history.Allowed, now.Add(-ago)
	return row
}

// learned returns the plan for the last minute, its calls, and the text of its policies.
func learned(t *testing.T, q Request) (plan Plan, calls []string, text string) {
	q.Since, q.Complete = now.Add(-time.Minute), true
	plan, err := q.Learn()
	require.NoError(t, err)
	for _, c := range plan.Allowed {
		calls = append(calls, c.String())
	}

	return plan, calls, textOfPolicies(t, plan)
}

func TestALearnersFirstPolicyKeepsWhatWorkedBefore(t *testing.T) {
	nightly, sinceClosed := calledAgo(pod("web"), pod("archive"), 80, 9*time.Hour), calledAgo(pod("web"), pod("vault"), 80, 9*time.Hour)
	specs := []string{`endpointSelector: {matchLabels: {app: vault}}, ingress: [{}]`}

	plan, _, _ := learned(t, requestFor(t, specs, nightly))
	assert.Empty(t, plan.Additions, "it has not run while learning")

	q := requestFor(t, specs, nightly, sinceClosed, calledAgo(pod("web"), pod("db"), 80, 0))
	_, calls, text := learned(t, q)
	assert.Equal(t, []string{"shop/web -> shop/archive 80/TCP", "shop/web -> shop/db 80/TCP"}, calls)
	assert.Regexp(t, `ingress: true\s+egress: true\s+ingress:\s+# nothing was seen while learning\s+- {}`, text)

	q.Policies = applied(t, q.Policies, text)
	plan, _, _ = learned(t, q)
	assert.Empty(t, plan.Additions)
}

func TestLearningLeavesOpenTheEgressThatAnOwnPolicyLeavesOpen(t *testing.T) {
	q := requestFor(t, []string{`endpointSelector: {matchLabels: {app: web}}, ingress: [{}]`}, calledAgo(pod("web"), outside(), 443, 0))
	plan, _, _ := learned(t, q)
	assert.Empty(t, plan.Additions)
	assert.Equal(t, 1, plan.AlreadyAllowed)
}

func TestLearningNamesEachRestrictionThatItsRulesLift(t *testing.T) {
	const onlyGet = `endpointSelector: {matchLabels: {app: %s}},
  ingress: [{fromEndpoints: [{matchLabels: {app: %s}}], toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}]`
	post := calledAgo(pod("web"), pod("api"), 80, 0)
	post.Request = history.Request{Protocol: "HTTP", Method: "POST", Path: "/orders"}

	q := requestFor(t, []string{
		fmt.Sprintf(onlyGet, "api", "web"),
		fmt.Sprintf(onlyGet, "search", "api"),
		`endpointSelector: {matchLabels: {app: vault}}, ingressDeny: [{fromEntities: [all]}]`,
	}, post, calledAgo(pod("web"), pod("search"), 80, 0), calledAgo(pod("web"), pod("db"), 80, 0), denied(pod("web"), pod("vault"), 80))
	q.Policies = applied(t, q.Policies, `{apiVersion: policy.networking.k8s.io/v1alpha1, kind: BaselineAdminNetworkPolicy, metadata: {name: default},
  spec: {subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}}`)

	plan, calls, _ := learned(t, q)
	assert.Equal(t, []string{"shop/web -> shop/api 80/TCP POST /orders", "shop/web -> shop/db 80/TCP", "shop/web -> shop/search 80/TCP"}, calls)
	assert.Regexp(t, `POST /orders goes beyond .*shop/p0.*shop/db 80/TCP overrides the baseline .*`+
		`shop/search 80/TCP gets all requests, while .*shop/p1.*shop/vault 80/TCP stays denied: the deny rule`, fmt.Sprint(plan.Warnings))
}

func TestARuleThatWasWrittenOnceIsNotWrittenAgain(t *testing.T) {
	q := requestFor(t, []string{denyAll}, calledAgo(pod("web"), pod("db"), 80, 0), calledAgo(pod("web"), pod("tracker"), 80, 0))
	q.Skip = []string{"shop/web -> shop/tracker 80/TCP"}

	_, _, text := learned(t, q)
	assert.Contains(t, text, "app: db")
	assert.NotContains(t, text, "tracker")
}

func TestAWorkloadWithoutLabelsCannotLearn(t *testing.T) {
	web := pod("web")
	web.Labels = web.Labels[1:]

	_, err := requestFor(t, []string{denyAll}, denied(web, pod("db"), 80)).Opening()
	assert.ErrorContains(t, err, "no lasting label selects just the pods of shop/deployment/web")
}

func TestALinkLocalAddressKeepsItsVerdict(t *testing.T) {
	metadata := outside()
	metadata.IP = "169.254.77.1"

	_, calls, _ := learned(t, requestFor(t, nil, calledAgo(pod("web"), metadata, 80, 0)))
	assert.Equal(t, []string{"shop/web -> 169.254.77.1 80/TCP"}, calls, "its first policy would cut it")

	plan, calls, _ := learned(t, requestFor(t, []string{denyAll}, calledAgo(pod("web"), metadata, 80, 99*time.Hour), denied(pod("web"), metadata, 80)))
	assert.Empty(t, calls)
	assert.Contains(t, fmt.Sprint(plan.Warnings), "learning opens no link-local address")
}
