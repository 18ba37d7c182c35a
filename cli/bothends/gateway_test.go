package bothends

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

func TestAGatewayJudgesItsAddress(t *testing.T) {
	const virtual, outside = "192.0.2.100", "192.0.2.7"
	agent := fakeAgent(t, func(r *http.Request) (answer gen.Explanation) {
		if strings.Contains(r.URL.RawQuery, virtual) {
			answer.From.Identity = 1 // host
		}
		return answer
	})

	path := gen.EgressPath{Policy: "all", Gateway: "n2", Source: "192.0.2.80"}
	var connections []*connection
	for _, to := range []string{virtual, outside} {
		e := gen.Explanation{To: gen.Peer{Address: to}, Gateway: path, Outline: &gen.Outline{MayEndAtGateway: true}}
		connections = append(connections, newConnection(e))
	}
	c := Cluster{Nodes: []string{"n2"}, Agent: func(string) (*client.Client, error) { return agent, nil }}
	c.askGateways(t.Context(), connections)

	afterDirections := func(e *connection) string {
		conclude(e, whytext.JSON)
		return strings.SplitN(e.Text, "\n", 4)[3]
	}
	require.Equal(t, "n2", connections[0].To.JudgedOn)
	require.Equal(t, "  it leaves by n2 as the pod itself, and ends at that node (CiliumEgressGatewayPolicy all)\n", afterDirections(connections[0]))
	require.Empty(t, connections[1].To.JudgedOn)
	require.Equal(t, "  it leaves by n2 as 192.0.2.80 (CiliumEgressGatewayPolicy all)\n", afterDirections(connections[1]))
}

func TestAGatewayThatDropsThePacketsMakesTheVerdictUnknown(t *testing.T) {
	const problem = "no device has the address 192.0.2.80"
	agent := fakeAgent(t, func(*http.Request) gen.Egress {
		return gen.Egress{Gateways: []gen.EgressGateway{
			{Policy: "bank", Candidates: []string{"n2"}, Problem: problem},
			{Policy: "mail", Candidates: []string{"n2"}},
			{Policy: "mail", Candidates: []string{"n3"}, Problem: "another gateway's"},
		}}
	})
	c := Cluster{Nodes: []string{"n2", "n3"}, Agent: func(node string) (*client.Client, error) {
		if node == "n3" {
			return nil, errors.New("its agent is down")
		}
		return agent, nil
	}}

	for _, want := range []struct {
		path          gen.EgressPath
		verdict, text string
	}{
		{gen.EgressPath{Policy: "bank", Gateway: "n2"}, "unknown", "it is dropped, because the gateway n2 says: " + problem},
		{gen.EgressPath{Policy: "mail", Gateway: "n2"}, "allow", "it leaves by n2"},
		{gen.EgressPath{Policy: "mail", Gateway: "n3"}, "allow", "the gateway n3 has not said whether it carries it: its agent is down"},
	} {
		e := newConnection(gen.Explanation{To: gen.Peer{Address: "203.0.113.10"}, Gateway: want.path, Outline: &gen.Outline{}})
		c.askGateways(t.Context(), []*connection{e})
		conclude(e, whytext.JSON)

		require.EqualValues(t, want.verdict, e.Verdict, e.Text)
		require.Contains(t, e.Text, want.text)
	}
}
