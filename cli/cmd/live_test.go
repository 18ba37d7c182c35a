package cmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/livecluster"
)

// kubeconfigOf writes a kubeconfig with the context "test" for a server of the test.
func kubeconfigOf(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `current-context: test
clusters: [{name: test, cluster: {server: %q}}]
contexts: [{name: test, context: {cluster: test}}]`, server.URL), 0o600))
	return path
}

func TestOnlyAMachineWithoutAnAgentAsksTheClusterByItself(t *testing.T) {
	config, folders := kubeconfigOf(t, http.NotFound), nodeFolders
	t.Cleanup(func() { nodeFolders = folders })
	for name, c := range map[string]struct {
		flags, kubeconfig, socket string
		node, want                bool
	}{
		"a laptop":            {kubeconfig: config, want: true},
		"no kubeconfig":       {kubeconfig: os.DevNull},
		"a node":              {kubeconfig: config, node: true},
		"a node, by a flag":   {kubeconfig: config, node: true, flags: "--context test", want: true},
		"a lab":               {kubeconfig: config, socket: "lab.sock"},
		"a socket, by a flag": {kubeconfig: config, flags: "--socket lab.sock"},
		"turned off":          {kubeconfig: config, flags: "--live=false"},
	} {
		t.Setenv("KUBECONFIG", c.kubeconfig)
		t.Setenv("WEIR_SOCKET_PATH", c.socket)
		nodeFolders = nil
		if c.node {
			nodeFolders = []string{t.TempDir()}
		}
		var live liveCluster
		command := live.agentFlags(&cobra.Command{})
		command.Flags().String("socket", "", "")
		addContextAlias(command)
		require.NoError(t, command.ParseFlags(strings.Fields(c.flags)))
		got, err := live.wanted()
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
}

func TestAClusterThatCannotBeAskedGivesTheNextStep(t *testing.T) {
	folders := nodeFolders
	t.Cleanup(func() { nodeFolders = folders })
	nodeFolders = nil
	t.Setenv("KUBECONFIG", os.DevNull)
	t.Setenv("WEIR_SOCKET_PATH", filepath.Join(t.TempDir(), "none"))
	expired := kubeconfigOf(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	silent := kubeconfigOf(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	for args, want := range map[string]string{
		"status":                         "give --all-nodes",
		"observe":                        "a relay with --server",
		"observe --live":                 "no kubeconfig names a cluster",
		"observe --live --socket none":   "give only one of them",
		"status --kubeconfig " + expired: "log in again",
		"status --context prod --kubeconfig " + expired:        `no context "prod"`,
		"status --request-timeout 50ms --kubeconfig " + silent: `the context "test" does not answer`,
	} {
		code, _, errOut := runWeir(t, strings.Fields(args)...)
		require.Equal(t, exitFailed, code, args)
		require.Contains(t, errOut, want, args)
	}
}

func TestLiveObjectsTellUnreadKindsFromAbsentOnes(t *testing.T) {
	answers := map[string]string{
		"/api":                           `{}`,
		"/apis":                          `{"groups": [{"name": "networking.k8s.io", "versions": [{"groupVersion": "networking.k8s.io/v1", "version": "v1"}]}, {"name": "crd.projectcalico.org", "versions": [{"groupVersion": "crd.projectcalico.org/v1", "version": "v1"}]}]}`,
		"/apis/networking.k8s.io/v1":     `{"resources": [{"name": "networkpolicies"}]}`,
		"/apis/crd.projectcalico.org/v1": `{"resources": [{"name": "networkpolicies"}, {"name": "globalnetworkpolicies"}, {"name": "tiers"}]}`,
		"/apis/crd.projectcalico.org/v1/networkpolicies":       `{}`,
		"/apis/crd.projectcalico.org/v1/globalnetworkpolicies": `{"items": [{}]}`,
		"/api/v1/namespaces": `{}`,
		"/api/v1/services":   `{}`,
		"/api/v1/pods":       `{"metadata": {"continue": "/2"}, "items": [{"metadata": {"name": "first"}, "spec": {"containers": [{"env": ["password"]}]}}]}`,
		"/api/v1/pods/2":     `{"items": [{"metadata": {"name": "second"}}]}`,
	}
	var live livecluster.Cluster
	live.Options.Kubeconfig = kubeconfigOf(t, func(w http.ResponseWriter, r *http.Request) {
		answer, allowed := answers[r.URL.Path+r.FormValue("continue")]
		if !allowed {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = fmt.Fprint(w, answer)
	})
	objects, err := live.Objects(t.Context())
	require.NoError(t, err)
	require.Regexp(t, `(?s)"kind":"Pod".*first.*"kind":"Pod".*second`, string(objects.Text))
	require.NotContains(t, string(objects.Text), "password")
	isPolicy := map[string]bool{}
	for _, u := range objects.Unread {
		isPolicy[u.Resource] = u.Policy
	}
	require.Equal(t, map[string]bool{"nodes": false, "networkpolicies.networking.k8s.io": true, "tiers.crd.projectcalico.org": true}, isPolicy)
	require.Contains(t, string(objects.Text), "kind: GlobalNetworkPolicy")
	require.Contains(t, objects.Unread[1].String(), "the right to list networkpolicies.networking.k8s.io in the whole cluster")

	answers["/apis/crd.projectcalico.org/v1/globalnetworkpolicies"] = "{}"
	objects, err = live.Objects(t.Context())
	require.NoError(t, err)
	require.Len(t, objects.Unread, 2, "without policies, the tiers are not missed")
}
