package connections

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// Link is a link in another network namespace.
type Link struct {
	Netns string // path
	Kind  string // as "ip link" names it
	Addrs []netip.Addr
	Pod   VethEnd
	Host  VethEnd // zero unless the link is a veth with its peer in the caller's namespace
}

// VethEnd is one end of a veth.
type VethEnd struct {
	Name  string
	Index int
	MAC   net.HardwareAddr
}

// Links returns the links of the namespaces in dirs. Those that could be read come with an error too.
func Links(dirs []string) (links []Link, failed error) {
	hostLinks, err := nldump.Links() // it also gives the namespaces of their peers an id
	if err != nil {
		return nil, fmt.Errorf("list the node's links: %w", err)
	}

	paths, failed := namespaces(dirs)
	for _, path := range paths {
		found, err := linksOf(path, hostLinks)
		if err != nil && !IsGone(err) {
			failed = errors.Join(failed, fmt.Errorf("read the network namespace %s: %w", path, err))
		}
		links = append(links, found...)
	}
	return links, failed
}

// namespaces returns one path for each namespace, which may be mounted several times.
func namespaces(dirs []string) (paths []string, failed error) {
	seen := map[uint64]bool{}
	for _, dir := range dirs {
		files, err := os.ReadDir(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}

		for _, file := range files {
			path := filepath.Join(dir, file.Name())
			var mount unix.Statfs_t
			if unix.Statfs(path, &mount) != nil || mount.Type != unix.NSFS_MAGIC {
				continue
			}

			var stat unix.Stat_t
			if unix.Stat(path, &stat) == nil && !seen[stat.Ino] {
				paths = append(paths, path)
				seen[stat.Ino] = true
			}
		}
	}
	return paths, failed
}

func linksOf(path string, hostLinks []netlink.Link) (links []Link, err error) {
	id, err := namespaceID(path)
	if err != nil {
		return nil, err
	}

	var inside []netlink.Link
	var addrs map[int][]netip.Addr
	err = InNetns(path, func() (err error) {
		if inside, err = nldump.Links(); err == nil {
			addrs, err = Addresses()
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	for _, l := range inside {
		pod := l.Attrs()
		found := Link{Netns: path, Kind: l.Type(), Addrs: addrs[pod.Index], Pod: VethEnd{pod.Name, pod.Index, pod.HardwareAddr}}
		for _, h := range hostLinks {
			if host := h.Attrs(); h.Type() == "veth" && id >= 0 && host.NetNsID == id && host.ParentIndex == pod.Index {
				found.Host = VethEnd{host.Name, host.Index, host.HardwareAddr}
			}
		}
		links = append(links, found)
	}
	return links, nil
}

// WaysOut names the links by which packets can leave a namespace. A tunnel is none, because its packets leave by
// another link; nor is a port of the pod's own bridge, which has no address.
func WaysOut(path string) (names []string, err error) {
	err = InNetns(path, func() error {
		links, errLinks := nldump.Links()
		addrs, errAddrs := nldump.Addrs(nil, netlink.FAMILY_ALL)
		for _, l := range links {
			at := l.Attrs()
			leaves := at.NetNsID >= 0 || (l.Type() == "device" && at.Flags&net.FlagLoopback == 0)
			isItsAddress := func(a netlink.Addr) bool {
				return a.LinkIndex == at.Index && (a.IP.To4() != nil || a.IP.IsGlobalUnicast())
			}
			if leaves && slices.ContainsFunc(addrs, isItsAddress) {
				names = append(names, at.Name)
			}
		}
		return errors.Join(errLinks, errAddrs)
	})
	return names, err
}

// namespaceID returns the number that the caller's namespace has for another one; -1: none.
func namespaceID(path string) (int, error) {
	handle, err := netns.GetFromPath(path)
	if err != nil {
		return 0, err
	}
	id, err := netlink.GetNetNsIdByFd(int(handle))
	return id, errors.Join(err, handle.Close())
}

// Addresses returns the global addresses of the caller's namespace, by the index of their link.
func Addresses() (map[int][]netip.Addr, error) {
	list, err := nldump.Addrs(nil, netlink.FAMILY_ALL)
	byLink := map[int][]netip.Addr{}
	for _, a := range list {
		if addr, _ := netip.AddrFromSlice(a.IP); addr.Unmap().IsGlobalUnicast() {
			byLink[a.LinkIndex] = append(byLink[a.LinkIndex], addr.Unmap())
		}
	}
	return byLink, err
}

// HostIndexes returns the indexes of the links in the caller's namespace.
func HostIndexes() (map[int]bool, error) {
	links, err := nldump.Links()
	if err != nil {
		return nil, fmt.Errorf("list the node's links: %w", err)
	}
	indexes := map[int]bool{}
	for _, l := range links {
		indexes[l.Attrs().Index] = true
	}
	return indexes, nil
}

// InNetns runs fn on a thread inside a namespace.
func InNetns(path string, fn func() error) error {
	target, err := netns.GetFromPath(path)
	if err != nil {
		return err
	}
	done := make(chan error)
	go func() { done <- visit(target, fn) }()
	return errors.Join(<-done, target.Close())
}

// visit leaves a thread that cannot return locked, so that it ends with its goroutine.
func visit(target netns.NsHandle, fn func() error) error {
	runtime.LockOSThread()
	home, err := netns.Get()
	if err != nil {
		return err
	}

	if err = netns.Set(target); err == nil {
		err = fn()
	}
	if netns.Set(home) == nil {
		runtime.UnlockOSThread()
	}
	return errors.Join(err, home.Close())
}

// IsGone reports whether an error says that a namespace has been deleted or unmounted.
func IsGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EINVAL) }
