package attach

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
)

const (
	namePrefix = "weir_"
	handle     = 1
	priority   = 1
)

// program is a loaded program of type SCHED_CLS.
type program interface {
	Handle() *ebpf.Program
	Name() string
}

// changing holds the locks of links, by index. A lock is held while the programs of a
// link are read or changed, so that a move cannot restore a program that a build replaces
// at the same time.
var changing [64]sync.Mutex

func lock(ifindex int) (unlock func()) {
	m := &changing[uint(ifindex)%uint(len(changing))]
	m.Lock()
	return m.Unlock
}

// Attached holds the kernel's ids of Weir's programs that run on a link; 0: none.
type Attached struct {
	From uint32 // ingress hook
	To   uint32 // egress hook
}

// hook is one side of a link.
type hook struct {
	name   string
	parent uint32          // of its filters
	tcx    ebpf.AttachType // of its programs that TCX runs

	overlay bool // only the programs of SetOverlay count; otherwise only the others
}

func ingress() hook { return hook{"ingress", netlink.HANDLE_MIN_INGRESS, ebpf.AttachTCXIngress, false} }
func egress() hook  { return hook{"egress", netlink.HANDLE_MIN_EGRESS, ebpf.AttachTCXEgress, false} }
func hooks() []hook { return []hook{ingress(), egress()} }

// Attach attaches the program from to the ingress hook of a link, and the other one to
// its egress hook. It replaces Weir's former programs: with TCX if TCX runs them, else
// with cls_bpf. Nil leaves a hook unchanged. If the second hook fails on a link without
// former programs, the first program is removed again. Otherwise the link keeps one new
// and one former program, and both work.
func Attach(ifindex int, from, to program) error {
	defer lock(ifindex)()
	added, err := addClsact(ifindex)
	if err != nil {
		return err
	}
	// First the hook for packets that the node sends to the pod: with this program alone,
	// no packet of the pod gets out.
	if to != nil {
		err = replace(ifindex, egress(), to)
	}
	if err == nil && from != nil {
		err = replace(ifindex, ingress(), from)
	}
	if err != nil && added {
		err = errors.Join(err, removeClsact(ifindex))
	}
	return err
}

func clsact(ifindex int) *netlink.Clsact {
	return &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: ifindex, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT,
	}}
}

// addClsact reports whether there was none before.
func addClsact(ifindex int) (bool, error) {
	err := rtnl.Handle().QdiscAdd(clsact(ifindex))
	if errors.Is(err, unix.EEXIST) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("add a clsact qdisc to link %d: %w", ifindex, err)
	}
	return true, nil
}

// removeClsact tries for a second, because the kernel refuses while another call uses the filters.
func removeClsact(ifindex int) error {
	err := netlink.QdiscDel(clsact(ifindex))
	for tries := 100; tries > 0 && errors.Is(err, unix.EBUSY); tries-- {
		time.Sleep(10 * time.Millisecond)
		err = netlink.QdiscDel(clsact(ifindex))
	}
	if err != nil && !isGone(err) {
		return fmt.Errorf("remove the clsact qdisc of link %d: %w", ifindex, err)
	}
	return nil
}

func replace(ifindex int, h hook, p program) error {
	if !strings.HasPrefix(p.Name(), namePrefix) {
		return fmt.Errorf("attach program %q: its name must start with %s, so that the agent can recognize it later", p.Name(), namePrefix)
	}
	former, _, err := onTCX(ifindex, h)
	if err != nil {
		return err
	}
	if len(former) > 0 {
		err = replaceOnTCX(ifindex, h, former[0], p.Handle())
	} else {
		err = setFilter(ifindex, h, p.Handle(), p.Name())
	}
	if err != nil {
		return fmt.Errorf("attach %s to the %s hook of link %d: %w", p.Name(), h.name, ifindex, err)
	}
	return nil
}

// setFilter makes Weir's filter on a hook, or replaces the program of the existing one.
func setFilter(ifindex int, h hook, p *ebpf.Program, name string) error {
	return setFilterAt(ifindex, h, handle, p, name)
}

func setFilterAt(ifindex int, h hook, handle uint32, p *ebpf.Program, name string) error {
	return rtnl.Handle().FilterReplace(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{
			LinkIndex: ifindex, Parent: h.parent, Handle: handle, Priority: priority, Protocol: unix.ETH_P_ALL,
		},
		Fd: p.FD(), Name: name, DirectAction: true,
	})
}

// Query returns Weir's programs that run on a link. It returns the zero value if there
// are none, and also for a missing link, for which the kernel lists no filters and
// returns no error.
func Query(ifindex int) (Attached, error) {
	defer lock(ifindex)()
	from, err := runs(ifindex, ingress())
	if err != nil {
		return Attached{}, err
	}
	to, err := runs(ifindex, egress())
	if err != nil {
		return Attached{}, err
	}
	return Attached{From: uint32(from), To: uint32(to)}, nil
}

// runs returns Weir's program that handles the packets of a hook, 0 if there is none. If
// TCX runs one of Weir's programs, Weir's filter gets no packets.
func runs(ifindex int, h hook) (ebpf.ProgramID, error) {
	programs, _, err := onTCX(ifindex, h)
	if err != nil {
		return 0, err
	}
	if len(programs) > 0 {
		return programs[0], nil
	}
	ours, _, err := filters(ifindex, h)
	if err != nil || len(ours) == 0 {
		return 0, err
	}
	return ebpf.ProgramID(ours[0].Id), nil
}

func listFilters(ifindex int, h hook) ([]netlink.Filter, error) {
	return nldump.Filters(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: ifindex}}, h.parent)
}

// filters lists a hook's filters: ours, and the number of all others.
func filters(ifindex int, h hook) (ours []*netlink.BpfFilter, others int, err error) {
	all, err := listFilters(ifindex, h)
	if errors.Is(err, unix.EINVAL) {
		return nil, 0, nil // no clsact
	}
	if err != nil {
		return nil, 0, fmt.Errorf("list the filters on the %s hook of link %d: %w", h.name, ifindex, err)
	}
	for _, f := range all {
		if b, ok := f.(*netlink.BpfFilter); ok && strings.HasPrefix(b.Name, namePrefix) && b.DirectAction && b.Protocol == unix.ETH_P_ALL && !unreached(b) {
			ours = append(ours, b)
		} else {
			others++
		}
	}
	return ours, others, nil
}

// Detach removes Weir's programs, and the clsact qdisc if no other filter needs it. It is
// no error if the link or a program no longer exists.
func Detach(ifindex int) error {
	defer lock(ifindex)()
	left := 0
	found := false
	for _, h := range hooks() {
		ours, others, err := filters(ifindex, h)
		if isGone(err) {
			return nil
		}
		if err != nil {
			return err
		}
		programs, _, err := onTCX(ifindex, h)
		if err != nil {
			return err
		}
		left += others
		found = found || len(ours)+len(programs) > 0
		if err := errors.Join(removeFilters(ifindex, h, ours), removeFromTCX(ifindex, h, programs)); err != nil {
			return err
		}
	}
	if left > 0 || !found {
		return nil
	}
	return removeClsact(ifindex)
}

func removeFilters(ifindex int, h hook, ours []*netlink.BpfFilter) error {
	for _, f := range ours {
		if err := netlink.FilterDel(f); err != nil && !isGone(err) {
			return fmt.Errorf("remove the filter %s from the %s hook of link %d: %w", f.Name, h.name, ifindex, err)
		}
	}
	return nil
}

func isGone(err error) bool {
	return errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL)
}
