package inquiry

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func listen(t *testing.T) (net.Listener, netip.AddrPort) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener, netip.MustParseAddrPort(listener.Addr().String())
}

func TestAnAgentAnswersForEachPeerAndOnlyWhileItHasOne(t *testing.T) {
	free, at := listen(t)
	require.NoError(t, free.Close())
	await := func(want Result) {
		require.Eventually(t, func() bool { return AskAgent(t.Context(), at, "east") == want }, time.Minute, 20*time.Millisecond)
	}

	var joined atomic.Bool
	joined.Store(true)
	agent := Answerer{
		HasPeers: joined.Load,
		Follows:  func(peer string) bool { return peer == "east" },
		MTU:      func() int { return 1450 },
		Logger:   slog.New(slog.DiscardHandler),
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { agent.Run(t.Context(), at) })

	await(Fit)
	require.Equal(t, Outdated, AskAgent(t.Context(), at, "north"))

	joined.Store(false)
	await(NoAgent)
}

func TestOnlyAWholeExchangeProvesANode(t *testing.T) {
	for answer, want := range map[string]Result{"weir true 1450": MTUHole, "HTTP/1.1 400 Bad Request": NoAgent} {
		listener, at := listen(t)
		result := make(chan Result, 1)
		go func() { result <- AskAgent(t.Context(), at, "east") }()

		conn, err := listener.Accept()
		require.NoError(t, err)
		_, _ = fmt.Fprintln(conn, answer)
		_, _ = io.Copy(io.Discard, conn)
		require.NoError(t, conn.Close())
		require.Equal(t, want, <-result)
	}
}

func TestAServerDoesNotSeeThatItsPortIsAsked(t *testing.T) {
	listener, at := listen(t)
	require.Equal(t, Fit, AskPort(t.Context(), at))

	client, err := net.Dial("tcp", at.String())
	require.NoError(t, err)
	defer func() { _ = client.Close() }()
	first, err := listener.Accept()
	require.NoError(t, err)
	defer func() { _ = first.Close() }()
	require.Equal(t, client.LocalAddr().String(), first.RemoteAddr().String())

	require.NoError(t, listener.Close())
	require.Equal(t, Closed, AskPort(t.Context(), at))
}
