package upkeep

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/route"
)

// Offsets in a netlink message.
const (
	atType          = 4
	atFlags         = 6
	atSequence      = 8
	atRouteProtocol = unix.SizeofNlMsghdr + 5
	atLinkFlags     = unix.SizeofNlMsghdr + 8
	atLinkChange    = unix.SizeofNlMsghdr + 12
	atNetconfLink   = unix.SizeofNlMsghdr + 8 // value of the first attribute
	atFilterAttrs   = unix.SizeofNlMsghdr + nl.SizeofTcMsg
)

// code is a piece of a classic BPF program.
type code = []bpf.Instruction

var accept, drop = code{bpf.RetConstant{Val: math.MaxUint32}}, code{bpf.RetConstant{}}

// onlyDamage drops the notices that show no damage. All notices of a CNI ADD
// are among these, so an ADD never wakes the listener.
func onlyDamage(routeProtocol uint8) code {
	on := func(kind uint16, body ...code) code { return when(bpf.JumpEqual, loaded16(kind), body...) }
	ourRoute := slices.Concat(load(atRouteProtocol, 1), when(bpf.JumpEqual, uint32(routeProtocol), accept), drop)
	return slices.Concat(
		load(atType, 2),
		on(unix.RTM_DELLINK, accept), on(unix.RTM_DELADDR, accept), on(unix.RTM_DELRULE, accept),
		on(unix.RTM_DELQDISC, accept), on(unix.RTM_DELTFILTER, accept), on(unix.RTM_DELCHAIN, accept),
		on(unix.RTM_DELROUTE, ourRoute),
		on(unix.RTM_NEWROUTE, load(atFlags, 2), when(bpf.JumpBitsSet, loaded16(unix.NLM_F_REPLACE), ourRoute), drop),
		// A setting of all links.
		on(unix.RTM_NEWNETCONF, load(atNetconfLink, 4), when(bpf.JumpEqual, math.MaxUint32, accept), drop),
		// A link that has lost a flag. A new link has all bits in its mask of changes.
		on(unix.RTM_NEWLINK,
			load(atLinkChange, 4), when(bpf.JumpEqual, math.MaxUint32, drop), code{bpf.TAX{}},
			load(atLinkFlags, 4), code{bpf.ALUOpConstant{Op: bpf.ALUOpXor, Val: math.MaxUint32}, bpf.ALUOpX{Op: bpf.ALUOpAnd}},
			when(bpf.JumpBitsSet, loaded32(unix.IFF_UP|unix.IFF_NOARP), accept), drop),
		// A filter without a name of Weir.
		on(unix.RTM_NEWTFILTER,
			code{bpf.LoadConstant{Dst: bpf.RegA, Val: atFilterAttrs}},
			find(bpf.ExtNetlinkAttr, nl.TCA_OPTIONS), when(bpf.JumpEqual, 0, accept),
			find(bpf.ExtNetlinkAttrNested, nl.TCA_BPF_NAME), when(bpf.JumpEqual, 0, accept),
			code{bpf.TAX{}, bpf.LoadIndirect{Off: unix.SizeofNlAttr, Size: 4}},
			when(bpf.JumpEqual, binary.BigEndian.Uint32([]byte("weir")), drop), accept),
		drop)
}

// attachFilter makes the kernel drop the notices of the agent's own routes to other nodes, and leaves the rest to a filter.
func attachFilter(fd int, rest code) error {
	raw, err := bpf.Assemble(slices.Concat(load(atSequence, 4), when(bpf.JumpEqual, loaded32(route.DirectSequence), drop), rest))
	if err != nil {
		return err
	}
	var program []unix.SockFilter
	for _, i := range raw {
		program = append(program, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}

func load(offset uint32, size int) code { return code{bpf.LoadAbsolute{Off: offset, Size: size}} }

// when runs the body if the accumulator passes the test.
func when(test bpf.JumpTest, value uint32, body ...code) code {
	all := slices.Concat(body...)
	return append(code{bpf.JumpIf{Cond: test, Val: value, SkipFalse: uint8(len(all))}}, all...)
}

// find searches from the offset in the accumulator, and leaves the attribute's offset there, or 0.
func find(how bpf.Extension, attribute uint32) code {
	return code{bpf.LoadConstant{Dst: bpf.RegX, Val: attribute}, bpf.LoadExtension{Num: how}}
}

// loaded16 returns a field in host order as a program sees it, whose loads are big-endian.
func loaded16(v uint16) uint32 {
	return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, v)))
}

func loaded32(v uint32) uint32 {
	return binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, v))
}
