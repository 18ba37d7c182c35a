package preflight

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
)

type files = map[string]string

// fakeHost returns the root of a host with one daemon. The agent is in the namespace "node".
func fakeHost(t *testing.T, daemon, netns string, content files) string {
	root := t.TempDir()
	in := func(path string) string {
		path = filepath.Join(root, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		return path
	}
	content["proc/7/comm"] = daemon + "\n"
	for path, text := range content {
		require.NoError(t, os.WriteFile(in(path), []byte(text), 0o644))
	}
	for path, to := range (files{"proc/7/root": root, "proc/7/ns/net": netns, "proc/thread-self/ns/net": "node"}) {
		require.NoError(t, os.Symlink(to, in(path)))
	}
	return root
}

func problems(t *testing.T, root string) (all []health.Warning) {
	n := Node{Nftables: true, Pools: []upkeep.Pool{{Prefix: netip.MustParsePrefix("10.244.1.0/24")}}}
	for _, r := range run(t.Context(), n.host(root).checks()) {
		all = append(all, r.Problems...)
	}
	return all
}

func TestSoftwareOfTheHost(t *testing.T) {
	network := func(match string) files {
		return files{"etc/systemd/networkd.conf": "[Network]\nManageForeignRoutes = no", "run/systemd/network/20-all.network": "[Match]\n" + match}
	}
	const zone, strict = "etc/firewalld/zones/trusted.xml", "net.ipv4.conf.*.rp_filter = 1"
	for _, c := range []struct {
		name, daemon string
		files        files
		want         string // empty: no problem
	}{
		{"networkd by default", "systemd-network", files{"etc/systemd/networkd.conf": "[Network]\n#ManageForeignRoutes=no"}, "ManageForeignRoutes"},
		{"a masked drop-in", "systemd-network", files{"usr/lib/systemd/networkd.conf.d/a.conf": "[Network]\nManageForeignRoutes=no", "etc/systemd/networkd.conf.d/a.conf": ""}, "ManageForeignRoutes"},
		{"all Ethernet links", "systemd-network", network("Type=ether"), "/run/systemd/network/20-all.network"},
		{"two lists of names", "systemd-network", network("Name=l*\nName=en*"), "20-all.network"},
		{"physical links", "systemd-network", network("Type=ether\nKind=!*"), ""},
		{"one card", "systemd-network", network("MACAddress=02:00:00:00:00:01"), ""},
		{"persistent addresses", "systemd-udevd", files{"lib/systemd/network/99-default.link": "[Match]\nOriginalName=*\n[Link]\nMACAddressPolicy=persistent"}, ""},
		{"a fixed address", "systemd-udevd", files{"etc/systemd/network/10-a.link": "[Match]\nOriginalName=*\n[Link]\nMACAddress=02:00:00:00:00:01"}, "10-a.link"},
		{"strict new links", "systemd-udevd", files{"usr/lib/sysctl.d/50-a.conf": strict}, "rp_filter"},
		{"loose wins over strict", "systemd-udevd", files{"usr/lib/sysctl.d/50-a.conf": strict, "proc/sys/net/ipv4/conf/all/rp_filter": "2\n"}, ""},
		{"NetworkManager", "NetworkManager", files{"etc/NetworkManager/NetworkManager.conf": "[keyfile]\nunmanaged-devices=interface-name:eth1"}, "NetworkManager"},
		{"firewalld by default", "firewalld", files{}, "10.244.1.0/24"},
		{"half of the pool is trusted", "firewalld", files{zone: `<zone><source address="10.244.1.0/25"/></zone>`}, "10.244.1.0/24"},
		{"the pod network is trusted", "firewalld", files{zone: `<zone><source address="10.244.0.0/16"/></zone>`}, ""},
		{"a damaged zone", "firewalld", files{zone: "<zone"}, "trusted.xml"},
		{"a flush", "systemd", files{"etc/nftables.conf": "flush ruleset", "etc/systemd/system/sysinit.target.wants/nftables.service": ""}, "flush ruleset"},
		{"a flush of a disabled service", "systemd", files{"etc/nftables.conf": "flush ruleset"}, ""},
		{"SELinux confines", "sh", files{"sys/fs/selinux/enforce": "1", "proc/self/attr/current": "unconfined_u:unconfined_r:container_t:s0\x00"}, "container_t"},
		{"SELinux does not confine", "sh", files{"sys/fs/selinux/enforce": "1", "proc/self/attr/current": "system_u:system_r:unconfined_service_t:s0"}, ""},
		{"AppArmor", "sh", files{"proc/self/attr/apparmor/current": "docker-default (enforce)\n"}, "docker-default"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := fakeHost(t, c.daemon, "node", c.files)
			found := problems(t, root)
			if c.want == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Contains(t, found[0].Text, c.want)
			if next := found[0].Next; strings.HasPrefix(next, "mkdir") {
				write := next[:strings.LastIndex(next, "&&")] // without the reload of the daemon
				require.NoError(t, exec.Command("sh", "-c", strings.ReplaceAll(write, "/etc/", root+"/etc/")).Run())
				require.Empty(t, problems(t, root), "after %s", next)
			}
		})
	}
}

func TestAStrictFilterBesideTheTunnel(t *testing.T) {
	root := fakeHost(t, "sh", "node", files{"proc/sys/net/ipv4/conf/all/rp_filter": "1\n"})
	for tunnel, want := range map[bool]int{false: 0, true: 1} {
		var r Result
		require.NoError(t, Node{Tunnel: true, NeedsLooseFilter: tunnel}.host(root).rpFilter(t.Context(), &r))
		require.Len(t, r.Problems, want)
	}
}

func TestNetworkdMustLeaveTheRulesOfTheTunnel(t *testing.T) {
	for setting, want := range map[string]int{"": 1, "ManageForeignRoutingPolicyRules=no": 0} {
		root := fakeHost(t, "systemd-network", "node", files{"etc/systemd/networkd.conf": "[Network]\nManageForeignRoutes=no\n" + setting})
		var r Result
		require.NoError(t, Node{Tunnel: true}.host(root).networkd(tree(root), &r))
		require.Len(t, r.Problems, want)
	}
}

func TestADaemonOfAnotherNamespaceDoesNotCount(t *testing.T) {
	require.Empty(t, problems(t, fakeHost(t, "firewalld", "other", files{})))
}

func TestTheModeOfKubeProxy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path[1:]) }))
	defer server.Close()
	for _, mode := range []string{"iptables", "nftables", "ipvs"} {
		var r Result
		require.NoError(t, host{Node: Node{Kubernetes: true}, proxyMode: server.URL + "/" + mode}.kubeProxy(t.Context(), &r))
		require.Empty(t, r.Problems)
		require.Contains(t, r.Seen, mode)
	}
}

func TestFirewalldsStrictReversePathFilterIsNamedForIPv6Pools(t *testing.T) {
	n := Node{Pools: []upkeep.Pool{{Prefix: netip.MustParsePrefix("fd00:1::/64")}}}
	for setting, want := range map[string]int{"": 1, "#IPv6_rpfilter=no": 1, "IPv6_rpfilter=strict": 1, "IPv6_rpfilter=no": 0, "IPv6_rpfilter=loose": 0} {
		root := fakeHost(t, "firewalld", "node", files{
			"etc/firewalld/zones/trusted.xml": `<zone><source address="fd00:1::/64"/></zone>`, "etc/firewalld/firewalld.conf": setting})
		var found []health.Warning
		for _, r := range run(t.Context(), n.host(root).checks()) {
			found = append(found, r.Problems...)
		}
		require.Len(t, found, want, setting)
	}
}
