package cluster

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// muteWebhook is at a port that accepts connections and never answers. So each write of its
// resources takes 4 seconds, and then succeeds under the failure policy Ignore.
const muteWebhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: mute},
  webhooks: [{name: mute.engine.test, failurePolicy: %s, timeoutSeconds: 4, sideEffects: None, admissionReviewVersions: [v1],
    clientConfig: {url: "https://%s"}, rules: [{apiGroups: [weir.net], apiVersions: ["*"], resources: [%s], operations: [CREATE, UPDATE]}]}]}`

const admitsTrusted = `ingress: [{fromEndpoints: [{matchLabels: {trusted: "yes", "io.cilium.k8s.namespace.labels.trusted": "yes"}}]}]`

func TestLabelsCountWhileIdentityNumbersComeSlowly(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	namespace := "{apiVersion: v1, kind: Namespace, metadata: {name: t, labels: {trusted: %q}}}"
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Kube: true, Files: map[string]string{
		"namespace.yaml": fmt.Sprintf(namespace, "yes"),
		"server.yaml":    sharedPod("server", "server"),
		"policy.yaml":    policyOf("server", admitsTrusted),
	}}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "server", Node: "n2"})
	n1, n2, server := c.Boxes[0], c.Boxes[1], c.Record.Pods[0]
	n2.Serve(server.Netns, tcp80)

	write := func(p *lab.AttachedPod, trusted string) {
		var ips []string
		for _, a := range p.Addresses {
			ips = append(ips, fmt.Sprintf("{ip: %q}", a))
		}
		n1.Write(p.Name+".yaml", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: t, uid: %q, labels: {pod: %[1]s, trusted: %[3]q}},
  spec: {nodeName: n1, containers: [{name: c, image: i}]}, status: {podIPs: [%s]}}`, p.Name, p.UID, trusted, strings.Join(ips, ", ")))
		c.InForce(1)
	}
	start := func(name, uid string) *lab.AttachedPod {
		p, err := n1.PreparePod(lab.Pod{Namespace: "t", Name: name})
		require.NoError(t, err)
		p.UID = uid
		write(p, "yes")
		require.NoError(t, n1.Attach(t.Context(), p))
		write(p, "yes")
		return p
	}
	await := func(p *lab.AttachedPod, admitted bool) {
		for i, a := range server.Addresses {
			n1.Eventually(fmt.Sprintf("%s reaches %s: %v", p.Name, a, admitted), func() bool {
				return (n1.Try(p.Netns, p.Addresses[i], a, tcp80) == nil) == admitted
			})
		}
	}

	var mute net.Listener
	require.NoError(t, c.Node().Do(func() (err error) { mute, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	defer func() { require.NoError(t, mute.Close()) }()
	kubectl := apiserver.Program("kubectl") + " --kubeconfig=" + c.Kubeconfig() + " --cache-dir=" + t.TempDir()
	hook := func(failurePolicy, addr, resources string) {
		box.Sh(t, c.Node(), "printf -- '---\\n%s' | %s apply --validate=false -f -", fmt.Sprintf(muteWebhook, failurePolicy, addr, resources), kubectl)
		time.Sleep(time.Second) // the server reads its webhooks through a watch
	}
	const closedPort = "127.0.0.1:1"

	// Without a UID no other node can match the object with the entry, so only a withdrawal helps.
	nameless, caller := start("nameless", ""), start("caller", "uid-of-caller")
	await(nameless, true)
	await(caller, true)

	t.Log("a new pod starts before its slow claim has succeeded")
	hook("Ignore", mute.Addr().String(), "weirclaims, weiridentities")
	job := start("job", "uid-of-job")
	require.Greater(t, slices.Max(slices.Collect(maps.Keys(numbersOf(t, n1)))), uint32(1<<16), "the number is provisional")
	await(job, true)
	awaitNumbers(t, c, "caller", "job", "nameless", "server")

	t.Log("a node withdraws the entry of a pod whose new labels get no number")
	hook("Fail", closedPort, "weirclaims")
	write(nameless, "no")
	await(nameless, false)
	await(caller, true)

	t.Log("an entry that cannot be withdrawn yields to the changed namespace of its Pod object")
	hook("Fail", closedPort, "weirclaims, weirendpointslices")
	n1.Write("namespace.yaml", fmt.Sprintf(namespace, "no"))
	await(caller, false)
	require.Contains(t, box.Sh(t, c.Node(), "%s get weirendpointslices -o yaml", kubectl), "t/caller")

	n1.Write("namespace.yaml", fmt.Sprintf(namespace, "yes"))
	await(caller, true)
	await(nameless, false)
}
