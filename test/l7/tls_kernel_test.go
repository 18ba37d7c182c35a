package l7

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const serverNameRules = `
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: client, namespace: t, annotations: {weir.dev/encrypted-client-hello: allow}}
spec:
  endpointSelector: {matchLabels: {pod: client}}
  egress:
  - toEndpoints: [{matchLabels: {pod: dns}}]
    toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]
  - toPorts: [{ports: [{port: "443", endPort: 446}], serverNames: [n1.ok.test, "n2*.ok.test"]}]
  - toEndpoints: [{}]
    toPorts: [{ports: [{port: "446"}]}]
  - toFQDNs: [{matchPattern: "*.other.test"}]
    toPorts: [{ports: [{port: "8443", protocol: TCP}], serverNames: [n3.other.test]}]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: neighbour, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: neighbour}}
  egress: [{toPorts: [{ports: [{port: "443"}], serverNames: [n1.ok.test]}]}]
  ingress:
  - toPorts:
    - {ports: [{port: "443"}], serverNames: [n1.ok.test]}
    - {ports: [{port: "445", endPort: 446, protocol: TCP}], rules: {http: [{path: /ok/.*}]}}
`

// serveTLS answers "served NAME" on a port, and returns its certificate.
func serveTLS(t *testing.T, ns lab.Netns, port uint16) tls.Certificate {
	s := &httptest.Server{Config: &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, "served ", r.TLS.ServerName)
	})}}
	require.NoError(t, ns.Do(func() (err error) {
		s.Listener, err = net.Listen("tcp", fmt.Sprint(":", port))
		return err
	}))
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.TLS.Certificates[0]
}

func curlTLS(from lab.Netns, name string, to netip.AddrPort) string {
	out, _ := runTool(from, "", "curl -ksS -m30 --noproxy * --connect-to ::%s https://%s/", to, name)
	return out
}

// splitHello sends its first write in delayed pieces, each a record of its own if records is set.
type splitHello struct {
	net.Conn
	records, sent bool
}

func (c *splitHello) Write(p []byte) (int, error) {
	if c.sent {
		return c.Conn.Write(p)
	}
	c.sent = true
	rest := p
	if c.records {
		rest = p[5:]
	}
	for piece := range slices.Chunk(rest, 67) {
		if c.records {
			piece = slices.Concat(p[:3], []byte{0, byte(len(piece))}, piece)
		}
		if _, err := c.Conn.Write(piece); err != nil {
			return 0, err
		}
		time.Sleep(5 * time.Millisecond)
	}
	return len(p), nil
}

func tlsClient(c net.Conn, name string) net.Conn {
	return tls.Client(c, &tls.Config{ServerName: name, InsecureSkipVerify: true})
}

func askTLS(c net.Conn) error {
	_, err := io.WriteString(renew(c), "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n")
	if err == nil {
		_, err = c.Read(make([]byte, 4096))
	}
	return err
}

func (l *namesLab) awaitFlow(t *testing.T, args, pattern string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { assert.Regexp(c, pattern, l.weir(t, "observe --type l7 "+args, anyCode)) }, patience, 50*time.Millisecond)
}

func TestServerNames(t *testing.T) {
	const denied = "alert access denied"
	l := startNamesLab(t, testutils.Kernel(t))
	client, outside := l.client.Netns, l.Record.Hosts[0].Netns
	certificate := serveTLS(t, outside, 443)
	serveTLS(t, outside, 8443)
	serveTLS(t, l.neighbour.Netns, 443)
	serve(t, l.neighbour.Netns, 445, 446)
	first, unnamed := netip.AddrPortFrom(l.lookUp(t, siteName(1))[0], 443), netip.AddrPortFrom(site(9, 0), 443)
	apply := func(edits ...string) {
		l.Write("rules.yaml", strings.NewReplacer(edits...).Replace(serverNameRules))
		l.InForce(2)
	}
	apply()

	t.Run("curl passes in both families, also by an earlier lookup", func(t *testing.T) {
		require.Equal(t, "served n1.ok.test", curlTLS(client, "n1.ok.test", first))
		found, err := resolve(l.client, "udp", at(l.dns, 1, 53), siteName(21), 1)
		require.NoError(t, err)
		require.Equal(t, "served n21.ok.test", curlTLS(client, "n21.ok.test", netip.AddrPortFrom(found[0], 443)))
		l.weir(t, "why t/client n1.ok.test:443 --server-name n1.ok.test", 0)
	})
	t.Run("a hello in delayed segments passes", func(t *testing.T) {
		require.NoError(t, askTLS(tlsClient(&splitHello{Conn: connect(t, client, "tcp", first)}, "n1.ok.test")))
	})
	t.Run("a hello in several records passes", func(t *testing.T) {
		require.NoError(t, askTLS(tlsClient(&splitHello{Conn: connect(t, client, "tcp", first), records: true}, "n1.ok.test")))
		out, _ := runTool(client, "GET / HTTP/1.0\r\n\r\n", "timeout 30 openssl s_client -quiet -connect %s -servername N1.ok.test -max_send_frag 512 -alpn %shttp/1.1", first, strings.Repeat("padding,", 100))
		require.Contains(t, out, "served N1.ok.test")
	})
	t.Run("each denial makes a flow with the name", func(t *testing.T) {
		for range 3 {
			require.Contains(t, curlTLS(client, "secret.test", first), denied)
		}
		l.awaitFlow(t, "--server-name secret.*", `^(.*TLS secret.test egress denied \(no rule allows this server name\): CiliumNetworkPolicy t/client.*\n){3}$`)
		l.awaitFlow(t, "--proto tls -o json", `"serverName": ?"secret.test"`)
		l.awaitFlow(t, "-o jsonpb", `TLS secret.test: no rule allows`)
		require.Contains(t, l.weir(t, "why --last denied", 1), "deny in the TLS proxy")
	})
	t.Run("a wildcard of toFQDNs works beside serverNames", func(t *testing.T) {
		third, fourth := netip.AddrPortFrom(l.lookUp(t, "n3.other.test.")[0], 8443), netip.AddrPortFrom(l.lookUp(t, "n4.other.test.")[0], 8443)
		require.Equal(t, "served n3.other.test", curlTLS(client, "n3.other.test", third))
		require.Contains(t, curlTLS(client, "n4.other.test", fourth), denied)
		require.Contains(t, curlTLS(client, "n3.other.test", fourth), denied)
	})
	t.Run("an allowed name at another address is denied", func(t *testing.T) {
		require.Contains(t, curlTLS(client, "n1.ok.test", unnamed), denied)
		l.awaitFlow(t, "", "n1.ok.test egress denied .no trusted DNS answer")
		l.weir(t, fmt.Sprintf("why t/client %s --server-name n1.ok.test", unnamed), 1)
		require.Equal(t, "served n1.ok.test", curlTLS(l.neighbour.Netns, "n1.ok.test", unnamed), "this pod has no DNS rule")
	})
	t.Run("a client without a name is denied for that reason", func(t *testing.T) {
		out, _ := runTool(client, "", "timeout 30 openssl s_client -connect %s -noservername", first)
		require.Contains(t, out, denied)
		l.awaitFlow(t, "", "denied .the client sent no server name")
	})
	t.Run("both pods judge, and need no lookup", func(t *testing.T) {
		to := at(l.neighbour, 0, 443)
		require.Equal(t, "served n1.ok.test", curlTLS(client, "n1.ok.test", to))
		require.Contains(t, curlTLS(client, "n2.ok.test", to), denied)
		l.awaitFlow(t, "", "n2.ok.test ingress denied")
		require.Equal(t, "served probe.test", curlTLS(l.Node(), "probe.test", to))
	})
	t.Run("HTTP rules of the server conflict, unless the client may send anything", func(t *testing.T) {
		require.Error(t, http1.once(client, at(l.neighbour, 0, 445), "ok"))
		l.awaitFlow(t, "", `denied \(rules for two of HTTP, DNS and TLS apply to this connection\): CiliumNetworkPolicy t/client`)
		require.NoError(t, http1.once(client, at(l.neighbour, 0, 446), "ok"))
		require.Error(t, http1.once(client, at(l.neighbour, 0, 446), "secret"))
	})
	t.Run("the decoy of Chromium passes unless the policy denies ECH", func(t *testing.T) {
		browse := func() string {
			return sh(t, client, "timeout 120 chromium-headless-shell --no-sandbox --no-proxy-server --disable-gpu --ignore-certificate-errors --user-data-dir=%s "+
				"--host-resolver-rules='MAP n1.ok.test %s, MAP * ~NOTFOUND' --dump-dom https://n1.ok.test/ || true", t.TempDir(), first.Addr())
		}
		require.Contains(t, browse(), "served n1.ok.test")
		l.awaitFlow(t, "", `n1.ok.test \(ECH\) egress allowed`)
		apply("hello: allow", "hello: deny")
		require.NotContains(t, browse(), "served")
		l.awaitFlow(t, "", "denies encrypted ClientHellos")
	})
	if rounds(0, 1) == 1 {
		t.Run("nginx serves the name", func(t *testing.T) {
			startTLSNginx(t, outside, certificate)
			to := netip.AddrPortFrom(first.Addr(), 444)
			until(t, "nginx answers", func() bool { return curlTLS(client, "n1.ok.test", to) == "n1.ok.test HTTP/2.0" })
			require.NoError(t, askTLS(tlsClient(&splitHello{Conn: connect(t, client, "tcp", to), records: true}, "n1.ok.test")))
			require.Contains(t, curlTLS(client, "secret.test", to), denied)
		})
	}
	t.Run("a connection outlives the agent and a hand-over, but not its rule", func(t *testing.T) {
		kept := tlsClient(connect(t, client, "tcp", first), "n1.ok.test")
		cut := tlsClient(connect(t, client, "tcp", netip.AddrPortFrom(l.lookUp(t, siteName(2))[0], 443)), "n2.ok.test")
		require.NoError(t, askTLS(kept))
		require.NoError(t, askTLS(cut))
		former := l.proxyPID(t)
		require.NoError(t, l.KillAgent())
		require.Equal(t, "served n1.ok.test", curlTLS(client, "n1.ok.test", first))
		next := filepath.Join(t.TempDir(), "weir-proxy")
		sh(t, l.Node(), "cp %s %s; echo >>%[2]s", box.Binary(t, "weir-proxy"), next)
		l.Record.AgentArgs = append(l.Record.AgentArgs, "--proxy="+next)
		require.NoError(t, l.StartReady(box.WaitReady))
		until(t, "the new proxy takes over", func() bool { return strings.Contains((&world{n1: l.Box}).proxyLog(), "took over") })
		require.NoError(t, askTLS(cut))
		apply("n2*", "n5*")
		require.ErrorIs(t, askTLS(cut), syscall.ECONNRESET)
		require.NoError(t, askTLS(kept))
		require.NoError(t, kept.Close())
		require.NotEqual(t, former, l.proxyPID(t))
		require.Equal(t, "served n1.ok.test", curlTLS(client, "n1.ok.test", first))
	})
}

func startTLSNginx(t *testing.T, ns lab.Netns, c tls.Certificate) {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	require.NoError(t, err)
	dir := t.TempDir()
	pair := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pair"), pair, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(`daemon off; master_process off; pid pid; events {}
http { access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen 444 ssl http2; ssl_certificate pair; ssl_certificate_key pair; return 200 "$ssl_server_name $server_protocol"; } }`), 0o600))
	nginx := exec.CommandContext(t.Context(), "nginx", "-p", dir, "-c", "conf", "-e", "stderr")
	require.NoError(t, ns.Do(nginx.Start), "make soak-l7 provides the servers")
	t.Cleanup(func() { _ = nginx.Wait() })
}
