package http

import (
	"context"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// Each server logs the method, host and path of a request as it understood them. Apache always
// runs; the long form adds the others.
func TestCorrection5NoTrickReachesARealServer(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("apache2"))
	for name, args := range map[string]string{
		"apache2": "-X -d . -f config", "nginx": "-p . -e stderr -c config", "haproxy": "-db -f config", "node": "config", "python3": "config",
	} {
		if name != "apache2" && !testmode.Long() {
			continue
		}
		t.Run(name, func(t *testing.T) { playAgainst(t, name, strings.Fields(args)) })
	}
}

func playAgainst(t *testing.T, name string, args []string) {
	const addr = "127.0.0.1:80"
	dir, ns := t.TempDir(), testutils.NewNetns(t)
	config, err := os.ReadFile(filepath.Join("testdata/servers", name))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(strings.ReplaceAll(string(config), "@ADDR@", addr)), 0o600))
	log, err := os.Create(filepath.Join(dir, "seen.log"))
	require.NoError(t, err)
	defer log.Close()
	server := exec.Command(name, args...)
	server.Dir, server.Stdout = dir, log
	ns.Do(t, func() { err = server.Start() })
	require.NoError(t, err, "make soak-l7 provides the servers")
	defer server.Wait()
	defer server.Process.Kill()

	r := newRig(t, addr, func(c *Config) {
		c.Dial = func(context.Context, string, netip.AddrPort, netip.AddrPort) (c net.Conn, err error) {
			ns.Do(t, func() { c, err = net.Dial("tcp", addr) })
			return c, err
		}
	})
	var seen []byte
	await := func(path string) {
		require.Eventually(t, func() bool {
			r.play(expand("GET " + path + "$H~"))
			seen, _ = os.ReadFile(log.Name())
			return strings.Contains(string(seen), path) && strings.HasSuffix(string(seen), "\n")
		}, patience, 50*time.Millisecond)
	}
	await("/public/first")
	for _, c := range tricks(t) {
		r.play(c.bytes)
	}
	await("/public/last")
	for line := range strings.Lines(string(seen)) {
		require.Regexp(t, `^((GET|POST) ok /public/|<BADREQ>)`, line) // HAProxy refuses the WebSocket without a key
	}
}
