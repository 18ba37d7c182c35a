package chained

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/test/box"
)

// heldCall is struct seccomp_notif.
type heldCall struct {
	id            uint64
	thread, flags uint32
	number, arch  uint32
	instruction   uint64
	args          [6]uint64
}

// callAnswer is struct seccomp_notif_resp.
type callAnswer struct {
	id    uint64
	value int64
	errno int32 // negative
	flags uint32
}

// startOnSmallKernel starts a command for which the kernel has conntrack, but neither nftables nor
// CONFIG_INET_DIAG_DESTROY. A plain seccomp filter cannot tell netlink's messages apart, so the test looks at each.
func (n *node) startOnSmallKernel(cmd *exec.Cmd) {
	n.t.Helper()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_SENDTO, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_SENDMSG, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	var listener uintptr
	require.NoError(n.t, n.Node().Do(func() error {
		runtime.LockOSThread() // once more, so that no other goroutine gets the thread with the filter
		var errno unix.Errno
		listener, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
			unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
		if errno != 0 {
			return errno
		}
		return cmd.Start()
	}))

	var ended atomic.Bool
	var group sync.WaitGroup
	group.Go(func() {
		for !ended.Load() && answerCall(listener) {
		}
	})
	n.t.Cleanup(func() {
		ended.Store(true)
		group.Wait()
		require.NoError(n.t, unix.Close(int(listener)))
	})
}

// answerCall waits a moment for a call. It reports whether more can come.
func answerCall(listener uintptr) bool {
	ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	_, _ = unix.Poll(ready, 100) // an interruption leaves no events
	if ready[0].Revents&unix.POLLIN == 0 {
		return ready[0].Revents == 0
	}

	// Both requests fail if a signal has interrupted the caller, who then calls again.
	var call heldCall
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno == 0 {
		answer := call.answer()
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
	}
	return true
}

// answer refuses the destruction of a socket. It sends a request for nftables to a subsystem that does not
// exist, so that the real kernel answers it.
func (c heldCall) answer() callAnswer {
	const (
		iovOffset   = 16 // in struct msghdr
		typeOffset  = 4  // in struct nlmsghdr
		diagRequest = unix.NLMSG_HDRLEN + 56
		noSubsystem = 0xff00
	)

	goOn := callAnswer{id: c.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", c.thread), os.O_RDWR, 0)
	if err != nil {
		return goOn
	}
	defer func() { _ = memory.Close() }()
	read := func(address uint64) []byte {
		b := make([]byte, 8)
		_, _ = memory.ReadAt(b, int64(address)) // zeros match no request
		return b
	}

	order := binary.NativeEndian
	message, size := c.args[1], c.args[2]
	if c.number == unix.SYS_SENDMSG {
		iov := order.Uint64(read(message + iovOffset))
		message, size = order.Uint64(read(iov)), order.Uint64(read(iov+8))
	}

	header := read(message)
	switch kind := order.Uint16(header[typeOffset:]); {
	case uint64(order.Uint32(header)) != size: // no request of netlink
	case kind == nl.SOCK_DESTROY && size == diagRequest:
		return callAnswer{id: c.id, errno: -int32(unix.EOPNOTSUPP)}
	case kind>>8 == unix.NFNL_SUBSYS_NFTABLES:
		_, _ = memory.WriteAt(order.AppendUint16(nil, kind|noSubsystem), int64(message+typeOffset))
	}
	return goOn
}

func TestWeirComesAndGoesOnAKernelWithoutNftablesAndSocketDestruction(t *testing.T) {
	n := startWithoutWeir(t, routed)
	idle := n.openAllowed()
	n.awaitAddresses()
	before := n.footprint()

	var log bytes.Buffer
	agent := n.agentCommand(append(n.Record.AgentArgs, "--chained-mode=enforce")...)
	agent.Stderr = &log
	n.startOnSmallKernel(agent)
	require.NoError(t, box.WaitReady(n.Socket()))
	exchangeAll(t, n.untracked)
	idle = slices.Concat(idle, n.openAllowed(), datagramFlows(t, n.client, n.serverIPs, 80, n.server, 8080))
	proxied := n.openProxied()
	require.Regexp(t, `^clients-as-nodes: .*the kernel has no nftables\n$`, n.Warnings(t), "the only warning")

	require.NoError(t, agent.Process.Signal(unix.SIGTERM))
	require.NoError(t, agent.Wait(), "%s", &log)

	var out bytes.Buffer
	cleanUp := n.cleanUpCommand()
	cleanUp.Stdout = &out
	cleanUp.Stderr = &out
	n.startOnSmallKernel(cleanUp)
	require.NoError(t, cleanUp.Wait(), "%s", &out)
	require.Contains(t, out.String(), "the kernel has no nftables")
	require.Contains(t, out.String(), "operation not supported")

	exchangeAll(t, idle)
	requireEnded(t, proxied)
	require.Equal(t, before, n.footprint())
	require.Empty(t, n.linksWithPrograms())
}
