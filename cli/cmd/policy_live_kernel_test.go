package cmd

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const liveWorkloads = `apiVersion: v1
kind: ServiceAccount
metadata: {name: default}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db}}, spec: {containers: [{name: a, image: a}]}}
---
{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, image: a}]},
 metadata: {name: web-1-a, labels: {app: web, pod-template-hash: "1"}, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-1, uid: a}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web},
 spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: pods}, rules: [{apiGroups: [""], resources: [pods], verbs: [list]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: pods}, roleRef: {kind: ClusterRole, name: pods}, subjects: [{kind: User, name: guest}]}
---
`

// forwardTo lets the goroutines of a command, which are outside the test's namespace, reach the server.
func forwardTo(ctx context.Context, front net.Listener, s *apiserver.Server) {
	pipe := func(to, from net.Conn) {
		defer func() { _ = to.Close() }()
		_, _ = io.Copy(to, from)
	}
	for {
		client, err := front.Accept()
		if err != nil {
			return
		}
		if server, err := s.Dial(ctx, "tcp", strings.TrimPrefix(s.URL, "https://")); err == nil {
			go pipe(client, server)
			go pipe(server, client)
		}
	}
}

func TestPolicyCommandsReadAClusterWithoutWeir(t *testing.T) {
	front, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = front.Close() }()
	env := testutils.Kernel(t, apiserver.Needs()...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	go forwardTo(t.Context(), front, s)
	as := func(kubeconfig string) string {
		text, err := os.ReadFile(kubeconfig)
		require.NoError(t, err)
		write(t, kubeconfig+".front", strings.ReplaceAll(string(text), s.URL, "https://"+front.Addr().String()))
		return " --kubeconfig " + kubeconfig + ".front"
	}
	s.Apply(liveWorkloads + dbPolicy(ingressFromWeb))
	admin, guest := as(s.Admin), as(s.Kubeconfig("guest"))
	inRepository(t, "same/a.yaml", appNamed("web"), "closed/kustomization.yaml", "resources: [a.yaml]", "closed/a.yaml", dbPolicy("ingress: []"),
		"relabelled/a.yaml", strings.Replace(appNamed("web"), "app: web", "app: shop", 1))

	policySays(t, "table"+admin, exitOK, "default/web-1-a")
	policySays(t, "lint"+admin, exitOK, "1 policy, 2 pods, 0 findings")
	require.NotRegexp(t, `cluster [\w-]+:\d`, policySays(t, "explain web-1-a db 80"+admin, exitOK, "NetworkPolicy default/db"))
	policySays(t, "explain -f closed web-1-a db 80"+admin, exitNo)
	policySays(t, "diff same"+admin, exitOK)
	policySays(t, "diff closed"+admin, exitNo, "newly denied")
	policySays(t, "diff relabelled"+admin, exitNo, "newly denied")
	policySays(t, "lint"+guest, exitNo, "WL005", "networkpolicies")
	policySays(t, "diff same"+guest, exitFailed, "--skip-kind NetworkPolicy")

	t.Run("a second engine needs its own rules", func(t *testing.T) { judgesBothEngines(t, s, admin) })
}

// judgesBothEngines adds kube-router to the cluster, and files in which only a CiliumNetworkPolicy allows web into db.
func judgesBothEngines(t *testing.T, s *apiserver.Server, cluster string) {
	const ofCilium = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]}}
---
`
	inRepository(t, "copied/a.yaml", ofCilium, "moved/a.yaml", ofCilium+dbPolicy("ingress: []"))
	web, db := shopPod(1, "Deployment/web", "app=web"), shopPod(2, "", "app=db")
	for _, pod := range []*gen.EventPeer{&web, &db} {
		pod.Labels[0] = "k8s:io.kubernetes.pod.namespace=default"
	}
	record := " --replay " + savedRecord(t, recordOf(verdictsOf(web, db, 80)))

	policySays(t, "lint copied"+cluster, exitNo, "WL302", "remove the rule, unless your CNI plugin enforces NetworkPolicies")
	policySays(t, "explain -f moved web-1-a db 80"+cluster, exitOK)
	policySays(t, "diff moved"+cluster, exitOK)
	policySays(t, "unused moved"+record+cluster, exitOK)
	alone := policySays(t, "table moved --port 80"+cluster, exitOK)

	s.Apply(`{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-router, namespace: kube-system}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {hostNetwork: true, containers: [{name: a, image: a}]}}}}`)
	_, err := s.Kubectl("", "-n", "kube-system", "patch", "daemonset/kube-router", "--subresource=status", "-p", `{"status": {"desiredNumberScheduled": 1}}`)
	require.NoError(t, err)

	const verdict = "NetworkPolicy default/db (moved/a.yaml:4), which kube-router enforces"
	policySays(t, "lint copied"+cluster, exitOK, "0 findings")
	policySays(t, "lint moved"+cluster, exitNo, "WL301", verdict, "move it into a NetworkPolicy")
	policySays(t, "explain -f moved web-1-a db 80"+cluster, exitNo, verdict)
	policySays(t, "diff moved"+cluster, exitNo, "newly denied", "NetworkPolicy default/db, which kube-router enforces  moved/a.yaml:4")
	policySays(t, "diff moved"+record+cluster, exitNo, "allow becomes deny", verdict)
	policySays(t, "unused moved"+record+cluster, exitNo, "are blocked by", verdict)

	beside := policySays(t, "table moved --port 80"+cluster, exitOK, "kube-router")
	require.Regexp(t, `default/web-1-a +\. `, alone)
	require.Regexp(t, `default/web-1-a +I `, beside)
}
