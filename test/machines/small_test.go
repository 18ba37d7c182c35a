//go:build machines

package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestSmallGuests(t *testing.T) {
	for _, c := range []struct {
		kernel, arch string
		short        bool
	}{{"6.1", "amd64", testing.Short()}, {"6.12", "amd64", testing.Short()}, {"6.12", "arm64", true}} {
		t.Run(c.kernel+"-"+c.arch, func(t *testing.T) {
			env := testutils.Kernel(t)
			cards := make([]Card, 8)
			for i := range cards {
				cards[i].Tap = fmt.Sprint("tap", i)
			}
			if !c.short {
				cards[7].Model = "vmxnet3"
			}
			g := startSmallGuest(t, GuestConfig{Netns: env.Netns, Kernel: c.kernel, Arch: c.arch, Cards: cards})
			g.Run(t, "modprobe -a vmxnet3 sctp br_netfilter; modprobe bonding max_bonds=0")
			for cable := range len(cards) / 2 {
				g.layCable(t, cable)
			}
			g.runInside(t, "test/machines/inside", fmt.Sprintf("-test.short=%t -test.run=%q", c.short, "/("+os.Getenv("FOCUS")+")"))
		})
	}
}

func TestChainedGuest(t *testing.T) {
	t.Run("6.1-chained-amd64", func(t *testing.T) {
		env := testutils.Kernel(t)
		g := startSmallGuest(t, GuestConfig{Netns: env.Netns, Kernel: "6.1", Arch: "amd64", Packages: []string{"containernetworking-plugins", "ipvsadm"}})
		g.Run(t, "modprobe -a br_netfilter ip_vs_rr nf_conntrack_netlink; modprobe dummy numdummies=0")
		t.Setenv("WEIR_TIMEOUT_FACTOR", fmt.Sprint(int(box.Scaled(20)))) // these tests have the limits of a real processor
		g.runInside(t, "test/chained", `-test.run="BesideIPVS|StatefulFilters"`)
	})
}

// layCable joins a pair of cards, and names them switchN and nodeN. Like a wire, the host passes
// only whole frames with finished checksums; otherwise the guest would never check one.
func (g *Guest) layCable(t *testing.T, number int) {
	cable := fmt.Sprint("cable", number)
	onHost(t, "ip", "link", "add", cable, "up", "type", "bridge", "ageing_time", "0", "mcast_snooping", "0")
	t.Cleanup(func() { onHost(t, "ip", "link", "del", cable) })
	for i, end := range []string{"switch", "node"} {
		index := 2*number + i
		onHost(t, "ip", "link", "set", g.config.Cards[index].Tap, "master", cable)
		onHost(t, "ethtool", "-K", g.config.Cards[index].Tap, "tx", "off")
		g.Run(t, fmt.Sprintf("ip link set eth%d name %s%d", index, end, number))
	}
}

func treePath(t *testing.T, path string) string {
	path, err := filepath.Abs(filepath.Join("../..", path))
	require.NoError(t, err)
	return path
}

// startSmallGuest starts a guest that sees the source tree, and has the node's programs in its PATH.
func startSmallGuest(t *testing.T, config GuestConfig) *Guest {
	config.Shares = append(config.Shares, treePath(t, "."))
	config.Prepare = func(root string) {
		for name, source := range map[string]string{"weir": "cmd/weir", "weir-agent": "daemon", "weir-proxy": "proxy", "weir-cni": "plugins/weir-cni"} {
			if target := filepath.Join(root, "usr/bin", name); config.Arch == runtime.GOARCH {
				onHost(t, "cp", treePath(t, "bin/"+name), target)
			} else {
				compile(t, config.Arch, "build", "-o", target, treePath(t, source))
			}
		}
	}
	return StartGuest(t, config)
}

// compile runs the go command. For another processor it has the flags of a release, to share its build cache.
func compile(t *testing.T, arch, verb string, args ...string) {
	command := []string{"go", verb}
	if arch != runtime.GOARCH {
		command = []string{"env", "CGO_ENABLED=0", "GOARCH=" + arch, "go", verb, "-trimpath"}
	}
	onHost(t, inFirstNetns(slices.Concat(command, []string{"-ldflags=-s -w"}, args)...)...)
}

// runInside compiles the tests of any package of the tree, and runs them in a small guest.
func (g *Guest) runInside(t *testing.T, pkg, flags string) {
	compile(t, g.config.Arch, "test", "-c", "-vet=off", "-tags=machines", "-o", g.file("test"), treePath(t, pkg))
	out, err := g.Try(time.Hour, fmt.Sprintf(`uname -rm; cp /exchange/test /tmp/test; cd %q
		WEIR_KERNEL_TESTS=1 WEIR_TIMEOUT_FACTOR=%q /tmp/test -test.v -test.failfast %s`, treePath(t, pkg), os.Getenv("WEIR_TIMEOUT_FACTOR"), flags))
	t.Log(out)
	require.NoError(t, err)
	require.Contains(t, out, "--- PASS", "no test has run")
}
