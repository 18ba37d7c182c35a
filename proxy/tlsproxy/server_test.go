//go:build linux

package tlsproxy

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils/leaks"
	"github.com/weirnet/weir/proxy/guard"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

const (
	setA types.L7SetID = iota + 1
	setB
	setOpen
	setHTTP

	named = identity.MinLocalIdentity // has the name a.test
	world = identity.ReservedWorldIPv4
)

// rig is one connection through the proxy.
type rig struct {
	Server
	client, server *net.TCPConn
	row            atomic.Pointer[guard.Row] // nil: evicted
	dialed         atomic.Bool
	ended          sync.WaitGroup
}

func egress(set types.L7SetID, server identity.NumericIdentity) *guard.Row {
	return &guard.Row{ServerIdentity: server, Egress: guard.End{Sets: [2]types.L7SetID{set}}}
}

func pair(t *testing.T) (ours, proxys *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	ours, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	proxys, err = l.AcceptTCP()
	require.NoError(t, err)
	require.NoError(t, ours.SetDeadline(time.Now().Add(time.Minute)))
	return ours, proxys
}

func start(t *testing.T, row *guard.Row, options ...func(*Server)) *rig {
	return startWith(t, row, false, options...)
}

// startWith gives the proxy its server at once if early is set.
func startWith(t *testing.T, row *guard.Row, early bool, options ...func(*Server)) *rig {
	r := &rig{Server: Server{Memory: guard.NewQuota(8), HelloTimeout: time.Hour}}
	r.row.Store(row)
	r.Guard = guard.New(func(guard.Tuple) (guard.Row, bool) {
		if row := r.row.Load(); row != nil {
			return *row, true
		}
		return guard.Row{}, false
	})
	names := []types.NameMatch{"a.test"}
	require.NoError(t, r.Guard.SetPolicy(wire.Policy{NameSets: []types.NameSet{{Selectors: names, IPv4: named}}, Sets: map[types.L7SetID]types.L7Set{
		setA:    {Parser: types.ParserTLS, Rules: []types.L7Rule{{ID: 1, ServerNames: names, NeedsLookup: true, DenyECH: true}}},
		setB:    {Parser: types.ParserTLS, Rules: []types.L7Rule{{ID: 2, ServerNames: []types.NameMatch{"b.test"}}}},
		setOpen: {Parser: types.ParserTLS, Rules: []types.L7Rule{{ID: 3, Everything: true}}},
		setHTTP: {Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 4, HTTP: []types.HTTPMatch{{}}}}},
	}}))
	var in, out *net.TCPConn
	r.client, in = pair(t)
	r.server, out = pair(t)
	r.Dial = func(context.Context, string, netip.AddrPort, netip.AddrPort) (net.Conn, error) {
		r.dialed.Store(true)
		return out, nil
	}
	for _, set := range options {
		set(&r.Server)
	}
	r.ended.Add(1)
	var dialled *net.TCPConn
	if early {
		dialled = out
	}
	go r.Serve(in, dialled, r.Guard.Flow(guard.Tuple{}), r.ended.Done)
	t.Cleanup(func() {
		_, _ = r.client.Close(), r.server.Close()
		r.ended.Wait()
		_ = out.Close()
		require.Zero(t, r.Memory.Used())
	})
	return r
}

func send(t *testing.T, from net.Conn, text string) {
	_, err := io.WriteString(from, text)
	require.NoError(t, err)
}

func pass(t *testing.T, from, to net.Conn, text string) {
	t.Helper()
	send(t, from, text)
	got, err := io.ReadAll(io.LimitReader(to, int64(len(text))))
	require.NoError(t, err)
	require.Equal(t, text, string(got))
}

func requireEnd(t *testing.T, c net.Conn, want error) {
	t.Helper()
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, want)
}

func TestAnAllowedConnectionKeepsItsBytesAndHalfCloses(t *testing.T) {
	r := start(t, egress(setA, named))
	pass(t, r.client, r.server, helloFor("A.test")+"early data")
	require.NoError(t, r.client.CloseWrite())
	requireEnd(t, r.server, io.EOF)
	pass(t, r.server, r.client, "answer")
	log := r.Guard.TakeLog()
	require.Len(t, log, 1)
	require.Equal(t, wire.Forwarded, log[0].Verdict)
	require.Equal(t, "a.test", log[0].TLS.ServerName)
}

func TestADenialHasAnAlertAndItsOwnReason(t *testing.T) {
	both := egress(setA, named)
	both.Ingress.Sets[0] = setB
	for reason, c := range map[string]struct {
		row  *guard.Row
		data string
	}{
		"no rule allows":        {both, helloFor("a.test")},
		"no server name":        {egress(setA, named), helloWith(99, "")},
		"no trusted DNS answer": {egress(setA, world), helloFor("a.test")},
		"encrypted":             {egress(setA, named), helloWith(99, nameExtension("a.test")+echExtension)},
		"no valid TLS":          {egress(setA, named), "hi"},
		"too many":              {egress(setA, named), helloWith(9999, padding(2*MemoryUnit))},
		"in time":               {egress(setA, named), ""},
	} {
		r := start(t, c.row, func(s *Server) {
			if c.data == "" {
				s.HelloTimeout = 0
			}
		})
		send(t, r.client, c.data)
		got, err := io.ReadAll(r.client)
		require.NoError(t, err, reason)
		require.Equal(t, alertAccessDenied, string(got))
		require.False(t, r.dialed.Load())
		log := r.Guard.TakeLog()
		require.Equal(t, wire.Denied, log[len(log)-1].Verdict)
		require.Contains(t, log[len(log)-1].Reason, reason)
		if limit, reached := map[string]wire.Problem{"too many": wire.LimitHelloMemory, "in time": wire.LimitHelloTime}[reason]; reached {
			require.EqualValues(t, 1, r.Guard.Problems()[limit])
		}
	}
}

func TestAuditModeAndPlainAllowsPassAnyProtocol(t *testing.T) {
	audit := egress(setA, world)
	audit.Egress.Audit = true
	for verdict, row := range map[wire.Verdict]*guard.Row{wire.Audit: audit, wire.Forwarded: egress(setOpen, world)} {
		for _, first := range []string{helloFor("b.test"), "hi", ""} {
			r := start(t, row)
			pass(t, r.client, r.server, first)
			pass(t, r.server, r.client, "220 ready")
			pass(t, r.client, r.server, "more")
			require.Equal(t, verdict, r.Guard.TakeLog()[0].Verdict)
		}
	}
}

func TestNoByteOfTheClientPassesAfterItsRuleIsGone(t *testing.T) {
	for name, rows := range map[string][2]*guard.Row{
		"another name":               {egress(setA, named), egress(setB, named)},
		"HTTP rules":                 {egress(setA, named), egress(setHTTP, named)},
		"no row":                     {egress(setA, named), nil},
		"the name was never checked": {egress(setOpen, world), egress(setA, world)},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, rows[0])
			pass(t, r.client, r.server, helloFor("a.test"))
			pass(t, r.client, r.server, "before")
			r.row.Store(rows[1])
			send(t, r.client, "after")
			requireEnd(t, r.server, syscall.ECONNRESET)
		})
	}
}

func TestAConnectionOutlivesItsDNSAnswerAndItsRow(t *testing.T) {
	r := start(t, egress(setA, named))
	pass(t, r.client, r.server, helloFor("a.test"))
	for _, row := range []*guard.Row{nil, egress(99, named), egress(0, world), egress(setA, world)} {
		r.row.Store(row)
		pass(t, r.server, r.client, "pushed")
	}
	pass(t, r.client, r.server, "request")
}

func TestAnUnreachableServerResetsTheClient(t *testing.T) {
	r := start(t, egress(setB, world), func(s *Server) {
		s.Dial = func(context.Context, string, netip.AddrPort, netip.AddrPort) (net.Conn, error) {
			return nil, syscall.ECONNREFUSED
		}
	})
	send(t, r.client, helloFor("b.test"))
	requireEnd(t, r.client, syscall.ECONNRESET)
	require.Contains(t, r.Guard.TakeLog()[0].Reason, "connection refused")
}

func TestADialledServerIsResetBeforeItsClientIsDenied(t *testing.T) {
	r := startWith(t, egress(setA, named), true)
	send(t, r.client, helloFor("b.test"))
	_, err := io.ReadFull(r.client, make([]byte, len(alertAccessDenied)))
	require.NoError(t, err)

	require.NoError(t, r.server.SetReadDeadline(time.Now().Add(alertLinger/2)))
	requireEnd(t, r.server, syscall.ECONNRESET)
}

func TestAResetBeforeTheHelloReachesADialledServer(t *testing.T) {
	for _, set := range []types.L7SetID{setA, setOpen} {
		r := startWith(t, egress(set, named), true)
		require.NoError(t, r.client.SetLinger(0))
		require.NoError(t, r.client.Close())
		requireEnd(t, r.server, syscall.ECONNRESET)
	}
}
