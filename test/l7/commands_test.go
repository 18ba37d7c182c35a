package l7

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/test/box"
)

func (l *namesLab) commands(t *testing.T) {
	addr := l.lookUp(t, siteName(40))[0].String()
	stations, err := l.Agent.EndpointTimeline(t.Context(), "pod-name:t/client")
	assert.NoError(t, err)
	assert.Regexp(t, `redirect.*fqdn.*policy\.swap`, stations)
	stations, err = l.Agent.EndpointTimeline(t.Context(), "pod-name:t/neighbour")
	assert.NoError(t, err)
	assert.NotRegexp(t, "fqdn", stations)
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"fqdn list", `\*\.ok\.test +[1-9].*CiliumNetworkPolicy t/client`, 0},
		{"fqdn cache", `n40.ok.test +` + addr + ` .* \*\.ok\.test`, 0},
		{"fqdn get " + addr, "n40.ok.test", 0},
		{"fqdn get n41.ok.test -o json", `^\[\]`, 1},
		{"why t/client " + addr + ":81", "counts as n40.ok.test", 0},
		{"why t/client n40.ok.test:80 --http /ok/x --host server", `allow in the HTTP proxy by .*egress.1..toPorts.1.`, 0},
		{"why t/client n40.ok.test:80 --http /ok/x --host other", "no HTTP rule matches", 1},
		{"why t/client n41.ok.test:81", "knows no address of this name", 2},
		{"why t/client t/dns:53/UDP --dns secret.test", "no DNS rule matches", 1},
	} {
		assert.Regexp(t, c.want, l.weir(t, c.args, c.code), c.args)
	}
}

const anyCode = -1

// weir runs the command, checks its exit code, and returns all of its output.
func (l *namesLab) weir(t *testing.T, args string, code int) string {
	weir := exec.CommandContext(t.Context(), box.Binary(t, "weir"), append([]string{"--socket", l.Socket()}, strings.Fields(args)...)...)
	out, _ := weir.CombinedOutput()
	if code != anyCode {
		assert.Equal(t, code, weir.ProcessState.ExitCode(), "%s: %s", args, out)
	}
	return string(out)
}

func (l *namesLab) rewrittenSelector(t *testing.T) {
	to := netip.AddrPortFrom(l.lookUp(t, "n5.other.test.")[0], 82)
	c := connect(t, l.client.Netns, "tcp", to)
	requireAlive(t, c)
	l.apply(strings.Replace(nameRules, "matchName: n5.other.test", "matchPattern: n5.othe*.test", 1))
	connect(t, l.client.Netns, "tcp", to) // on a busy machine the refresh may be late
	requireAlive(t, c)
	l.apply(nameRules)
}
