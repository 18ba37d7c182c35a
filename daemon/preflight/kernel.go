package preflight

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/datapath/attach"
)

func kernel(_ context.Context, r *Result) error {
	release := value("/proc/sys/kernel/osrelease")
	r.Seen = "Linux " + release + " with BPF, BTF, veth and tc"
	if _, err := os.Stat("/sys/kernel/btf/vmlinux"); err != nil {
		r.fail("the kernel has no BTF: "+err.Error(), "boot a kernel with CONFIG_DEBUG_INFO_BTF=y")
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	if err != nil {
		r.fail("the kernel loads no BPF program: "+err.Error(), "run as root or in a privileged container, on a kernel with CONFIG_BPF_SYSCALL=y")
		return nil
	}
	defer program.Close()
	refuseMissing(r, release, linux.Missing())
	r.Problems = append(r.Problems, kernelLimits()...)
	if value("/proc/sys/net/core/bpf_jit_enable") == "0" {
		r.fail("the kernel's BPF compiler is off", "sysctl -w net.core.bpf_jit_enable=1")
	}
	return inNewNetns(func() { tryLink(r, program) })
}

func inNewNetns(f func()) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := netns.Get()
	if err != nil {
		return err
	}
	defer home.Close()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("make a network namespace: %w", err)
	}
	f()
	return netns.Set(home)
}

// tryLink takes the steps that attach a program to a new pod.
func tryLink(r *Result, program *ebpf.Program) {
	const index = 1000
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "host", Index: index}, PeerName: "pod"}
	qdisc := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0)}}
	filter := &netlink.BpfFilter{FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Protocol: unix.ETH_P_ALL}, Fd: program.FD(), DirectAction: true}
	if err := netlink.LinkAdd(veth); err != nil {
		r.fail("the kernel makes no veth: "+err.Error(), "modprobe veth")
	} else if err := netlink.QdiscAdd(qdisc); err != nil {
		r.fail("the kernel makes no clsact qdisc: "+err.Error(), "modprobe sch_ingress")
	} else if err := netlink.FilterAdd(filter); err != nil {
		r.fail("the kernel attaches no BPF filter: "+err.Error(), "modprobe cls_bpf")
	}
}

// minFree is the least free space of a state directory, in bytes.
const minFree = 16 << 20

func (n Node) mounts(_ context.Context, r *Result) error {
	r.Seen = "a bpffs for " + n.BPFRoot + ", and room for the state"
	if bpf.CheckFS(existing(n.BPFRoot)) != nil {
		r.fail("bpf-root "+n.BPFRoot+" is not on a bpffs", "mount -t bpf bpf "+bpf.DefaultFS+", and choose a bpf-root below it")
	}
	if n.CgroupRoot != "" {
		if _, err := attach.FindCgroup(n.CgroupRoot); err != nil {
			r.fail("socket-lb cannot work: "+err.Error(), "set cgroup-root to the path that this prints: findmnt -t cgroup2")
		}
	}
	for _, dir := range []string{n.BPFRoot, n.RunDir, n.StateDir, n.DataDir} {
		var fs unix.Statfs_t
		switch err := unix.Statfs(existing(dir), &fs); {
		case err != nil:
			r.fail(dir+" cannot be used: "+err.Error(), "namei -l "+dir)
		case fs.Flags&unix.ST_RDONLY != 0:
			r.fail(dir+" is on a read-only file system", "mount -o remount,rw $(findmnt -no TARGET -T "+existing(dir)+")")
		case fs.Blocks > 0 && fs.Bfree*uint64(fs.Bsize) < minFree:
			r.fail(fmt.Sprintf("%s has less than %d MiB free", dir, minFree>>20), "free some space; see df -h "+existing(dir))
		case dir == n.DataDir && fs.Type == unix.TMPFS_MAGIC:
			r.warn("data-dir "+dir+" is in memory, so a reboot loses the stored policies", "set data-dir to a folder on a disk")
		}
	}
	return nil
}

// existing returns an absolute path, or its nearest parent that exists.
func existing(path string) string {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return existing(filepath.Dir(path))
	}
	return path
}
