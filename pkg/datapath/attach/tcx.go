package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// place says where Weir's program of one hook is: in filters, on TCX, or in both after an
// interrupted move.
type place struct {
	hook
	filters []*netlink.BpfFilter
	onTCX   []ebpf.ProgramID
}

// Move moves Weir's program on one hook of a link from cls_bpf to TCX or, if tcx is
// false, from TCX to cls_bpf. It reports whether there was a hook to change; call it
// until there is none. The program itself stays the same and handles every packet. On a
// kernel without TCX, Move does nothing.
func Move(ifindex int, tcx bool) (moved bool, err error) {
	defer lock(ifindex)()
	p, err := toMove(ifindex, tcx)
	if p == nil || err != nil {
		return false, err
	}
	if tcx {
		err = p.toTCX(ifindex)
	} else {
		err = p.toFilter(ifindex)
	}
	return err == nil, err
}

// Moved reports whether Move has nothing to change.
func Moved(ifindex int, tcx bool) (bool, error) {
	defer lock(ifindex)()
	p, err := toMove(ifindex, tcx)
	return p == nil, err
}

// toMove finds the first hook for Move; nil: there is none.
func toMove(ifindex int, tcx bool) (*place, error) {
	for _, h := range hooks() {
		ours, _, err := filters(ifindex, h)
		if err != nil {
			return nil, err
		}
		programs, known, err := onTCX(ifindex, h)
		if err != nil {
			return nil, err
		}
		if tcx && known && len(ours) > 0 || !tcx && len(programs) > 0 {
			return &place{h, ours, programs}, nil
		}
	}
	return nil, nil
}

// toTCX first attaches the program to TCX, then removes the filter, which gets no packets
// any more.
func (p *place) toTCX(ifindex int) error {
	if len(p.onTCX) == 0 {
		prog, err := ebpf.NewProgramFromID(ebpf.ProgramID(p.filters[0].Id))
		if err != nil {
			return fmt.Errorf("open the program on the %s hook of link %d: %w", p.name, ifindex, err)
		}
		defer prog.Close()
		if err := link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: prog, Attach: p.tcx, Anchor: link.Tail()}); err != nil {
			return fmt.Errorf("let TCX run %s on the %s hook of link %d: %w", p.filters[0].Name, p.name, ifindex, err)
		}
	}
	return removeFilters(ifindex, p.hook, p.filters)
}

// toFilter moves the program from TCX to a filter. An existing filter may have a former
// program, so the program on TCX counts.
func (p *place) toFilter(ifindex int) error {
	prog, name, err := open(p.onTCX[0])
	if err != nil {
		return err
	}
	defer prog.Close()
	if _, err := addClsact(ifindex); err != nil {
		return err
	}
	if err := setFilter(ifindex, p.hook, prog, name); err != nil {
		return fmt.Errorf("let cls_bpf run %s on the %s hook of link %d: %w", name, p.name, ifindex, err)
	}
	return removeFromTCX(ifindex, p.hook, p.onTCX)
}

// onTCX lists Weir's programs that TCX runs on a hook, in their order. A program with a
// bpf_link belongs to somebody else. known is false on a kernel without TCX (before Linux
// 6.6).
func onTCX(ifindex int, h hook) (ours []ebpf.ProgramID, known bool, err error) {
	found, err := link.QueryPrograms(link.QueryOptions{Target: ifindex, Attach: h.tcx})
	switch {
	case errors.Is(err, unix.ENODEV):
		return nil, true, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, ebpf.ErrNotSupported):
		return nil, false, nil
	case err != nil:
		return nil, true, fmt.Errorf("list what TCX runs on the %s hook of link %d: %w", h.name, ifindex, err)
	}
	for _, a := range found.Programs {
		if _, linked := a.LinkID(); linked {
			continue
		}
		p, name, err := open(a.ID)
		if errors.Is(err, fs.ErrNotExist) {
			continue // unloaded meanwhile
		}
		if err != nil {
			return nil, true, err
		}
		p.Close()
		if strings.HasPrefix(name, namePrefix) && isOverlay(name) == h.overlay {
			ours = append(ours, a.ID)
		}
	}
	return ours, true, nil
}

// open returns a program with its name, of which the kernel keeps 15 letters.
func open(id ebpf.ProgramID) (p *ebpf.Program, name string, err error) {
	if p, err = ebpf.NewProgramFromID(id); err != nil {
		return nil, "", fmt.Errorf("open program %d: %w", id, err)
	}
	info, err := p.Info()
	if err != nil {
		p.Close()
		return nil, "", fmt.Errorf("ask for the name of program %d: %w", id, err)
	}
	return p, info.Name, nil
}

// replaceOnTCX replaces a former program. This needs no grace period.
func replaceOnTCX(ifindex int, h hook, former ebpf.ProgramID, p *ebpf.Program) error {
	old, err := ebpf.NewProgramFromID(former)
	if err != nil {
		return fmt.Errorf("open program %d: %w", former, err)
	}
	defer old.Close()
	err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: p, Attach: h.tcx, Anchor: link.ReplaceProgram(old)})
	if errors.Is(err, unix.EEXIST) {
		return nil // it is the former one
	}
	return err
}

func removeFromTCX(ifindex int, h hook, programs []ebpf.ProgramID) error {
	for _, id := range programs {
		p, err := ebpf.NewProgramFromID(id)
		if err == nil {
			err = link.RawDetachProgram(link.RawDetachProgramOptions{Target: ifindex, Program: p, Attach: h.tcx})
			p.Close()
		}
		if err != nil && !isGone(err) {
			return fmt.Errorf("remove program %d from the %s hook of link %d: %w", id, h.name, ifindex, err)
		}
	}
	return nil
}
