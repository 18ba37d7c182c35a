package cmd

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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
}
