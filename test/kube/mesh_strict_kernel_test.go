//go:build kube

package kube

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	denyAll = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: shop},
  spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}`

	// The rows of the guide's table, as rules for the link between the nodes.
	passAPI    = "tcp dport 6443 accept; tcp sport 6443 accept;"
	passTunnel = "udp dport 8472 accept;"
	passProbes = "tcp dport 4240 accept; tcp sport 4240 accept; meta l4proto { icmp, icmpv6 } accept;"
)

func TestMeshBehindAFirewallWithADefaultDeny(t *testing.T) {
	g := &meshGuide{mesh: startMeshWithChart(t, extras{}, "install/chart", "")}
	g.openShops()
	g.passOnly(passAPI + passProbes)
	g.aJoinThatWouldHalveAServiceAsks()
	g.aJoinWithoutTheTunnelIsUndone()

	g.must("for c in east west; do kubectl --context $c -n shop annotate service api service.cilium.io/global-; kubectl --context $c -n shop delete cnp --all; done")
	g.east.Apply(denyAll)
	g.west.Apply(denyAll)
	g.passOnly(passAPI + passProbes + passTunnel)

	g.follow("Join")
	g.follow("Allow the clients")
	g.follow("Share a Service")
	g.awaitAnswers("east", "east")
	g.awaitAnswers("west", "east west")
	g.must(reach("east", "batch", "west", "api") + timesOut)
	require.Equal(t, "west", lastLine(g.follow("Fail over")))

	g.aRepeatedJoinRenewsADeadToken()
	g.aRepeatedJoinAsksBeforeItReplacesAPeer()
	g.awaitAnswers("east", "west")

	token, _ := g.token()
	g.east.must("helm uninstall weir -n kube-system")
	g.eventually("! " + withToken(token, "get nodes"))
	g.eventually(`test -z "$(kubectl get -A secrets,serviceaccounts -l weir.net/access-for -o name)$(kubectl get -A endpointslices -l weir.net/peer -o name)"`)

	g.must("weir mesh leave east --context west")
	g.awaitAnswers("west", "west")
}

// passOnly lets the link between the clusters drop all other IP packets.
func (g *meshGuide) passOnly(rules string) {
	for _, c := range []*cluster{g.east, g.west} {
		g.must(fmt.Sprintf(`nsenter --net=$OUTSIDE nft 'add table netdev %[1]s; delete table netdev %[1]s
			table netdev %[1]s { chain in { type filter hook ingress device %[1]s priority 0; %s meta protocol { ip, ip6 } drop; }; }'`, c.nodes[0].port(), rules))
	}
}

func (g *meshGuide) aJoinThatWouldHalveAServiceAsks() {
	g.must("for c in east west; do kubectl --context $c -n shop annotate service api service.cilium.io/global=true; done")
	out := g.must("weir mesh join east west </dev/null || echo exit $?")
	g.t.Log(out)
	require.Regexp(g.t, `(?s)single operator.*svc:shop/api@east:80/TCP fail.*nothing was changed.*exit 1`, out)
}

func (g *meshGuide) aJoinWithoutTheTunnelIsUndone() {
	objects := g.must(meshObjects)
	out := g.must("weir mesh join east west --yes --timeout 30s || echo exit $?")
	require.Regexp(g.t, `(?s)undoing the join.*open the UDP port 8472.*exit 1`, out)
	require.Equal(g.t, objects, g.must(meshObjects))
	require.NotContains(g.t, g.must("kubectl get namespace kube-system -o yaml"), "cluster-names")
	g.awaitAnswers("east", "east")
}

// aRepeatedJoinRenewsADeadToken spoils the signature, which is what a new signing key does to a token.
func (g *meshGuide) aRepeatedJoinRenewsADeadToken() {
	token, _ := g.token()
	g.must(fmt.Sprintf(`kubectl -n kube-system patch secret weir-reader-west -p '{"stringData": {"token": "%sAAAAAAAA"}}'`, token[:len(token)-8]))
	require.Contains(g.t, g.must("weir mesh join east west"), "east no longer accepts the token of west")

	token, _ = g.token()
	g.must(withToken(token, "get nodes"))
}

func (g *meshGuide) aRepeatedJoinAsksBeforeItReplacesAPeer() {
	g.must("kubectl annotate --overwrite weirpeer west weir.net/cluster-uid=before-the-rebuild")
	const uid = "kubectl get weirpeer west -o jsonpath={.metadata.uid}"
	object := g.must(uid)
	token, _ := g.token()

	require.Regexp(g.t, `(?s)east knows another cluster as west.*exit 1`, g.must("weir mesh join east west </dev/null || echo exit $?"))
	g.t.Log(g.must("weir mesh join east west --yes"))
	require.Equal(g.t, object, g.must(uid), "the copies must stay")
	g.eventually("! " + withToken(token, "get nodes"))
	g.eventually("weir mesh status")
}
