package attach

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

const (
	firstPriority, secondPriority = 60, 61
	AgentMark                     = 0x0e000000 // MARK_AGENT in bpf/bpf_host.c
	dialTimeout                   = 30 * time.Second
)

var (
	netfilterHooks = map[string]link.NetfilterInetHook{"input": link.NetfilterInetLocalIn, "postrouting": link.NetfilterInetPostRouting}
	families       = map[string]link.NetfilterProtocolFamily{"ipv4": link.NetfilterProtoIPv4, "ipv6": link.NetfilterProtoIPv6}
)

// AttachNetfilter makes the program with this id run on a hook, input or postrouting, for both families.
// The links are pinned in dir. It reports whether a link was missing or had another program.
// A failure in one family does not stop the other.
func AttachNetfilter(dir, hook string, program *ebpf.Program, id uint32) (changed bool, err error) {
	for name, family := range families {
		o := link.NetfilterOptions{Program: program, ProtocolFamily: family, Hook: netfilterHooks[hook]}
		made, failed := attach(filepath.Join(dir, hook+"-"+name), o, ebpf.ProgramID(id))
		if changed = changed || made; failed != nil {
			err = errors.Join(err, fmt.Errorf("attach to the %s hook %s of netfilter: %w", name, hook, failed))
		}
	}
	return changed, err
}

func attach(name string, o link.NetfilterOptions, id ebpf.ProgramID) (changed bool, err error) {
	pin := func(priority int32) string { return fmt.Sprintf("%s-%d", name, priority) }
	here, other := int32(firstPriority), int32(secondPriority)
	if first := programOf(pin(here)); programOf(pin(other)) == id || first != id && first != 0 {
		here, other = other, here
	}
	known := programOf(pin(here)) == id
	if !known { // an interrupted replacement may have left one
		if err := remove(pin(here)); err != nil {
			return false, err
		}
	}
	// Only a second attempt tells whether a link was detached: a priority has room for one.
	o.Priority = here
	l, err := link.AttachNetfilter(o)
	if changed = err == nil; changed {
		defer l.Close()
		if err = remove(pin(here)); err == nil {
			err = l.Pin(pin(here))
		}
	}
	if err != nil && !(known && errors.Is(err, unix.EBUSY)) {
		return false, err
	}
	return changed, remove(pin(other))
}

// programOf returns the program of a pinned link; 0: there is none.
func programOf(pin string) ebpf.ProgramID {
	l, err := link.LoadPinnedLink(pin, nil)
	if err != nil {
		return 0
	}
	defer l.Close()
	info, err := l.Info()
	if err != nil {
		return 0
	}
	return info.Program
}

// remove detaches a link at once; after the mere removal of a pin, the kernel takes its time.
func remove(pin string) error {
	if l, err := link.LoadPinnedLink(pin, nil); err == nil {
		if err := errors.Join(l.Detach(), l.Close()); err != nil {
			return err
		}
	}
	if err := os.Remove(pin); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// DetachNetfilter removes all links in dir.
func DetachNetfilter(dir string) (err error) {
	pins, _ := os.ReadDir(dir) // a missing directory has none
	for _, pin := range pins {
		err = errors.Join(err, remove(filepath.Join(dir, pin.Name())))
	}
	return err
}

// DialAsAgent opens a connection that host policy always allows. So does it allow the DNS lookup.
func DialAsAgent(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout, Control: mark, Resolver: &net.Resolver{PreferGo: true, Dial: (&net.Dialer{Control: mark}).DialContext}}
	return d.DialContext(ctx, network, address)
}

func mark(_, _ string, c syscall.RawConn) (err error) {
	if failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, AgentMark) }); failed != nil {
		return failed
	}
	return os.NewSyscallError("setsockopt SO_MARK", err)
}
