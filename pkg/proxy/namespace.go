package proxy

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// Net is the proxy's network.
type Net struct {
	Path string // the file to which the namespace is bound
	Pin  string // on a bpffs, for the link of the program that chooses listeners
}

// Exists reports whether a namespace is bound to Path.
func (n Net) Exists() bool {
	var fs unix.Statfs_t
	return unix.Statfs(n.Path, &fs) == nil && fs.Type == unix.NSFS_MAGIC
}

// Do runs fn on a thread inside the namespace. A process that fn starts stays there.
func (n Net) Do(fn func() error) error {
	ns, err := netns.GetFromPath(n.Path)
	if err != nil {
		return fmt.Errorf("open the namespace %s: %w", n.Path, err)
	}
	defer ns.Close()
	return onThread(func() error { return netns.Set(ns) }, fn)
}

// Remove deletes the veth and releases the namespace. Missing parts are no error.
func (n Net) Remove() error {
	err := errors.Join(link.Delete(Device), os.RemoveAll(n.Pin))
	if n.Exists() {
		err = errors.Join(err, unix.Unmount(n.Path, unix.MNT_DETACH))
	}
	return errors.Join(err, os.RemoveAll(n.Path))
}

func (n Net) create() error {
	if err := errors.Join(n.Remove(), atomicfile.WriteSync(n.Path, nil, 0o400)); err != nil {
		return err
	}
	return onThread(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() error {
		// A proxy that waits for the mount binds its listeners at once.
		if err := netlink.LinkSetUp(byIndex(loopback)); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", n.Path, "", unix.MS_BIND, "")
	})
}

// onThread runs enter and then fn on another thread. The thread ends if it cannot return to
// its namespace.
func onThread(enter, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := netns.Get()
		if err == nil {
			defer home.Close()
			if err = enter(); err == nil {
				err = fn()
			}
			if netns.Set(home) == nil {
				runtime.UnlockOSThread()
			}
		}
		done <- err
	}()
	return <-done
}
