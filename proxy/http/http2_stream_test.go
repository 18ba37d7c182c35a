package http

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

// framesUntilPing returns what arrives before a ping of the other end.
func (e *rawEnd) framesUntilPing(other *rawEnd) (frames []string) {
	e.untilPing(other, func(f http2.Frame) { frames = append(frames, describeFrame(f)) })
	return frames
}

func TestOnlyTheServerAndTheQuotaLimitTheStreams(t *testing.T) {
	r, client, server := rawPair(t)
	server.ok(server.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 5000}))
	client.expect("SETTINGS 0 3=5000")

	for i := range uint32(clientQuota + 1) {
		client.head(2*i+1, false, allowedHead)
	}
	require.Len(t, server.framesUntilPing(client), clientQuota)
	require.Contains(t, client.framesUntilPing(server)[0], "HEADERS 3001 :status|503|")
	require.EqualValues(t, 1, r.guard.Problems()[wire.LimitRequests])
}

func TestBothEndsLearnTheLowerLimitForHeads(t *testing.T) {
	_, client, server := rawPair(t)
	for limit, want := range map[uint32]string{8192: "SETTINGS 0 6=8192", 16 << 20: "SETTINGS 0 6=1048576"} {
		setting := http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: limit}
		server.ok(server.WriteSettings(setting))
		client.expect(want)
		client.ok(client.WriteSettings(setting))
		server.expect(want)
	}
}

func TestALargeHeadLeavesItsNeighbourAlive(t *testing.T) {
	large := allowedHead + "|token|" + strings.Repeat("a", 200_000)
	huge := allowedHead + strings.Repeat("|x|"+strings.Repeat("x", 1000), 1100)
	for name, c := range map[string]struct {
		rule          types.HTTPMatch
		head, outcome string
		counted       int
	}{
		"under a narrow rule":          {rule: public, head: large, outcome: "431", counted: 1},
		"under a rule for all":         {head: large, outcome: large},
		"beyond the limit of any rule": {head: huge, outcome: "431", counted: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r, client, server := rawPair(t)
			r.rules(c.rule)
			client.head(1, false, allowedHead)
			server.expect("HEADERS 1 " + allowedHead)

			require.Equal(t, c.outcome, outcomeOf(client, server, 3, c.head))
			require.EqualValues(t, c.counted, r.guard.Problems()[wire.LimitRequestHeadSize])

			client.ok(client.WriteData(1, true, []byte("on")))
			server.expect("DATA 1 2!")
			server.head(1, true, ":status|200")
			client.expect("HEADERS 1 :status|200!")
		})
	}
}

func TestAClientThatIgnoresTheAnnouncedLimitForHeadsIsCounted(t *testing.T) {
	r, client, _ := rawPair(t)
	client.ok(client.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("\x00\x01x\x7f\xff\xff\xff\x01")})) // a value of 4 MiB
	client.expect("GOAWAY 0 2147483647 COMPRESSION_ERROR")
	require.EqualValues(t, 1, r.guard.Problems()[wire.LimitRequestHeadSize])
}

func TestTheServerJudgesOddHeadsWhereEveryRequestIsAllowed(t *testing.T) {
	heads := []string{
		allowedHead + "|host|shop.example.com",
		strings.Replace(allowedHead, "|ok|", "|extension/auth/htpasswd|", 1),
		allowedHead + "|content_length|7",
		allowedHead + "|connection|close",
		allowedHead + "|content-length|05",
		":scheme|http|:path|/",
	}
	for name, row := range map[string]guard.End{"a rule for all": end(2), "audit": {Sets: [2]types.L7SetID{1}, Audit: true}} {
		r, client, server := rawPair(t)
		r.rules(public, types.HTTPMatch{})
		r.row.Store(&guard.Row{Ingress: row})
		for i, head := range heads {
			require.Equal(t, head, outcomeOf(client, server, uint32(2*i+1), head), name)
		}
	}
}

func TestAuditNamesAHostHeaderThatEnforcementWouldDeny(t *testing.T) {
	r := newRig(t, "127.0.0.1:1")
	r.row.Store(&guard.Row{Ingress: guard.End{Sets: [2]types.L7SetID{1}, Audit: true}})
	c := &conn{server: r.Server, flow: r.guard.Flow(guard.Tuple{})}

	for host, want := range map[string]wire.Verdict{"ok:80": wire.Forwarded, "private": wire.Audit} {
		head := &http2.MetaHeadersFrame{HeadersFrame: new(http2.HeadersFrame)}
		for field := range slices.Chunk(strings.Split(allowedHead+"|host|"+host, "|"), 2) {
			head.Fields = append(head.Fields, hpack.HeaderField{Name: field[0], Value: field[1]})
		}

		s := judgeHead(c, head, false)
		s.release()
		require.Nil(t, s.refused)
		require.Equal(t, want, s.sides[0].Access.Verdict, host)
	}
}

func TestTheTextOfAClientsGoAwayPassesWhereEveryRequestIsAllowed(t *testing.T) {
	r, client, server := rawPair(t)
	client.ok(client.WriteGoAway(0, http2.ErrCodeNo, []byte("bye")))
	server.expect("GOAWAY 0 0 NO_ERROR")

	r.rules(types.HTTPMatch{})
	client.ok(client.WriteGoAway(0, http2.ErrCodeNo, []byte("bye")))
	server.expect("GOAWAY 0 0 NO_ERROR bye")
}

func TestADeniedCallHasTheContentTypeOfItsRequest(t *testing.T) {
	c := connect(t, newRig(t, "127.0.0.1:1").addr, true)
	for _, kind := range []string{"application/grpc", "application/grpc+json", "application/grpc-web+proto", "application/grpc-web-text"} {
		answer := c.do("POST", "/private", map[string][]string{"Content-Type": {kind}}, nil)
		require.Equal(t, kind, answer.Header.Get("Content-Type"))
		require.Equal(t, "7", answer.Header.Get("Grpc-Status"))
	}
}

func TestFramesOutOfOrderEndTheConnection(t *testing.T) {
	for name, c := range map[string]struct {
		send func(client *rawEnd)
		code string
	}{
		"data on an idle stream":   {func(c *rawEnd) { c.ok(c.WriteData(7, true, nil)) }, "PROTOCOL_ERROR"},
		"reset of an idle stream":  {func(c *rawEnd) { c.ok(c.WriteRSTStream(7, http2.ErrCodeCancel)) }, "PROTOCOL_ERROR"},
		"window of an idle stream": {func(c *rawEnd) { c.ok(c.WriteWindowUpdate(2, 1)) }, "PROTOCOL_ERROR"},
		"a lower number":           {func(c *rawEnd) { c.head(3, true, allowedHead) }, "PROTOCOL_ERROR"},
		"a used number":            {func(c *rawEnd) { c.head(1, true, deniedHead) }, "PROTOCOL_ERROR"},
		"an oversized frame":       {func(c *rawEnd) { c.ok(c.WriteData(5, true, make([]byte, maxFrame+1))) }, "FRAME_SIZE_ERROR"},
	} {
		t.Run(name, func(t *testing.T) {
			_, client, server := usedPair(t)
			client.head(5, false, allowedHead)
			server.expect("HEADERS 5 " + allowedHead)

			c.send(client)
			client.expect("GOAWAY 0 2147483647 " + c.code)
			_, err := server.ReadFrame()
			require.ErrorIs(t, err, io.EOF)
		})
	}
}

func TestFramesAfterTheClientsOwnEndResetOnlyTheirStream(t *testing.T) {
	_, client, server := usedPair(t)
	client.ok(client.WriteData(1, true, nil))
	client.expect("RST_STREAM 1 STREAM_CLOSED")

	client.head(3, true, allowedHead)
	client.head(3, true, deniedHead)
	client.expect("RST_STREAM 3 STREAM_CLOSED")
	server.expect("HEADERS 3 "+allowedHead+"!", "RST_STREAM 3 CANCEL")

	client.head(5, false, allowedHead)
	client.ok(client.WriteRSTStream(5, http2.ErrCodeCancel))
	client.ok(client.WriteData(5, false, []byte("late")))
	client.expect("WINDOW_UPDATE 0 4", "RST_STREAM 5 STREAM_CLOSED")
	require.Equal(t, []string{"HEADERS 5 " + allowedHead, "RST_STREAM 5 CANCEL"}, server.framesUntilPing(client))
}

func TestARequestCannotHideInTrailers(t *testing.T) {
	_, client, server := rawPair(t)
	client.head(1, false, allowedHead)
	client.head(1, true, deniedHead)
	client.expect("RST_STREAM 1 PROTOCOL_ERROR")
	server.expect("HEADERS 1 "+allowedHead, "RST_STREAM 1 CANCEL")
}

// A head passes a narrow rule only with an allowed path and allowed hosts, and audit mode refuses none.
func FuzzHTTP2Head(f *testing.F) {
	for _, rest := range []string{"/public/a", "/public/a|host|OK.:80", "/public/a|host|private", "/public/a|host|ok/a?", "*|host|ok:1", "/private|host|ok:1"} {
		f.Add(postFields + rest)
	}
	r := newRig(f, "127.0.0.1:1")
	c := &conn{server: r.Server, flow: r.guard.Flow(guard.Tuple{})}
	f.Fuzz(func(t *testing.T, fields string) {
		framer := http2.NewFramer(nil, strings.NewReader(inHTTP2(fields)[len(http2.ClientPreface):]))
		framer.ReadMetaHeaders = hpack.NewDecoder(maxTable, nil)
		_, _ = framer.ReadFrame() // SETTINGS
		frame, err := framer.ReadFrame()
		if err != nil {
			return
		}
		head := frame.(*http2.MetaHeadersFrame)
		passes := func(audit bool) bool {
			r.row.Store(&guard.Row{Ingress: guard.End{Sets: [2]types.L7SetID{1}, Audit: audit}})
			s := judgeHead(c, head, true)
			s.release()
			return s.refused == nil
		}

		require.True(t, passes(true))
		if !passes(false) {
			return
		}
		require.True(t, strings.HasPrefix(head.PseudoValue("path"), "/public/"))
		for _, field := range head.Fields {
			if field.Name == ":authority" || field.Name == "host" {
				require.Regexp(t, `^(?i)ok\.?(:\d+)?$`, field.Value)
			}
		}
	})
}

func TestFramesThatCrossedTheEndOfTheirStreamAreNoError(t *testing.T) {
	_, client, server := usedPair(t)
	client.head(3, false, allowedHead)
	server.expect("HEADERS 3 " + allowedHead)
	server.ok(server.WriteRSTStream(3, http2.ErrCodeNo))
	client.expect("RST_STREAM 3 NO_ERROR")

	late := func(id uint32) {
		client.ok(client.WriteData(id, false, nil))
		client.head(id, true, "trailer-of|client")
		client.ok(client.WriteWindowUpdate(id, 1))
		client.ok(client.WriteRSTStream(id, http2.ErrCodeCancel))
		client.ok(client.WritePriority(id+100, http2.PriorityParam{}))
		require.Empty(t, server.framesUntilPing(client), id)
		require.Empty(t, client.framesUntilPing(server), id)
	}
	late(3)

	client.head(5, false, deniedHead+"|content-type|application/grpc")
	client.expect("HEADERS 5 :status|200|content-type|application/grpc|grpc-status|7|grpc-message|Access denied|server|weir-proxy!", "RST_STREAM 5 NO_ERROR")
	late(5)

	client.head(7, false, allowedHead+"|x|a\r\nb")
	client.expect("RST_STREAM 7 PROTOCOL_ERROR")
	late(7)
}
