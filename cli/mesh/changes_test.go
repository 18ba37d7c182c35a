package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func pod(name, address string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, labels: {app: %[1]s}}, status: {podIP: %s}}\n---\n", name, address)
}

func apiPolicy(rules string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: api, namespace: shop}, " +
		"spec: {endpointSelector: {matchLabels: {app: api}}, " + rules + "}}\n---\n"
}

func changesWith(westRules string) ([]JoinChange, error) {
	east := JoinSide{Name: "east", OwnName: "default", Objects: []byte(pod("web", "10.1.0.5"))}
	west := JoinSide{Name: "west", OwnName: "default", Objects: []byte(pod("api", "10.2.0.5") + pod("web", "10.2.0.6") + apiPolicy(westRules))}
	preview, err := PreviewJoin(east, west)
	return preview.Changes, err
}

func TestAJoinIsDescribedByTheVerdictsThatItChanges(t *testing.T) {
	const rule = "CiliumNetworkPolicy shop/api@west ingress[0]"
	for name, c := range map[string]struct {
		rules string
		want  []JoinChange
	}{
		"equal labels gain nothing":        {rules: "ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]"},
		"the entity cluster gains nothing": {rules: "ingress: [{fromEntities: [cluster]}]"},
		"a rule for the world loses the pods": {
			rules: "ingress: [{fromEntities: [world]}]",
			want:  []JoinChange{{Text: "shop/api@west no longer admits shop/web@east on all ports, which was world: allowed by " + rule}},
		},
		"a selector with the cluster gains them": {
			rules: `ingress: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.cluster: east}}], toPorts: [{ports: [{port: "80", protocol: TCP}]}]}]`,
			want:  []JoinChange{{Text: "shop/api@west now admits shop/web@east on 80/TCP, by " + rule, Widens: true}},
		},
		"a deny for the world lapses": {
			rules: "ingress: [{fromEntities: [all]}], ingressDeny: [{fromCIDR: [10.1.0.0/16]}]",
			want:  []JoinChange{{Text: "shop/api@west now admits shop/web@east on all ports, by " + rule, Widens: true}},
		},
		"a cluster begins to answer to its name": {
			rules: "ingress: [{fromEndpoints: [{matchLabels: {app: web, io.cilium.k8s.policy.cluster: west}}]}]",
			want:  []JoinChange{{Text: "shop/api@west now admits shop/web@west on all ports, by " + rule, Widens: true}},
		},
		"a rule for pods that do not run yet is named": {
			rules: "ingress: [{fromEndpoints: [{matchLabels: {app: batch, io.cilium.k8s.policy.cluster: east}}]}]",
			want:  []JoinChange{{Text: rule + " now also selects pods of east; no verdict between today's pods changes by it", Widens: true}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := changesWith(c.rules)
			require.NoError(t, err)
			require.Equal(t, c.want, got)
		})
	}
}

func TestAPolicyThatCannotBeReadStopsTheComparison(t *testing.T) {
	_, err := changesWith("ingress: [{fromEntities: [nobody]}]")
	require.ErrorContains(t, err, "read the policies of west")
}

// joinSide has a node at 198.19.N.1, the pods web and api on it, and further objects.
func joinSide(name string, n int, objects string) JoinSide {
	const node = "{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 198.19.%d.1}]}}\n---\n"
	pods := pod("web", fmt.Sprintf("10.%d.0.5", n)) + pod("api", fmt.Sprintf("10.%d.0.6", n))
	pods = strings.ReplaceAll(pods, "status:", "spec: {nodeName: n1}, status:")
	return JoinSide{Name: name, OwnName: "default", Masquerades: true, Objects: []byte(fmt.Sprintf(node, n) + pods + objects)}
}

func TestAGlobalServiceWhoseNewBackendsDenyItsClientsIsAChange(t *testing.T) {
	const service = `{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop, annotations: {service.cilium.io/global: "true"}},
  spec: {selector: {app: api}, ports: [{port: 80}]}}` + "\n---\n"

	open, err := PreviewJoin(joinSide("east", 1, service), joinSide("west", 2, service))
	require.NoError(t, err)
	require.Empty(t, open.Changes)
	require.Contains(t, open.Notes, "these global Services get the other cluster's backends: shop/api@east, shop/api@west")

	closed, err := PreviewJoin(joinSide("east", 1, service), joinSide("west", 2, service+apiPolicy("ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]")))
	require.NoError(t, err)
	require.Regexp(t, `connections of [^\n]*shop/web@east.* to svc:shop/api@east:80/TCP fail .*CiliumNetworkPolicy shop/api@west`, fmt.Sprint(closed.Changes))
}

func TestRulesForTheAddressesOfTheOtherClustersNodesLoseItsPods(t *testing.T) {
	const byNodes = "ingress: [{fromCIDR: [198.19.1.0/24]}]"
	nodePort := func(policy string) string {
		return "{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop}, spec: {type: NodePort, externalTrafficPolicy: " + policy +
			", selector: {app: api}, ports: [{port: 80, nodePort: 30080}]}}\n---\n"
	}

	for name, c := range map[string]struct{ objects, want string }{
		"a local node port":           {nodePort("Local") + apiPolicy(byNodes), "the node port 30080 of shop/api@west no longer admits shop/web@east"},
		"kube-proxy hides the others": {nodePort("Cluster") + apiPolicy(byNodes), "[]"},
		"a pod without a node port":   {apiPolicy(byNodes), "[]"},
		"an open node port":           {nodePort("Local"), "[]"},
		"a host policy": {
			"{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: ssh}, spec: {nodeSelector: {}, " + byNodes + "}}",
			"ssh@west ingress[0] no longer matches the pods of east",
		},
	} {
		t.Run(name, func(t *testing.T) {
			preview, err := PreviewJoin(joinSide("east", 1, ""), joinSide("west", 2, c.objects))
			require.NoError(t, err)
			require.Contains(t, fmt.Sprint(preview.Changes), c.want)
		})
	}
}
