package routes

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestACIDROfOneLinkLocalAddressMatchesTheNode(t *testing.T) {
	const group = "{apiVersion: cilium.io/v2alpha1, kind: CiliumCIDRGroup, metadata: {name: cache}, spec: {externalCIDRs: [169.254.20.10/32]}}\n"
	env := testutils.Kernel(t, testutils.Tool("ip"))
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, IPv6: "none", Files: map[string]string{"pod.yaml": box.PodYAML("t", "a", "", ""), "group.yaml": group}})
	cache := netip.MustParseAddr("169.254.20.10")
	box.Sh(t, b.Node(), "ip address add %s dev lo", cache)
	b.Serve(b.Node(), tcp80)
	pod := b.Add(lab.Pod{Namespace: "t", Name: "a", Ports: ports})

	for _, c := range []struct {
		rules           string
		packet, offline bool // allowed; they differ only as the manual says
	}{
		{"egress: [{toEntities: [host]}]", true, false},
		{"egress: [{toEntities: [world]}, {toCIDR: [169.254.20.0/24, 169.254.20.11/32]}]", false, true},
		{"egress: [{toCIDR: [169.254.20.10/32]}]", true, true},
		{"egress: [{toEntities: [all]}], egressDeny: [{toCIDR: [169.254.20.10]}]", false, false},
		{"egress: [{toCIDRSet: [{cidr: 169.254.20.10/32}]}]", true, true},
		{"ingress: [{fromEntities: [all]}], ingressDeny: [{fromCIDR: [169.254.20.10/32]}]", false, false},
		{"egress: [{toCIDRSet: [{cidrGroupRef: cache}]}]", true, true},
	} {
		b.Write("policy.yaml", policyOf("a", c.rules))
		b.InForce(1)
		ns, src, dst, from, to := pod.Netns, pod.Addresses[0], cache, "t/a", cache.String()
		if strings.HasPrefix(c.rules, "ingress") {
			ns, src, dst, from, to = b.Node(), dst, src, to, from
		}
		require.Equal(t, c.packet, b.Try(ns, src, dst, tcp80) == nil, "packet under %s", c.rules)
		require.Equal(t, c.packet, allows(t, "--socket", b.Socket(), "why", from, to+":80"), "weir why under %s", c.rules)
		require.Equal(t, c.offline, allows(t, "policy", "explain", "-f", b.Source, from, to+":80"), "weir policy explain under %s", c.rules)
	}
	require.Error(t, b.Try(pod.Netns, pod.Addresses[0], b.Record.NodeAddrs[0], tcp80), "the node's other addresses stay closed")
}

// allows runs a command of weir whose exit code is a verdict.
func allows(t *testing.T, args ...string) bool {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), box.Binary(t, "weir"), args...)
	out, err := cmd.CombinedOutput()
	require.Contains(t, []int{0, 1}, cmd.ProcessState.ExitCode(), "weir %v: %v\n%s", args, err, out)
	return err == nil
}
