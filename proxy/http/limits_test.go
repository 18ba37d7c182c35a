package http

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// counted returns the limits that were reached, each once for every time.
func (r *rig) counted() (reached []wire.Problem) {
	for problem, n := range r.guard.Problems() {
		for range n {
			reached = append(reached, problem)
		}
	}
	return reached
}

func TestEachLimitOfARequestIsCounted(t *testing.T) {
	long := strings.Repeat("x", 70<<10)
	for name, c := range map[string]struct {
		request, status string
		want            []wire.Problem
	}{
		"none":       {"GET /public/a$H~$BADGET /public/a$HContent-Length: x~~", "200 403 400", nil},
		"head":       {"GET /public/a$HX: " + long + "~~", "431", []wire.Problem{wire.LimitRequestHeadSize}},
		"Connection": {"GET /public/a$HConnection: " + long[:2000] + "~~", "400", []wire.Problem{wire.LimitRequestHeadSize}},
		"trailer":    {"POST /public/a$HTransfer-Encoding: chunked~~0~X: " + long + "~~", "400", []wire.Problem{wire.LimitRequestHeadSize}},
		"readings":   {"GET /public/a//b/./c%2Fd%5Ce%252Ff/../" + long[:60_000] + "$H~", "403", []wire.Problem{wire.LimitPathReadings}},
	} {
		r := newRig(t, origin(t, echo))
		require.Equal(t, c.status, r.play(expand(c.request)), name)
		require.Equal(t, c.want, r.counted(), name)
	}
}

func TestALateHeadIsCounted(t *testing.T) {
	for _, start := range []string{"", "GET /", "PRI * HTTP/2.0~~"} {
		r := newRig(t, "127.0.0.1:1", func(c *Config) { c.HeaderTimeout = 10 * time.Millisecond })
		_, _ = io.ReadAll(newPeer(t, r.send(expand(start))))
		require.Equal(t, []wire.Problem{wire.LimitRequestHeadTime}, r.counted(), start)
	}
}

func TestALargeHeadOfAnAnswerIsCounted(t *testing.T) {
	r, client, accept := playUnder(t, public, "GET /public/a$H~")
	accept().awaitRequest().say("HTTP/1.1 200 OK~X: " + strings.Repeat("x", maxAnswerHead))
	client.awaitStatus(503)
	require.Equal(t, []wire.Problem{wire.LimitAnswerHeadSize}, r.counted())

	r, rawClient, server := rawPair(t)
	rawClient.head(1, true, allowedHead)
	server.expect("HEADERS 1 " + allowedHead + "!")
	server.head(1, true, ":status|200"+strings.Repeat("|x|"+strings.Repeat("x", 1000), 1100))
	rawClient.expect("RST_STREAM 1 " + http2.ErrCodeInternal.String())
	require.Equal(t, []wire.Problem{wire.LimitAnswerHeadSize}, r.counted())
}

func TestOnlyAFewConnectionsOfAClientMaySendLargeHeads(t *testing.T) {
	l := listen(t)
	r := newRig(t, l.Addr().String())
	r.rules(types.HTTPMatch{})
	r.early.Store(true)
	open := func() (client, server *rawEnd) {
		client = newRawEnd(t, r.send(http2.ClientPreface))
		client.ok(client.WriteSettings())
		server = acceptRaw(t, l)
		server.ok(server.WriteSettings())
		server.framesUntilPing(client)
		client.framesUntilPing(server)
		return client, server
	}
	usual := allowedHead + "|cookie|" + strings.Repeat("a", 60_000)
	large := allowedHead + strings.Repeat("|x|"+strings.Repeat("x", 1000), 100)

	var holder *rawEnd
	for i := range maxLargeHeads / 4 {
		client, server := open()
		require.Equal(t, usual, outcomeOf(client, server, 1, usual))
		require.Equal(t, i, r.largeHeads.Used(), "a usual head keeps no place")
		require.Equal(t, large, outcomeOf(client, server, 3, large))
		require.Equal(t, large, outcomeOf(client, server, 5, large))
		holder = client
	}

	client, server := open()
	require.Equal(t, usual, outcomeOf(client, server, 1, usual))
	require.Equal(t, "431", outcomeOf(client, server, 3, large))
	require.ElementsMatch(t, []wire.Problem{wire.LimitLargeHeads}, r.counted())

	holder.ok(holder.conn.SetLinger(0))
	holder.ok(holder.conn.Close())
	require.Eventually(t, func() bool { return r.largeHeads.Used() < maxLargeHeads/4 }, patience, time.Millisecond)
	require.Equal(t, large, outcomeOf(client, server, 5, large))
}
