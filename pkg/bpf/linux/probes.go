package linux

import (
	"errors"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/features"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

// HasTCX reports whether programs can be attached to devices without a qdisc (Linux 6.6).
var HasTCX = sync.OnceValue(func() bool {
	const loopback = 1
	_, err := link.QueryPrograms(link.QueryOptions{Target: loopback, Attach: ebpf.AttachTCXIngress})
	return !errors.Is(err, unix.EINVAL) && !errors.Is(err, ebpf.ErrNotSupported)
})

// HasNetfilterPrograms reports whether programs can run on the hooks of netfilter (Linux 6.4).
func HasNetfilterPrograms() bool {
	return !errors.Is(features.HaveProgramType(ebpf.Netfilter), ebpf.ErrNotSupported)
}

// HasContextCast reports whether programs can read a packet's sk_buff by bpf_cast_to_kern_ctx (Linux 6.2).
var HasContextCast = sync.OnceValue(func() bool {
	return !errors.Is(findType("bpf_cast_to_kern_ctx", new(*btf.Func)), btf.ErrNotFound)
})

// hasArgumentsAsKeys reports whether a global function may use its argument as a map key (Linux 6.2).
var hasArgumentsAsKeys = sync.OnceValue(func() bool {
	table, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	if err != nil {
		return true
	}
	defer func() { _ = table.Close() }()

	return !errors.Is(loadWithCallee(btf.GlobalFunc,
		asm.Instructions{asm.Mov.Imm(asm.R1, 0)},
		asm.Instructions{
			asm.Mov.Reg(asm.R2, asm.R1),
			asm.JEq.Imm(asm.R2, 0, "end"),
			asm.LoadMapPtr(asm.R1, table.FD()),
			asm.FnMapLookupElem.Call(),
		}), unix.EACCES)
})

// Missing names the features that Weir needs and whose probes fail. The caller must have the
// right to load programs.
func Missing() (names []string) {
	for _, t := range []ebpf.MapType{ebpf.LRUHash, ebpf.LPMTrie, ebpf.ArrayOfMaps, ebpf.ProgramArray, ebpf.RingBuf} {
		if features.HaveMapType(t) != nil {
			names = append(names, "maps of type "+t.String())
		}
	}

	for _, feature := range []struct {
		name string
		err  error
	}{
		{"sk_lookup programs", features.HaveProgramType(ebpf.SkLookup)},
		{"bpf_redirect_peer", features.HaveProgramHelper(ebpf.SchedCLS, asm.FnRedirectPeer)},
		{"bpf_check_mtu", features.HaveProgramHelper(ebpf.SchedCLS, asm.FnCheckMtu)},
		{"bpf_set_retval in socket programs", probeSetRetval()},
		{"outer source addresses in tunnel keys", probeTunnelSource()},
		{"tail calls in programs with functions", probeTailCalls()},
	} {
		if feature.err != nil {
			names = append(names, feature.name)
		}
	}
	return names
}

func probeSetRetval() error {
	return load(ebpf.CGroupSockAddr, ebpf.AttachCGroupInet4Connect, asm.Instructions{
		asm.Mov.Imm(asm.R1, 0),
		asm.FnSetRetval.Call(),
		asm.Mov.Imm(asm.R0, 0),
		asm.Return(),
	})
}

func probeTunnelSource() error {
	const sizeWithSource = 44
	var key *btf.Struct
	err := findType("bpf_tunnel_key", &key)
	if err == nil && key.Size < sizeWithSource {
		return ebpf.ErrNotSupported
	}
	return err
}

func probeTailCalls() error {
	calls, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	if err != nil {
		return err
	}
	defer func() { _ = calls.Close() }()

	return loadWithCallee(btf.StaticFunc,
		asm.Instructions{
			asm.LoadMapPtr(asm.R2, calls.FD()),
			asm.Mov.Imm(asm.R3, 0),
			asm.FnTailCall.Call(),
			asm.Mov.Imm(asm.R1, 0),
		},
		asm.Instructions{asm.Mov.Imm(asm.R0, 0)})
}

func findType(name string, into any) error {
	types, err := btf.LoadKernelSpec()
	if err != nil {
		return err
	}
	return types.TypeByName(name, into)
}

// loadWithCallee loads a tc program that runs caller, and then calls int callee(int *). That may jump to "end".
func loadWithCallee(linkage btf.FuncLinkage, caller, callee asm.Instructions) error {
	integer := &btf.Int{Name: "int", Size: 4, Encoding: btf.Signed}
	declare := func(first *asm.Instruction, name string, pointee btf.Type) {
		prototype := &btf.FuncProto{Return: integer, Params: []btf.FuncParam{{Name: "p", Type: &btf.Pointer{Target: pointee}}}}
		*first = btf.WithFuncMetadata(first.WithSymbol(name), &btf.Func{Name: name, Type: prototype, Linkage: linkage})
	}
	declare(&caller[0], "caller", &btf.Struct{Name: "__sk_buff"})
	declare(&callee[0], "callee", integer)

	caller = append(caller, asm.Call.Label("callee"), asm.Return())
	callee = append(callee, asm.Mov.Imm(asm.R0, 0).WithSymbol("end"), asm.Return())
	return load(ebpf.SchedCLS, ebpf.AttachNone, append(caller, callee...))
}

func load(kind ebpf.ProgramType, hook ebpf.AttachType, code asm.Instructions) error {
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: kind, AttachType: hook, Instructions: code, License: "Dual BSD/GPL"})
	if err != nil {
		return err
	}
	return p.Close()
}
