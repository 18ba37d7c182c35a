package bothends

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func fakeAgent[T any](t *testing.T, answer func(*http.Request) T) *client.Client {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	require.NoError(t, err)

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(v1.VersionHeader, v1.Version)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer(r)) // the client notices a failure
	}))
	require.NoError(t, server.Listener.Close())
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return client.New(socket, "test")
}

// answerOf is that of a node which judges one direction of t/a -> t/b.
func answerOf(d direction, verdict types.Verdict) target.Answer {
	j := &explain.Judgement{Verdict: verdict, Changes: []explain.Change{{Text: "with a change", Alone: true}}}
	j.Rule.Ref.Kind = types.KindModeAlways

	a := target.Answer{Connection: "t/a -> t/b 80/TCP"}
	a.From.Name, a.To.Name = "t/a", "t/b"
	a.Explanation.Question = explain.Question{From: a.From.Peer, To: a.To.Peer, Proto: wtypes.ProtoTCP, Port: 80}
	a.Explanation.Verdict = verdict
	if d == egress {
		a.Explanation.Egress = j
	} else {
		a.Explanation.Ingress = j
	}
	return a
}

// agentOf sends outlines, with texts that nobody can read.
func agentOf(t *testing.T, result target.Result) *client.Client {
	return fakeAgent(t, func(r *http.Request) gen.Explanation {
		e := target.Ungrouped(result, whytext.Style{Wording: whytext.Wording(r.FormValue("wording"))})
		e.Text = "reworded"
		for i := range e.Parts {
			e.Parts[i].Text = "reworded"
		}
		return e
	})
}

// twoNodes is a cluster in which the source runs on n1, and the destination on n2.
func twoNodes(n1, n2 *client.Client) Cluster {
	agents := map[string]*client.Client{"n1": n1, "n2": n2}
	return Cluster{Agent: func(node string) (*client.Client, error) { return agents[node], nil }}
}

func TestBothAgentsAreAskedForTheWordsOfATerminal(t *testing.T) {
	source := target.Result{Answers: []target.Answer{answerOf(egress, types.Deny)}}
	source.Answers[0].To.JudgedOn = "n2"
	destination := target.Result{Answers: []target.Answer{answerOf(ingress, types.Deny)}}
	cluster := twoNodes(agentOf(t, source), agentOf(t, destination))

	e, err := cluster.Explain(t.Context(), Question{Node: "n1", Request: client.Request{Wording: "terminal"}})
	require.NoError(t, err)
	require.Equal(t, gen.VerdictDeny, e.Verdict)
	require.Equal(t, `t/a -> t/b 80/TCP: deny
  egress of t/a: denied by enforcement mode always, and no rule allows it
    would be allowed with a change (but the other end would still deny)
  ingress of t/b: denied by enforcement mode always, and no rule allows it
    would be allowed with a change (but the other end would still deny)
`, e.Text)
}

func TestAnAgentWithoutOutlinesGivesNoVerdict(t *testing.T) {
	source := target.Result{Answers: []target.Answer{answerOf(egress, types.Allow)}}
	source.Answers[0].To.JudgedOn = "n2"
	ancient := fakeAgent(t, func(*http.Request) gen.Explanation { return gen.Explanation{Verdict: gen.VerdictAllow} })
	cluster := twoNodes(agentOf(t, source), ancient)

	e, err := cluster.Explain(t.Context(), Question{Node: "n1", Request: client.Request{Wording: "pipe"}})
	require.NoError(t, err)
	require.EqualValues(t, whytext.Unknown, e.Verdict)
	require.Contains(t, e.Text, "ingress of t/b: not checked, no verdict from the node n2: the agent is too old")

	_, err = cluster.Explain(t.Context(), Question{Node: "n2"})
	require.ErrorContains(t, err, "upgrade it")
}

func TestBothEndsAreJoined(t *testing.T) {
	for name, c := range map[string]struct {
		egress, ingress types.Verdict
		node            string // of the destination
		service         string
		want            string
	}{
		"both deny": {egress: types.Deny, ingress: types.Deny, node: "n2", want: `t/a -> t/b 80/TCP: deny
  egress of t/a: deny by RULE
    would be allowed with a change (but the other end denies too)
  ingress of t/b: deny by RULE
    would be allowed with a change (but the other end denies too)
`},
		"only a peer denies": {egress: types.Allow, ingress: types.Deny, node: "n2@west", want: `t/a -> t/b 80/TCP: deny
  egress of t/a: allow by RULE
  ingress of t/b: deny by RULE
    would be allowed with a change
    judged by the cluster west, where the connection is t/a -> t/b
`},
		"a node is away": {egress: types.Allow, node: "n3", want: `t/a -> t/b 80/TCP: unknown
  egress of t/a: allow by RULE
    would be denied with a change
  ingress of t/b: not judged, no verdict from the node n3: it is away
`},
		"no node has the destination": {egress: types.Allow, want: `t/a -> t/b 80/TCP: allow
  egress of t/a: allow by RULE
    would be denied with a change
  ingress of t/b: not judged, t/b is not a pod
`},
		"a Service": {egress: types.Allow, ingress: types.Allow, node: "n2", service: "svc:t/b", want: `t/a -> svc:t/b: allow
  allow  t/a -> t/b 80/TCP

t/a -> t/b 80/TCP: allow
  egress of t/a: allow by RULE
    would be denied with a change
  ingress of t/b: allow by RULE
    would be denied with a change
`},
	} {
		source := target.Result{Answers: []target.Answer{answerOf(egress, c.egress)}}
		source.Answers[0].To.JudgedOn = c.node
		if c.service != "" {
			source.From, source.To = "t/a", c.service
		}
		destination := target.Result{Answers: []target.Answer{answerOf(ingress, c.ingress)}}
		want := strings.ReplaceAll(c.want, "RULE", types.RuleRef{Kind: types.KindModeAlways}.String())

		agents := map[string]*client.Client{"n1": agentOf(t, source), c.node: agentOf(t, destination)}
		cluster := Cluster{Agent: func(node string) (*client.Client, error) {
			if node == "n3" {
				return nil, errors.New("it is away")
			}
			return agents[node], nil
		}}

		e, err := cluster.Explain(t.Context(), Question{Node: "n1"})
		require.NoError(t, err)
		require.Equal(t, want, e.Text, name)

		printed, err := json.Marshal(e)
		require.NoError(t, err)
		require.NotContains(t, string(printed), "outline")
	}
}
