package operator

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/util/cert"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	crds     = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
	hooks    = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
	secrets  = "/api/v1/namespaces/kube-system/secrets"
	secret   = secrets + "/weir-operator-webhook"
	events   = "/api/v1/namespaces/default/events?fieldSelector=reason=Refused,involvedObject.name="
	policies = "/apis/cilium.io/v2/namespaces/default/ciliumnetworkpolicies"
	groups   = "/apis/cilium.io/v2alpha1/ciliumcidrgroups"
	tiers    = "/apis/policy.networking.k8s.io/v1alpha2/clusternetworkpolicies"
	dryRun   = "?dryRun=All"

	typo     = `ingress: [{fromEndpoints: [{}], toPort: [{ports: [{port: "80"}]}]}]`
	typoText = "spec.ingress[0].toPort: is an unknown field; did you mean toPorts?"
)

type cluster struct {
	*apiserver.Server
	t        *testing.T
	netns    string
	replicas []*apiserver.Process
}

func TestTheOperator(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	c := &cluster{Server: apiserver.Start(t, apiserver.Options{Netns: env.Path()}), t: t, netns: env.Path()}
	c.install()
	c.restart()
	c.await("GET", secrets+"/weir-flows-tls", "", `"ca.crt"`, `"ca.key"`, `"tls.crt"`, `"tls.key"`)
	c.schemasRefuseUnsupportedFields()
	c.storedMistakesAreReported()
	c.theWebhookRefusesMistakes()
	c.documentedPoliciesAreAccepted()
	c.onlyOlderCRDsAndCertificatesAreReplaced()
	c.conditionsKeepTheirGenerationUnderCiliumsCRD()
}

func policy(name, rules string) string {
	return fmt.Sprintf("apiVersion: cilium.io/v2\nkind: CiliumNetworkPolicy\nmetadata: {name: %s}\nspec: {endpointSelector: {}, %s}", name, rules)
}

// blocks returns the YAML blocks of a page.
func (c *cluster) blocks(page string) (out []string) {
	text, err := os.ReadFile("../../docs/" + page)
	require.NoError(c.t, err)
	for _, m := range regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		out = append(out, m[1])
	}
	return out
}

func (c *cluster) must(method, path, body string) string {
	c.t.Helper()
	code, answer := c.Do(method, path, body)
	require.Less(c.t, code, 300, answer)
	return answer
}

// await repeats a request until the answer has all the parts.
func (c *cluster) await(method, path, body string, parts ...string) (answer string) {
	c.t.Helper()
	c.replicas[0].Await(c.t, func() error {
		_, answer = c.Do(method, path, body)
		for _, part := range parts {
			if !strings.Contains(answer, part) {
				return fmt.Errorf("%s %s: no %q in %.2000s", method, path, part, answer)
			}
		}
		return nil
	})
	return answer
}

func (c *cluster) install() {
	const rbac = "/apis/rbac.authorization.k8s.io/v1/"
	c.must("POST", rbac+"clusterroles", "metadata: {name: operator}\nrules:\n"+c.blocks("operator.md")[1])
	c.must("POST", rbac+"clusterrolebindings", "{metadata: {name: operator}, roleRef: {kind: ClusterRole, name: operator}, subjects: [{kind: User, name: operator}]}")
	c.must("POST", secrets, "metadata: {name: weir-operator-webhook}")
	c.must("POST", secrets, "metadata: {name: weir-flows-tls}")
	// This kind lacks the version that the operator asks for first.
	c.must("POST", crds, `
metadata: {name: clusternetworkpolicies.policy.networking.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: policy.networking.k8s.io
  scope: Cluster
  names: {kind: ClusterNetworkPolicy, plural: clusternetworkpolicies}
  versions: [{name: v1alpha2, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`)
}

func (c *cluster) stop() {
	for _, p := range c.replicas {
		p.Kill()
	}
	c.replicas = nil
}

// restart runs two replicas, with their webhooks on the ports 9443 and 9444.
func (c *cluster) restart() {
	c.stop()
	for i := range 2 {
		cmd := exec.Command("nsenter", "--net="+c.netns, box.Binary(c.t, "weir-operator"), "--kubeconfig="+c.Kubeconfig("operator"), "--flows-secret=weir-flows-tls",
			fmt.Sprint("--webhook-addr=:", 9443+i), fmt.Sprint("--health-addr=:", 9234+i), fmt.Sprint("--metrics-addr=:", 9963+i))
		c.replicas = append(c.replicas, apiserver.Run(c.t, cmd, filepath.Join(c.t.TempDir(), "operator.log")))
	}
}

func (c *cluster) awaitReadiness(want int) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
	for i, p := range c.replicas {
		p.Await(c.t, func() error {
			answer, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/readyz", 9234+i))
			if err != nil {
				return err
			}
			if answer.Body.Close(); answer.StatusCode != want {
				return fmt.Errorf("/readyz answers %s", answer.Status)
			}
			return nil
		})
	}
}

func (c *cluster) schemasRefuseUnsupportedFields() {
	for _, path := range []string{policies, groups, tiers, "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies"} {
		c.await("GET", path, "", `"items":[]`)
	}
	for rules, want := range map[string]string{
		"ingress: [{authentication: {mode: required}}]": "spec.ingress[0].authentication: Forbidden: not supported yet",
		"egress: [{toPorts: [{rules: {l7: [{}]}}]}]":    "spec.egress[0].toPorts[0].rules.l7[0]: Forbidden: not supported yet",
		"description: nothing":                          "has no rule",
	} {
		code, answer := c.Do("POST", policies, policy("p", rules))
		require.Equal(c.t, http.StatusUnprocessableEntity, code, answer)
		require.Contains(c.t, answer, want)
	}
}

// T22: without a webhook, nothing that would widen a policy is pruned.
func (c *cluster) storedMistakesAreReported() {
	for _, one := range []struct{ path, name, object, want string }{
		{policies, "typo", policy("typo", typo), typoText},
		{policies, "nothing", policy("nothing", "ingress: [{fromEndpoints: [{matchLabels: {app: null}}]}]"), "matchLabels.app: has no value (null)"},
		{groups, "group", "{apiVersion: cilium.io/v2alpha1, kind: CiliumCIDRGroup, metadata: {name: group}, spec: {externalCIDRs: [nowhere]}}", "spec.externalCIDRs[0]"},
		{tiers, "tier", "{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: tier}, spec: {tier: Admin, priority: 1, " +
			"subject: {namespaces: {}}, egress: [{action: Accept, to: [{networks: [nowhere]}]}]}}", "spec.egress[0].to[0].networks[0]"},
	} {
		c.must("POST", one.path, one.object)
		c.await("GET", one.path+"/"+one.name, "", `"status":"False","type":"Valid"`, one.want)
		require.Equal(c.t, 1, strings.Count(c.await("GET", events+one.name, "", one.want), `"reason":"Refused"`))
	}
	c.await("GET", policies+"/nothing", "", "enforced in part; default deny: ingress; left out: spec.ingress[0]")
	c.must("PATCH", policies+"/nothing", "spec: {ingress: [{}]}")
	c.await("GET", policies+"/nothing", "", `"status":"True","type":"Valid"`, `"observedGeneration":2`)
}

// webhook fails closed and waits long, unlike that of an installation, so that the test sees every failure.
const webhook = `
metadata: {name: weir}
webhooks:
- name: %s.weir.net
  clientConfig: {url: "https://127.0.0.1:%d/validate", caBundle: %q}
  rules: [{apiGroups: [cilium.io, networking.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE],
    resources: [networkpolicies, ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies, ciliumcidrgroups]}]
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30`

func (c *cluster) bundle() string {
	m := regexp.MustCompile(`"caBundle":"(.*?)"`).FindStringSubmatch(c.must("GET", hooks+"/weir", ""))
	require.NotNil(c.t, m)
	return m[1]
}

func (c *cluster) bothReplicasAnswer() {
	c.awaitReadiness(http.StatusOK)
	for i, name := range []string{"first", "second"} {
		c.must("PATCH", hooks+"/weir", fmt.Sprintf(webhook, name, 9443+i, c.bundle()))
		c.await("POST", policies+dryRun, policy("p", typo), name+".weir.net", typoText)
		c.metricsShowARefusal(9963 + i)
	}
}

func (c *cluster) metricsShowARefusal(port int) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
	answer, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	require.NoError(c.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(c.t, err)
	for _, want := range []string{`reviews_total{allowed="false"}`, `kubernetes_requests_total{code="200",method="get"}`, "certificate_expiry_timestamp_seconds"} {
		require.Regexp(c.t, "weir_operator_"+regexp.QuoteMeta(want)+" [1-9]", string(text))
	}
}

func (c *cluster) theWebhookRefusesMistakes() {
	c.awaitReadiness(http.StatusServiceUnavailable)
	c.must("POST", hooks, fmt.Sprintf(webhook, "first", 9443, ""))
	c.bothReplicasAnswer()
	_, err := c.Kubectl(policy("p", "ingress: [{fromEntities: [wrold]}]"), "apply", "-f", "-")
	require.ErrorContains(c.t, err, `CiliumNetworkPolicy default/p: spec.ingress[0].fromEntities[0]: "wrold" is not an entity; did you mean world?`)
	c.must("PATCH", policies+"/typo", "metadata: {labels: {still: possible}}")
	_, answer := c.Do("PATCH", policies+"/typo", "spec: {description: still wrong}")
	require.Contains(c.t, answer, typoText)
	c.must("POST", policies+dryRun, policy("p", `ingress: null, nodeSelector: null, egress: [{icmps: [{}], toServices: [{}], toRequires: [], authentication: {mode: disabled}},
  {toPorts: [{}, {ports: [{port: HTTP}, {port: "0", endPort: 9}], serverNames: [], listener: null, rules: {http: [], l7proto: ""}}]}]`))
	c.must("POST", policies+dryRun, policy("p", `ingress: [{}], description: "\x7f \x85 \uffff \U0001F600 </>"`))
}

func (c *cluster) documentedPoliciesAreAccepted() {
	accepted := 0
	docs, _ := k8s.Split([]byte(strings.Join(c.blocks("policy.md"), "---\n")), "") // some examples are wrong on purpose
	for _, d := range docs {
		o, err := d.Policy()
		if err == nil {
			_, err = k8s.Translate(o, k8s.Options{})
		}
		if err != nil || d.Group() == "policy.networking.k8s.io" {
			continue
		}
		path := "/apis/" + d.APIVersion
		if o.Namespace != "" {
			c.Do("POST", "/api/v1/namespaces", "metadata: {name: "+o.Namespace+"}")
			path += "/namespaces/" + o.Namespace
		}
		text, err := d.Text()
		require.NoError(c.t, err)
		c.must("POST", path+"/"+strings.TrimSuffix(strings.ToLower(d.Kind), "y")+"ies"+dryRun, string(text))
		accepted++
	}
	require.Greater(c.t, accepted, 15)
}

func (c *cluster) onlyOlderCRDsAndCertificatesAreReplaced() {
	c.stop()
	const foreign, newer, older = crds + "ciliumcidrgroups.cilium.io", crds + "ciliumclusterwidenetworkpolicies.cilium.io", crds + "ciliumnetworkpolicies.cilium.io"
	for path, label := range map[string]string{foreign: "null", newer: `"1000000"`, older: `"0"`} {
		c.must("PATCH", path, "{metadata: {labels: {weir.net/schema: "+label+"}}, spec: {names: {categories: [edited]}}}")
	}
	encode := base64.StdEncoding.EncodeToString
	old, key, err := cert.GenerateSelfSignedCertKeyWithOptions(cert.SelfSignedCertKeyOptions{Host: "127.0.0.1", MaxAge: 48 * time.Hour})
	require.NoError(c.t, err)
	c.must("PATCH", secret, fmt.Sprintf("data: {tls.crt: %s, tls.key: %s}", encode(old), encode(key)))
	c.restart()
	c.await("GET", older, "", `"categories":["cilium","ciliumpolicy"]},"scope"`) // the last that the operator looks at
	for _, path := range []string{foreign, newer} {
		require.Contains(c.t, c.must("GET", path, ""), `"categories":["edited"]},"scope"`)
	}
	c.bothReplicasAnswer()
	bundle, err := base64.StdEncoding.DecodeString(c.bundle())
	require.NoError(c.t, err)
	require.Positive(c.t, strings.Index(string(bundle), string(old)), "the old certificate follows a new one")
}

// The conditions of Cilium's policies lack observedGeneration, without which the operator takes Valid for outdated.
func (c *cluster) conditionsKeepTheirGenerationUnderCiliumsCRD() {
	const crd = crds + "ciliumnetworkpolicies.cilium.io"
	c.stop()
	c.must("PATCH", crd, `{metadata: {labels: {weir.net/schema: null}}, spec: {versions: [{name: v2, served: true, storage: true, subresources: {status: {}},
		schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, x-kubernetes-preserve-unknown-fields: true},
		status: {type: object, properties: {conditions: {type: array, items: {type: object, properties: {type: {type: string},
		status: {type: string}, reason: {type: string}, message: {type: string}, lastTransitionTime: {type: string}}}}}}}}}}]}}`)

	c.restart()
	c.bothReplicasAnswer()
	c.must("POST", policies, policy("migrated", "ingress: [{}]"))
	c.await("GET", policies+"/migrated", "", `"observedGeneration":1,"reason":"Accepted"`)
	require.NotContains(c.t, c.must("GET", crd, ""), "endpointSelector", "the rest of the schema stays")
}
