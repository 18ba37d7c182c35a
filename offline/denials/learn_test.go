package denials

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/api"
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

func inventoryOf(t *testing.T, objects ...string) *inventory.Inventory {
	cluster, err := inventory.Read([]byte(strings.Join(objects, "\n---\n")))
	require.NoError(t, err)
	return cluster
}

func TestTheWorldIncludesOtherNodesOnlyAtPublicPorts(t *testing.T) {
	node := gen.EventPeer{IP: "192.0.2.3", Labels: []string{"reserved:remote-node"}}
	q := requestFor(t, []string{denyAll}, denied(node, pod("web"), 8080), denied(node, pod("web"), 9090))
	q.Cluster = inventoryOf(t,
		`{kind: Deployment, metadata: {namespace: shop, name: web}, spec: {selector: {matchLabels: {app: web}}}}`,
		`{kind: Service, metadata: {namespace: shop, name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}`,
		`{kind: Service, metadata: {namespace: shop, name: admin}, spec: {selector: {app: web}, ports: [{port: 9090}]}}`)

	opening, err := q.Opening()
	require.NoError(t, err)
	assert.Empty(t, opening.specs[0].Ingress)

	q.From = []string{"world"}
	opening, err = q.Opening()
	require.NoError(t, err)
	assert.Contains(t, opening.specs[0].Ingress, api.IngressRule{
		IngressPeers: api.IngressPeers{FromEntities: []string{"remote-node"}},
		ToPorts:      []api.PortRule{{Ports: []api.PortProtocol{{Port: "8080", Protocol: "TCP"}}}},
	})

	_, calls, _ := learned(t, q)
	assert.Equal(t, []string{"remote-node -> shop/web 8080/TCP"}, calls)
	_, calls, _ = planned(t, q)
	assert.Equal(t, []string{"remote-node shop/web 8080/TCP [ingress]"}, calls)
}

func TestAManualRunCountsAsItsCronJob(t *testing.T) {
	job := func(name, app string) gen.EventPeer {
		p := pod(name)
		p.Workload = "Job/" + name
		p.Labels = append(pod(app).Labels, "k8s:job-name="+name)
		return p
	}
	q := requestFor(t, []string{denyAll},
		denied(job("backup-deleted", "backup"), pod("db"), 80),
		denied(job("backup-try", "backup"), pod("db"), 80),
		denied(job("backup-check", "check"), pod("vault"), 80))
	q.Cluster = inventoryOf(t,
		// No identity has the label of kubernetes.io, so the record lacks it.
		`{kind: CronJob, metadata: {namespace: shop, name: backup},
  spec: {jobTemplate: {spec: {template: {metadata: {labels: {app: backup, kubernetes.io/name: a}}}}}}}`,
		`{kind: Pod, metadata: {namespace: shop, name: backup-try-1, labels: {app: backup, kubernetes.io/name: a, job-name: backup-try, controller-uid: u},
  ownerReferences: [{kind: Job, name: backup-try, controller: true}]}}`)

	q.For = "shop/cronjob/backup"
	_, calls, _ := planned(t, q)
	assert.Equal(t, []string{"shop/backup shop/db 80/TCP [egress ingress]"}, calls)

	plan, calls, text := learned(t, q)
	assert.Equal(t, []string{"shop/backup -> shop/db 80/TCP"}, calls)
	require.Len(t, plan.Warnings, 1)
	assert.Contains(t, plan.Warnings[0], "shop/job/backup-check does not learn, and its calls are denied meanwhile")
	assert.NotRegexp(t, "backup-(try|deleted)", text)

	q.For = "shop/job/backup-try" // as its Event has it
	_, calls, _ = planned(t, q)
	assert.Equal(t, []string{"shop/backup-try shop/db 80/TCP [egress ingress]"}, calls)
}

func TestTheOpeningInAGroupOfNamespacesNamesItsPods(t *testing.T) {
	q := requestFor(t, nil, denied(pod("web"), pod("db"), 80))
	q.Policies.Namespaces = map[string]map[string]string{"shop": {"purpose": "preview"}}
	q.Policies = applied(t, q.Policies, `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: suggested-web.all-purpose-preview},
  spec: {endpointSelector: {matchLabels: {io.cilium.k8s.namespace.labels.purpose: preview}}, egress: [{}]}}`)
	q.Complete = true

	opening, err := q.Opening()
	require.NoError(t, err)
	assert.Equal(t, "app=web", opening.Selector)
}

func TestACallToAPortThatTheServiceLacksGetsNoRule(t *testing.T) {
	const service = `{kind: Service, metadata: {namespace: shop, name: api}, spec: {clusterIP: 192.0.2.9, ports: [{port: 80, targetPort: 8080}]}}`
	q := requestFor(t, []string{denyAll}, denied(pod("web"), outside(), 8080), denied(pod("web"), outside(), 80))
	q.Cluster = inventoryOf(t, service)

	plan, lines, _ := planned(t, q)
	assert.Equal(t, []string{"shop/web 192.0.2.9 80/TCP [egress]"}, lines, "kube-proxy may serve a port that the Service has")
	assert.Equal(t, 1, plan.StillDenied)
	assert.Contains(t, strings.Join(plan.Warnings, "\n"), "the Service shop/api has no such port")
}

func TestALearnerMayAskOnlyTheLinkLocalNameServerOfTheRecord(t *testing.T) {
	server, other := outside(), outside()
	server.IP, other.IP = "169.254.77.53", "169.254.77.54"
	q := requestFor(t, []string{denyAll}, calledAgo(pod("db"), server, 53, time.Hour), calledAgo(pod("db"), outside(), 53, time.Hour),
		denied(pod("web"), server, 53), denied(pod("web"), server, 80), denied(pod("web"), other, 53))

	opening, err := q.Opening()
	require.NoError(t, err)
	assert.Equal(t, []string{"169.254.77.53"}, opening.DNS)

	plan, calls, _ := learned(t, q)
	assert.Equal(t, []string{"shop/web -> 169.254.77.53 53/TCP", "shop/web -> 169.254.77.53 53/UDP"}, calls)
	assert.Regexp(t, `77\.53 80/TCP stays denied.*77\.54 53/TCP stays denied`, fmt.Sprint(plan.Warnings))
}
