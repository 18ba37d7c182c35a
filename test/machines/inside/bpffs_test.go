//go:build machines

package inside

import (
	"errors"
	"os"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func (s *shop) checkSecondBPFFS(t *testing.T) {
	s.connect(t, virtio, virtio)
	s.checkTraffic(t)
	before := s.countPrograms(t)
	require.NoError(t, s.n1.StopAgent()) // n2 sees the mount while it runs
	require.NoError(t, unix.Mount("bpf", bpffs, "bpf", 0, ""))
	restart(t, s.n1)
	restart(t, s.n2)
	s.checkTraffic(t)
	t.Run("host policy", s.checkHostPolicy)
	for place, count := range s.countPrograms(t) {
		require.LessOrEqual(t, count, before[place], "programs on %s", place)
	}
}

// countPrograms counts the programs on the devices of both nodes, and on one socket hook.
func (s *shop) countPrograms(t *testing.T) map[string]int {
	counts := map[string]int{}
	query := func(name string, target int, hook ebpf.AttachType) error {
		attached, err := link.QueryPrograms(link.QueryOptions{Target: target, Attach: hook})
		if err == nil {
			counts[name] += len(attached.Programs)
		}
		return err
	}
	cgroup, err := os.Open("/sys/fs/cgroup")
	require.NoError(t, err)
	defer func() { _ = cgroup.Close() }()
	require.NoError(t, query("sockets", int(cgroup.Fd()), ebpf.AttachCGroupInet4Connect))
	hasTCX := !isLinux61(t)
	for _, node := range s.Nodes() {
		require.NoError(t, node.Node().Do(func() error {
			devices, err := netlink.LinkList()
			for _, device := range devices {
				name := node.Record.NodeName + "/" + device.Attrs().Name
				for parent, hook := range map[uint32]ebpf.AttachType{netlink.HANDLE_MIN_INGRESS: ebpf.AttachTCXIngress, netlink.HANDLE_MIN_EGRESS: ebpf.AttachTCXEgress} {
					filters, listErr := netlink.FilterList(device, parent)
					counts[name] += len(filters)
					err = errors.Join(err, listErr)
					if hasTCX {
						err = errors.Join(err, query(name, device.Attrs().Index, hook))
					}
				}
			}
			return err
		}))
	}
	require.NotZero(t, counts["n2/node2"])
	return counts
}
