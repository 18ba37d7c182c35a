package recording

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

func TestACheckedFileWithoutANamespaceGetsThatOfTheContext(t *testing.T) {
	var cluster livecluster.Cluster
	cluster.Options.Kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(cluster.Options.Kubeconfig, []byte(`apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: "http://127.0.0.1:1"}}]
contexts: [{name: c, context: {cluster: c, namespace: shop}}]
current-context: c
`), 0o600))

	var agents Agents
	var files PolicyFiles
	namespace := func() string {
		options, err := agents.readOptions(&gen.Config{PolicyMode: "default"}, files)
		require.NoError(t, err)
		return options.Namespace.Value
	}

	require.Equal(t, "default", namespace(), "the local agent has no context")
	agents.Cluster = &cluster
	require.Equal(t, "shop", namespace())
	files.Namespace.Value = "bank"
	require.Equal(t, "bank", namespace())
}

// agentWithPolicies has 20 policies in one file.
type agentWithPolicies struct {
	observerpb.UnimplementedObserverHandler
	flowv1.UnimplementedFlowsHandler

	sendsAllTexts bool
	calls         atomic.Int32
}

func (a *agentWithPolicies) ListPolicies(_ context.Context, r *flowv1.ListPoliciesRequest) (*flowv1.ListPoliciesResponse, error) {
	a.calls.Add(1)
	list := &flowv1.ListPoliciesResponse{}
	for i := range uint32(20) {
		name := fmt.Sprint("p", i)
		p := &flowv1.Policy{Id: "NetworkPolicy/shop/" + name, Kind: "NetworkPolicy", Namespace: "shop", Name: name, File: "all.yaml"}
		if r.Detail == p.Id || (a.sendsAllTexts && r.Detail == wire.AllPolicies) {
			p.Yaml = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: " + name + "}\nspec: {podSelector: {}, typo: 1}\n"
			p.YamlLine = 5*i + 1
		}
		list.Policies = append(list.Policies, p)
	}
	return list, nil
}

func TestOneCallFetchesAllPoliciesOfAnAgentWithTheirLines(t *testing.T) {
	for sendsAllTexts, wantCalls := range map[bool]int32{true: 1, false: 21} {
		agent := &agentWithPolicies{sendsAllTexts: sendsAllTexts}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		go func() {
			_ = transport.Serve(t.Context(), listener, "", transport.Handler(agent), slog.New(slog.DiscardHandler)) // it ends with the test
		}()

		documents, err := Agents{Server: transport.Target{Address: listener.Addr().String()}}.agentPolicies(t.Context())
		require.NoError(t, err)
		require.Equal(t, wantCalls, agent.calls.Load())
		require.Len(t, documents, 20)
		require.Equal(t, 11, documents[2].Line)
		_, err = documents[2].Policy()
		require.ErrorContains(t, err, "all.yaml:14")
	}
}
