package hostpolicy

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

// patience bounds the wait for something that must happen.
const patience = time.Minute

var (
	ssh     = lab.Port{Proto: types.ProtoTCP, Port: 22}
	web     = lab.Port{Proto: types.ProtoTCP, Port: 80}
	ntp     = lab.Port{Proto: types.ProtoUDP, Port: 123}
	ports   = []lab.Port{ssh, web, ntp}
	outside = lab.Host{Name: "outside", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.9"), netip.MustParseAddr("2001:db8::9")}, Ports: ports}
)

func hostPolicy(selector, rules string) string {
	return fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: host}, spec: {nodeSelector: %s, %s}}\n", selector, rules)
}

// end is a pod, node or outside host. Its addresses are IPv4 first, then IPv6.
type end struct {
	ns    lab.Netns
	addrs []netip.Addr
}

// flows returns a probe for each port and family.
func flows(from, to end, ports ...lab.Port) (out []lab.Result) {
	for _, p := range ports {
		for i, dst := range to.addrs {
			out = append(out, lab.Result{From: lab.Source{Netns: from.ns},
				Flow: lab.Flow{Proto: p.Proto, Src: netip.AddrPortFrom(from.addrs[i], 0), Dst: netip.AddrPortFrom(dst, p.Port)}})
		}
	}
	return out
}

func answered(t *testing.T, probes ...[]lab.Result) (out []lab.Flow) {
	results := slices.Concat(probes...)
	require.NoError(t, lab.SendProbes(t.Context(), results, lab.ProbeOptions{}))
	for _, r := range results {
		if r.Err == nil {
			out = append(out, r.Flow)
		}
	}
	return out
}

func allowed(t *testing.T, b *box.Box, probes ...[]lab.Result) {
	t.Helper()
	for _, p := range slices.Concat(probes...) {
		b.Eventually(fmt.Sprintf("%v is answered", p.Flow), func() bool { return answered(t, []lab.Result{p}) != nil })
	}
}

func denied(t *testing.T, probes ...[]lab.Result) {
	t.Helper()
	require.Empty(t, answered(t, probes...))
}

// gateway is the node of a pod, at the addresses from which its servers answer the pod.
func gateway(b *box.Box, pod end) end {
	out := end{ns: b.Node()}
	for _, a := range pod.addrs {
		out.addrs = append(out.addrs, netip.PrefixFrom(a, a.BitLen()-8).Masked().Addr().Next())
	}
	return out
}

// dial opens a connection in each family, until the test ends.
func dial(t *testing.T, from, to end, p lab.Port) (out []net.Conn) {
	t.Helper()
	for _, dst := range to.addrs {
		require.NoError(t, from.ns.Do(func() error {
			c, err := net.DialTimeout(strings.ToLower(p.Proto.String()), netip.AddrPortFrom(dst, p.Port).String(), patience)
			if err == nil {
				out = append(out, c)
				t.Cleanup(func() { c.Close() })
			}
			return err
		}))
	}
	return out
}

// echo sends bytes on each connection, and waits until they are back.
func echo(size int, conns ...net.Conn) error {
	for _, c := range conns {
		c.SetDeadline(time.Now().Add(patience))
		if _, err := c.Write(make([]byte, size)); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, make([]byte, size)); err != nil {
			return err
		}
	}
	return nil
}

// run returns the output of a command in a namespace, whatever its exit code is.
func run(ns lab.Netns, command ...string) string {
	out, err := box.OutputIn(ns, exec.Command(command[0], command[1:]...))
	return fmt.Sprint(out, err)
}

func weir(t *testing.T, b *box.Box, args ...string) string {
	return run(b.Node(), append([]string{box.Binary(t, "weir"), "--socket", b.Socket()}, args...)...)
}

// says waits until a command prints all the parts, and logs its output.
func says(t *testing.T, b *box.Box, command string, parts ...string) {
	t.Helper()
	var out string
	defer func() {
		lines := strings.Split(out, "\n")
		t.Logf("weir %s\n%s", command, strings.Join(lines[:min(len(lines), 12)], "\n"))
	}()
	b.Eventually(fmt.Sprintf("weir %s says %q", command, parts), func() bool {
		out = weir(t, b, strings.Fields(command)...)
		return !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(out, p) })
	})
}
