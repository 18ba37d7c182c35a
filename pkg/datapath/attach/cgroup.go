package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

var cgroupHooks = map[string]ebpf.AttachType{
	"connect4": ebpf.AttachCGroupInet4Connect, "connect6": ebpf.AttachCGroupInet6Connect,
	"sendmsg4": ebpf.AttachCGroupUDP4Sendmsg, "sendmsg6": ebpf.AttachCGroupUDP6Sendmsg,
	"recvmsg4": ebpf.AttachCGroupUDP4Recvmsg, "recvmsg6": ebpf.AttachCGroupUDP6Recvmsg,
	"getpeername4": ebpf.AttachCgroupInet4GetPeername, "getpeername6": ebpf.AttachCgroupInet6GetPeername,
	"release": ebpf.AttachCgroupInetSockRelease,
}

// Cgroup is a cgroup of version 2.
type Cgroup struct {
	Path string
	id   uint64
}

// FindCgroup returns the cgroup at dir, or at dir/unified on a host that also has cgroup v1.
func FindCgroup(dir string) (Cgroup, error) {
	for _, path := range []string{dir, filepath.Join(dir, "unified")} {
		var system unix.Statfs_t
		var file unix.Stat_t
		if unix.Statfs(path, &system) == nil && system.Type == unix.CGROUP2_SUPER_MAGIC && unix.Stat(path, &file) == nil {
			return Cgroup{path, file.Ino}, nil
		}
	}
	return Cgroup{}, fmt.Errorf("there is no cgroup v2 at %s", dir)
}

// IsRoot reports whether the cgroup holds all processes of the host. The top of a container's
// cgroup namespace does not.
func (c Cgroup) IsRoot() bool { return c.id == 1 }

// HoldsNode reports whether the cgroup holds all processes of the node. If the node is itself a
// container, that is the top of its mounted hierarchy. The top that an ordinary container sees
// differs in that it has no cgroups below it.
func (c Cgroup) HoldsNode() bool {
	var s unix.Statx_t
	return c.IsRoot() || unix.Statx(unix.AT_FDCWD, c.Path, 0, unix.STATX_NLINK, &s) == nil && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && s.Nlink > 2
}

// Attach makes the link dir/hook run the program with this id on the cgroup. hook is a name
// such as connect4. A link that is right stays as it is; one to another cgroup is replaced.
func (c Cgroup) Attach(dir, hook string, program *ebpf.Program, id uint32) (changed bool, err error) {
	if changed, err = c.attach(filepath.Join(dir, hook), cgroupHooks[hook], program, ebpf.ProgramID(id)); err != nil {
		return false, fmt.Errorf("attach to the hook %s of %s: %w", hook, c.Path, err)
	}
	return changed, nil
}

func (c Cgroup) attach(pin string, hook ebpf.AttachType, program *ebpf.Program, id ebpf.ProgramID) (changed bool, err error) {
	if old, err := link.LoadPinnedLink(pin, nil); err == nil {
		defer old.Close()
		info, err := old.Info()
		switch {
		case err != nil:
			return false, err
		case info.Cgroup() == nil || info.Cgroup().CgroupId != c.id:
		case info.Program == id:
			return false, nil
		default:
			return true, old.Update(program)
		}
	}
	l, err := link.AttachCgroup(link.CgroupOptions{Path: c.Path, Attach: hook, Program: program})
	if err != nil {
		return false, err
	}
	defer l.Close()
	if err := os.Remove(pin); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return true, l.Pin(pin)
}
