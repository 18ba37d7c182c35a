package status

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

func TestAHostPolicyCountsOnlyNodesThatEnforceHostPolicies(t *testing.T) {
	nodes := make([]v1alpha1.WeirNode, 2)
	nodes[0].Name, nodes[0].Spec.Policies = "off", map[string]string{"K": "7"}
	nodes[1].Name, nodes[1].Spec.Policies = "on", map[string]string{"K": "7", v1alpha1.HostPolicies: "7"}
	for text, want := range map[string]string{
		"spec: {endpointSelector: {}}":    "2/2",
		"specs: wrong":                    "2/2",
		"spec: {nodeSelector: {}}":        "1/2, not on off",
		"specs: [{}, {nodeSelector: {}}]": "1/2, not on off",
	} {
		var p policy
		require.NoError(t, yaml.Unmarshal([]byte("kind: K\n"+text), &p))
		require.Equal(t, want, (&rollout{version: "7"}).progress(p.scope(), nodes).Message, text)
	}
}

// A new leader knows only versions that have the condition, and agents do not report these.
func TestANewLeaderMakesAVersionThatTheAgentsReport(t *testing.T) {
	const lagging = `{"kind":"CiliumNetworkPolicy","metadata":{"name":%q,"uid":%[1]q,"generation":1,"resourceVersion":"%d"},"status":{"conditions":[
		{"type":"Valid","status":"True","observedGeneration":1},
		{"type":"Enforced","status":"False","observedGeneration":1,"reason":"NodesLag","message":"0/1, not on n1"}]}}`
	items := map[string]string{
		"weirnodes":             `{"metadata":{"name":"n1"},"spec":{"policies":{"CiliumNetworkPolicy":"5"}}}`,
		"ciliumnetworkpolicies": fmt.Sprintf(lagging, "a", 6) + "," + fmt.Sprintf(lagging, "b", 7),
	}
	patches := make(chan []metav1.Condition, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.URL.Query().Has("watch"):
			<-r.Context().Done()
		case r.Method == http.MethodPatch:
			var p policy
			_ = json.NewDecoder(r.Body).Decode(&p)
			patches <- p.Status.Conditions
			_, _ = fmt.Fprint(w, `{"metadata":{"resourceVersion":"8"}}`)
		default: // only Nodes need their kind
			_, _ = fmt.Fprintf(w, `{"apiVersion":"v1","kind":"NodeList","metadata":{"resourceVersion":"7"},"items":[%s]}`, items[path.Base(r.URL.Path)])
		}
	}))
	t.Cleanup(s.Close)
	client, err := k8s.ClientFor(&rest.Config{Host: s.URL})
	require.NoError(t, err)
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	e := NewEnforced(t.Context(), &group, client, client.Caches(t.Context(), &group))
	require.NoError(t, errors.Join(e.nodes.CatchUp(t.Context()), e.machines.CatchUp(t.Context())))
	for _, k := range e.kinds {
		require.NoError(t, k.cache.CatchUp(t.Context()))
	}

	require.NoError(t, e.Sync(t.Context()))
	require.Len(t, patches, 1, "one version serves for both policies")
	require.True(t, k8s.BeginsRollout(1, <-patches))
}
