package cmd

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const surveyedObjects = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: canal, namespace: kube-system}, spec: {selector: {matchLabels: {a: b}},
 template: {metadata: {labels: {a: b}}, spec: {hostNetwork: true, volumes: [{name: v, hostPath: {path: /srv/cni}}],
  containers: [{name: kube-flannel, image: i}, {name: calico-node, image: i, volumeMounts: [{name: v, mountPath: /host/opt/cni/bin}]}]}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: proxy, namespace: kube-system},
 spec: {containers: [{name: kube-proxy, image: i, args: [--config=/c]}], volumes: [{name: v, configMap: {name: proxy}}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: proxy, namespace: kube-system}, data: {c: "{kind: KubeProxyConfiguration, iptables: {masqueradeAll: true}}"}}
`

func TestCheckClusterOnlyReadsAndPrintsACommandThatInstalls(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	weir, rules, log := box.Binary(t, "weir"), filepath.Join(t.TempDir(), "rules"), filepath.Join(t.TempDir(), "log")
	write(t, rules, "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, users: [checker]}]")
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path(), Flags: []string{"--audit-policy-file=" + rules, "--audit-log-path=" + log}})
	run := func(kubeconfig string, code int, args ...string) string {
		cmd := exec.CommandContext(t.Context(), "nsenter", append([]string{"--net=" + env.Path()}, args...)...)
		cmd.Dir, cmd.Env = "../..", append(os.Environ(), "KUBECONFIG="+kubeconfig, "PATH="+filepath.Dir(apiserver.Program("helm"))+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		require.Equal(t, code, cmd.ProcessState.ExitCode(), "%v: %s", err, out)
		return string(out)
	}
	schedule := func(name string) {
		code, answer := s.Do(http.MethodPatch, "/apis/apps/v1/namespaces/kube-system/daemonsets/"+name+"/status", "status: {desiredNumberScheduled: 1}")
		require.Equal(t, http.StatusOK, code, answer)
	}
	s.Apply(surveyedObjects)
	schedule("canal")
	s.Do(http.MethodPost, "/api/v1/nodes", `{metadata: {name: n1}, status: {nodeInfo: {kernelVersion: 6.8.0, containerRuntimeVersion: "containerd://2.1\e[2J"}}}`)
	checker := s.Kubeconfig("checker", "system:masters")

	text := run(checker, exitOK, weir, "check", "cluster")
	require.Regexp(t, `(?s)6.8.0 \(1 node\).*containerd://2.1.*Calico, flannel.*other-engine.*masquerade-all.*not seen: .*cni.binDir=/srv/cni`, text)
	require.NotContains(t, text, "\x1b")
	text = run(s.Kubeconfig("guest"), exitFailed, weir, "check", "cluster")
	require.Regexp(t, "not read: Nodes: .*forbidden", text)
	require.NotContains(t, text, "helm install")

	var report checks.Report
	require.NoError(t, json.Unmarshal([]byte(run(checker, exitOK, weir, "check", "cluster", "-o", "json")), &report))
	run(s.Admin, exitOK, "sh", "-c", report.Command)
	_, settings := s.Do(http.MethodGet, "/api/v1/namespaces/kube-system/configmaps/weir", "")
	require.Contains(t, settings, "fd00:96::/112")
	schedule("weir")
	require.Contains(t, run(checker, exitNo, weir, "check", "cluster"), "installed already")

	requests, err := os.ReadFile(log)
	require.NoError(t, err)
	require.NotEmpty(t, requests)
	for request := range strings.Lines(string(requests)) {
		require.Regexp(t, `"verb":"(get|list)"`, request)
	}
	s.Stop()
	require.Contains(t, run(checker, exitFailed, weir, "check", "cluster"), "does not answer")
}
