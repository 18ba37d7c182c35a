package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// podman runs podman inside a node's network namespace, in a mount namespace
// of its own in which nothing is seen of the host's containers, nor left behind there.
// (What "ip netns exec" makes would hide the bpffs.)
type podman struct {
	t      *testing.T
	b      *box.Box
	dir    string
	mounts string // the mount namespace
	env    []string
}

// podmanHides are the places that a podman keeps to itself.
var podmanHides = []string{"/run/libpod", "/run/netns", "/run/containers", "/run/crun", "/var/lib/containers", "/var/lib/cni", "/dev/shm"}

// newPodman prepares a network for each list of labels, by its name, and a root file
// system with busybox.
func newPodman(t *testing.T, b *box.Box, networks map[string]map[string]string) *podman {
	t.Helper()
	dir, err := os.MkdirTemp("/run", "weir-podman-") // short: conmon's sockets lie below
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	p := &podman{t: t, b: b, dir: dir}
	p.write("containers.conf", fmt.Sprintf(`[containers]
cgroups = "disabled"
[network]
network_backend = "cni"
cni_plugin_dirs = [%q, "/usr/lib/cni"]
network_config_dir = %q
[engine]
runtime = "crun"
cgroup_manager = "cgroupfs"
events_logger = "none"
`, filepath.Dir(b.Record.Plugin), filepath.Join(dir, "net.d")))
	for name, labels := range networks {
		var list []map[string]string
		for k, v := range labels {
			list = append(list, map[string]string{"key": k, "value": v})
		}
		text, err := json.Marshal(map[string]any{"cniVersion": "1.0.0", "name": name, "plugins": []any{
			map[string]any{"type": "weir-cni", "runDir": filepath.Join(b.Dir(), "run"), "capabilities": map[string]bool{"ips": true, "mac": true},
				"args": map[string]any{"cni": map[string]any{"labels": list}}},
			map[string]any{"type": "portmap", "capabilities": map[string]bool{"portMappings": true}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		p.write("net.d/"+name+".conflist", string(text))
	}
	p.fill("rootfs")
	p.env = append(os.Environ(), "CONTAINERS_CONF="+filepath.Join(dir, "containers.conf"), "PODMAN_IGNORE_CGROUPSV1_WARNING=1")
	p.hold()
	return p
}

func (p *podman) write(name, text string) {
	p.t.Helper()
	path := filepath.Join(p.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// fill makes a root file system of busybox alone.
func (p *podman) fill(name string) {
	p.t.Helper()
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		p.t.Fatal(err)
	}
	text, err := os.ReadFile(busybox)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, d := range []string{"etc", "proc", "sys", "dev", "run", "tmp"} {
		if err := os.MkdirAll(filepath.Join(p.dir, name, d), 0o755); err != nil {
			p.t.Fatal(err)
		}
	}
	p.write(name+"/bin/busybox", string(text))
	if err := os.Chmod(filepath.Join(p.dir, name, "bin/busybox"), 0o755); err != nil {
		p.t.Fatal(err)
	}
}

// hold starts a process that keeps the mount namespace. crun takes no hierarchies of
// cgroups side by side, so there it sees none.
func (p *podman) hold() {
	p.t.Helper()
	script := "set -e\nmount --make-rprivate /\numount -l /sys/fs/cgroup\nmount -t tmpfs none /sys/fs/cgroup\n"
	for _, d := range podmanHides {
		if _, err := os.Stat(d); err != nil {
			if err := os.Mkdir(d, 0o755); err != nil {
				p.t.Fatal(err)
			}
			p.t.Cleanup(func() { _ = os.Remove(d) })
		}
		script += "mount -t tmpfs none " + d + "\n"
	}
	cmd := exec.Command("unshare", "-m", "sh", "-c", script+"echo ready\nexec sleep infinity")
	out, err := cmd.StdoutPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	line := make([]byte, 6)
	if n, err := out.Read(line); err != nil || string(line[:n]) != "ready\n" {
		p.t.Fatalf("a mount namespace for podman: %q, %v", line[:n], err)
	}
	p.mounts = fmt.Sprintf("/proc/%d/ns/mnt", cmd.Process.Pid)
}

// try runs a command of podman and returns what it wrote.
func (p *podman) try(ctx context.Context, words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	storage := []string{"--mount=" + p.mounts, apiserver.Program("podman"), "--root", filepath.Join(p.dir, "root"), "--runroot", filepath.Join(p.dir, "runroot"), "--storage-driver", "vfs"}
	cmd := exec.CommandContext(ctx, "nsenter", append(storage, words...)...)
	cmd.Env, cmd.WaitDelay = p.env, time.Second
	var out []byte
	err := p.b.Node().Do(func() (err error) { out, err = cmd.CombinedOutput(); return err })
	return strings.TrimSpace(string(out)), err
}

func (p *podman) must(words ...string) string {
	p.t.Helper()
	out, err := p.try(p.t.Context(), words...)
	if err != nil {
		p.t.Fatalf("podman %s: %v: %s", strings.Join(words, " "), err, out)
	}
	return out
}

// words are those of "podman run" for a command of busybox. podman raises limits that
// a container of its own may not.
func (p *podman) words(options []string, command ...string) []string {
	words := []string{"run", "--ulimit", "nofile=1024:1024", "--ulimit", "nproc=1024:1024"}
	return slices.Concat(words, options, []string{"--rootfs", filepath.Join(p.dir, "rootfs"), "/bin/busybox"}, command)
}

// run runs a command of busybox in a container that is gone afterwards.
func (p *podman) run(options []string, command ...string) (string, error) {
	return p.try(p.t.Context(), p.words(append([]string{"--rm"}, options...), command...)...)
}

// standing is a container that stays, as podman and its own namespace tell of it.
type standing struct {
	lab.AttachedPod
	mac string
}

// stay starts a container that does nothing until the test ends.
func (p *podman) stay(name, network string, options ...string) standing {
	p.t.Helper()
	options = append([]string{"-d", "--name", name, "--network", network}, options...)
	id := p.must(p.words(options, "sleep", "1000")...)
	p.t.Cleanup(func() { p.remove(name) })
	c := standing{AttachedPod: lab.AttachedPod{Pod: lab.Pod{Namespace: "default", Name: name}, ContainerID: id}}
	var said []struct {
		State           struct{ Pid int }
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress, GlobalIPv6Address, MacAddress string }
		}
	}
	if err := json.Unmarshal([]byte(p.must("inspect", name)), &said); err != nil {
		p.t.Fatal(err)
	}
	n := said[0].NetworkSettings.Networks[network]
	for _, a := range []string{n.IPAddress, n.GlobalIPv6Address} {
		addr, err := netip.ParseAddr(a)
		if err != nil {
			p.t.Fatalf("podman inspect %s: %v: %+v", name, err, n)
		}
		c.Addresses = append(c.Addresses, addr)
	}
	c.mac, c.Netns = n.MacAddress, lab.Netns(fmt.Sprintf("/proc/%d/ns/net", said[0].State.Pid))
	return c
}

func (p *podman) remove(name string) {
	p.t.Helper()
	if out, err := p.try(context.Background(), "rm", "-f", "-t", "0", name); err != nil {
		p.t.Errorf("podman rm %s: %v: %s", name, err, out)
	}
}

// device is what a container's namespace says of its eth0: the MAC and the addresses
// that are not link-local.
func device(t *testing.T, ns lab.Netns) (mac string, addrs []netip.Addr) {
	t.Helper()
	err := ns.Do(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		mac = link.Attrs().HardwareAddr.String()
		list, err := netlink.AddrList(link, netlink.FAMILY_ALL)
		for _, a := range list {
			if addr, _ := netip.AddrFromSlice(a.IP); !addr.IsLinkLocalUnicast() {
				addrs = append(addrs, addr.Unmap())
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return mac, addrs
}

// answerNames serves DNS inside a namespace: every name has these two addresses.
func answerNames(t *testing.T, ns lab.Netns, four, six netip.Addr) {
	t.Helper()
	for _, network := range []string{"udp4", "udp6"} {
		var conn *net.UDPConn
		err := ns.Do(func() (err error) {
			conn, err = net.ListenUDP(network, &net.UDPAddr{Port: 53})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		go func() {
			buf := make([]byte, 512)
			for {
				n, from, err := conn.ReadFromUDPAddrPort(buf)
				if err != nil {
					return
				}
				if answer := answerName(buf[:n], four, six); answer != nil {
					_, _ = conn.WriteToUDPAddrPort(answer, from)
				}
			}
		}()
	}
}

// answerName makes the answer to a query of one question (RFC 1035, section 4.1).
func answerName(query []byte, four, six netip.Addr) []byte {
	const header = 12
	end := bytes.IndexByte(query[min(header, len(query)):], 0) + header + 1 + 4
	if len(query) < end || end < header+5 {
		return nil
	}
	out := append([]byte{query[0], query[1], 0x84, 0, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:end]...)
	kind, data := binary.BigEndian.Uint16(query[end-4:]), four.AsSlice()
	switch kind {
	case 1: // A
	case 28: // AAAA
		data = six.AsSlice()
	default:
		return out
	}
	out[7] = 1
	out = append(out, 0xc0, header, 0, byte(kind), 0, 1, 0, 0, 0, 60, 0, byte(len(data)))
	return append(out, data...)
}
