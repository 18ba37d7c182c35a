package transport

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTCPNeedsACertificateOnBothSides(t *testing.T) {
	testutils.Kernel(t)
	fresh := func(dir string) Certificates { return Certificates(testutils.Certificates(t, dir, AgentName)) }
	serve := func(certs Certificates) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		go Serve(t.Context(), l, certs, http.NotFoundHandler(), slog.New(slog.DiscardHandler))
		return l.Addr().String()
	}
	// get dials in this goroutine, because only it is in the test's namespace.
	get := func(to Target, protocols *http.Protocols) error {
		conn, err := to.dial(t.Context(), "", "")
		if err != nil {
			return err
		}
		defer conn.Close()
		dial := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
		c := http.Client{Timeout: time.Minute, Transport: &http.Transport{Protocols: protocols, DialContext: dial, DialTLSContext: dial}}
		_, err = c.Get(map[bool]string{false: "http://weir", true: "https://weir"}[to.TLS()])
		return err
	}
	certs, stranger, former := fresh(t.TempDir()), fresh(t.TempDir()), t.TempDir()
	address := serve(certs)
	require.NoError(t, get(Target{address, certs, AgentName}, http2Only()))
	require.Error(t, get(Target{Address: address}, http2Only()), "without TLS")
	require.ErrorContains(t, get(Target{address, certs, "other"}, http2Only()), "not other")
	require.ErrorContains(t, get(Target{address, stranger, AgentName}, http2Only()), "unknown authority")
	authority, err := os.ReadFile(string(certs) + "/ca.crt")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(string(stranger)+"/ca.crt", authority, 0o600))
	require.Error(t, get(Target{address, stranger, AgentName}, http2Only()), "the client trusts the server, but not the reverse")

	require.NoError(t, os.CopyFS(former, os.DirFS(string(certs))))
	fresh(string(certs))
	require.NoError(t, get(Target{address, certs, AgentName}, http2Only()), "renewed without a restart")
	require.Error(t, get(Target{address, Certificates(former), AgentName}, http2Only()))

	plain := Target{Address: serve("")}
	require.NoError(t, get(plain, http2Only()))
	require.Error(t, get(plain, nil), "HTTP/1.1, as a web page would send it")
}
