package ops

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestTheImageDrivesPodsUnderRunc(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("runc"), testutils.Tool("systemctl"))
	m := boot(t)
	r := box.Runtime{Dir: m.dir, Enter: m.enter, Paths: map[string]string{"weir": m.dir + "/settings"}}
	for _, v := range box.PodOf(t, "weir").Volumes {
		if path := v.HostPath.Path; path != "" {
			m.sh("mkdir -p " + path)
			r.Paths[path] = path
		}
	}
	r.Load(t, box.Binary(t, "weir"), box.Binary(t, "weir-agent"), box.Binary(t, "weir-cni"), box.Binary(t, "weir-proxy"))
	require.Empty(t, m.sh("find rootfs -perm /6000"), "G25: nothing is setuid")

	// A folder replaces the API server; test/kube has a real one.
	var settings struct{ Data map[string]string }
	box.Manifest(t, "ConfigMap", "weir", &settings)
	m.sh("mkdir -p settings/objects; ln -sf /usr/lib/cni/portmap /opt/cni/bin/; sysctl -w net.ipv4.ip_forward=0")
	m.write("settings/weir.yaml", strings.NewReplacer("in-cluster: true", "source-dir: /etc/weir/objects", "ipam: kubernetes", "", "identity-store: crd", "", "routing: auto", "routing: vxlan").Replace(settings.Data["weir.yaml"]))
	m.write("settings/objects/bank.yaml", objects+"---\n"+httpPolicy)
	const files = "find /run/weir /var/lib/weir /etc/cni/net.d /opt/cni/bin | sort"
	clean := m.state() + m.sh(files)

	proxy := r.Start(t, "weir-proxy", "proxy")
	start := func() *box.Container {
		require.NoError(t, r.Start(t, "weir", "install-cni").Wait())
		agent := r.Start(t, "weir", "agent")
		m.until("rootfs/bin/weir status --wait 10s || [ $? = 1 ]")
		return agent
	}
	agent := start()
	require.Empty(t, m.sh("find /opt/cni/bin -perm /6000"), "G25: the installed plugin is not setuid")
	vault, check := m.traffic()
	require.NoError(t, agent.Signal(syscall.SIGKILL))
	require.Error(t, agent.Wait())
	agent = start()
	m.awaitProxy(vault)
	m.add("late")
	out, err := agent.Exec("weir", "endpoint", "list")
	require.NoError(t, err)
	require.Equal(t, 4, strings.Count(out, "bank/"), out)
	require.NoError(t, agent.Signal(syscall.SIGTERM))
	require.NoError(t, agent.Wait())
	check()

	// The value 3 is NET_ADDR_SET: systemd-udevd applies no MACAddressPolicy to such a link.
	require.Equal(t, "3", m.sh("sort -u /sys/class/net/lxc[0-9a-f]*/addr_assign_type"))

	require.NoError(t, proxy.Signal(syscall.SIGKILL))
	require.Error(t, proxy.Wait())
	for _, c := range box.PodOf(t, "weir-uninstall").InitContainers {
		require.NoError(t, r.Start(t, "weir-uninstall", c.Name).Wait())
	}
	require.Equal(t, clean, m.state()+m.sh(files))
}

func TestG21NoLastingContainerMountsThePluginFolder(t *testing.T) {
	for _, name := range []string{"weir", "weir-proxy", "weir-uninstall"} {
		pod := box.PodOf(t, name)
		require.False(t, pod.HostPID, name)
		require.NotEmpty(t, pod.Containers)
		for _, c := range pod.Containers {
			for _, m := range c.VolumeMounts {
				source := strings.TrimSuffix(pod.Source(m.Name), "/") + "/"
				require.False(t, pod.Source(m.Name) != "" && strings.HasPrefix("/opt/cni/bin/weir-cni/", source), "%s mounts %s", c.Name, source)
			}
		}
	}
}
