package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// SetOutside makes from and to the outermost programs of the devices, and of those of earlier
// calls that still exist and have not become ports of a bridge or bond.
// Only the tunnel's check of the sender runs before from. It returns the
// devices on which something was missing or replaced.
//
// The programs are attached by links that are pinned in dir. So they go with that directory, and
// no version of the agent takes them for other programs of Weir. Without TCX they are filters, and
// dir only lists their devices; see RemoveOutsideFilters.
func SetOutside(dir string, devices []int, from, to Uplink) (changed []int, err error) {
	for _, ifindex := range slices.Compact(slices.Sorted(slices.Values(append(pinnedIn(dir), devices...)))) {
		pins := filepath.Join(dir, strconv.Itoa(ifindex))
		if !slices.Contains(devices, ifindex) && isPort(ifindex) { // its packets would be translated twice
			err = errors.Join(err, removeLinks(pins, ifindex))
			continue
		}
		made, failed := setLinks(pins, ifindex, from, to)
		if errors.Is(failed, unix.ENODEV) {
			made, failed = false, removeLinks(pins, ifindex)
		}
		if err = errors.Join(err, failed); made {
			changed = append(changed, ifindex)
		}
	}
	return changed, err
}

func isPort(ifindex int) bool {
	l, err := netlink.LinkByIndex(ifindex)
	return err == nil && l.Attrs().MasterIndex != 0
}

// RemoveOutside undoes SetOutside.
func RemoveOutside(dir string) (err error) {
	for _, ifindex := range pinnedIn(dir) {
		err = errors.Join(err, removeLinks(filepath.Join(dir, strconv.Itoa(ifindex)), ifindex))
	}
	return err
}

func pinnedIn(dir string) (devices []int) {
	entries, _ := os.ReadDir(dir) // it is missing at first; a pin in it would fail for any other cause
	for _, e := range entries {
		if ifindex, err := strconv.Atoi(e.Name()); err == nil {
			devices = append(devices, ifindex)
		}
	}
	return devices
}

// removeLinks detaches before it unpins, because the kernel would detach only some time later.
func removeLinks(dir string, ifindex int) (err error) {
	if !hasTCX() {
		if err := removeOutsideFilters(ifindex); err != nil {
			return err
		}
	}
	for _, h := range hooks() {
		if l, missing := link.LoadPinnedLink(filepath.Join(dir, h.name), nil); missing == nil {
			err = errors.Join(err, l.Detach(), l.Close())
		}
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// setLinks begins with the egress hook, so that no translated request lacks the translation of its answer.
func setLinks(dir string, ifindex int, from, to Uplink) (changed bool, err error) {
	defer lock(ifindex)()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return false, err
	}
	for i, h := range []hook{egress(), ingress()} {
		p := []Uplink{to, from}[i]
		made, err := setLink(filepath.Join(dir, h.name), ifindex, h, p)
		if changed = changed || made; err != nil {
			return changed, fmt.Errorf("attach %s to the %s hook of link %d: %w", p.Name(), h.name, ifindex, err)
		}
	}
	return changed, nil
}

func setLink(pin string, ifindex int, h hook, p Uplink) (changed bool, err error) {
	if !hasTCX() {
		return nodeFilter{ifindex, h, priorityOutside}.set(p)
	}
	if old, err := link.LoadPinnedLink(pin, nil); err == nil {
		defer old.Close()
		info, err := old.Info()
		switch {
		case err != nil:
			return false, err
		case info.TCX() == nil || info.TCX().Ifindex != uint32(ifindex): // it was detached
		case uint32(info.Program) == p.ID():
			return false, nil
		default:
			return true, old.Update(p.Handle())
		}
	}
	at := link.Head()
	if h.overlay = true; h.tcx == ingress().tcx {
		if first, _, err := onTCX(ifindex, h); err != nil {
			return false, err
		} else if len(first) > 0 {
			at = link.AfterProgramByID(first[0])
		}
	}
	if err := os.Remove(pin); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	l, err := link.AttachTCX(link.TCXOptions{Interface: ifindex, Program: p.Handle(), Attach: h.tcx, Anchor: at})
	if err != nil {
		return false, err
	}
	defer l.Close()
	return true, l.Pin(pin)
}
