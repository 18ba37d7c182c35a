package linux

import (
	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
)

// Adapt prepares an object for the running kernel's verifier. From Linux 6.2 on it changes nothing.
func Adapt(object *ebpf.CollectionSpec) {
	if !hasArgumentsAsKeys() {
		MakeKeyUsersStatic(object)
	}
}

// MakeKeyUsersStatic gives static linkage to each function with an argument that becomes the key
// or the value of a map operation, there or in a callee.
//
// The verifier checks a global function alone, and takes its arguments for plain memory, which
// Linux 6.1 refuses as a key. It checks a static function at each call, and so sees the stack or the
// map value behind the argument. That takes longer, but no instruction changes.
func MakeKeyUsersStatic(object *ebpf.CollectionSpec) {
	for _, program := range object.Programs {
		all := splitFunctions(program.Instructions)
		for name, f := range all {
			declared := btf.FuncMetadata(f.code[0])
			if declared == nil || name == program.Name || all.keyArguments(f) == 0 {
				continue
			}
			static := *declared
			static.Linkage = btf.StaticFunc
			*f.code[0] = btf.WithFuncMetadata(*f.code[0], &static)
		}
	}
}

// arguments is a set of a function's arguments: bit n stands for the one that arrives in register n.
type arguments uint8

type function struct {
	code     map[int]*asm.Instruction // by the offset that jumps count in
	keys     arguments
	analysed bool
}

type functions map[string]*function

func splitFunctions(code asm.Instructions) functions {
	all := functions{}
	var current *function
	var start asm.RawInstructionOffset
	for it := code.Iterate(); it.Next(); {
		if it.Index == 0 || it.Ins.Symbol() != "" {
			current = &function{code: map[int]*asm.Instruction{}}
			start = it.Offset
			all[it.Ins.Symbol()] = current
		}
		current.code[int(it.Offset-start)] = it.Ins
	}
	return all
}

const (
	registers  = int(asm.RFP) + 1
	stackSlots = 512 / 8
)

// pointers has, for each register and then each stack slot, the arguments into which it may point.
type pointers [registers + stackSlots]arguments

func stackSlot(offset int16) int { return registers + int(uint16(-offset-1))/8%stackSlots }

// keyArguments follows the arguments of f along all paths, until no instruction learns of a further one.
func (all functions) keyArguments(f *function) arguments {
	if f.analysed {
		return f.keys
	}
	f.analysed = true

	before := map[int]pointers{0: pointerArguments(btf.FuncMetadata(f.code[0]))}
	for queue := []int{0}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		ins := f.code[at]
		state := before[at]
		if ins == nil {
			continue // the verifier reports such a jump
		}

		keys := all.keysOfCall(ins)
		for r := asm.R1; r <= asm.R5; r++ {
			if keys&(1<<r) != 0 {
				f.keys |= state[r]
			}
		}

		state.execute(ins)
		for _, next := range successors(at, ins) {
			known, visited := before[next]
			if merged := known.union(state); merged != known || !visited {
				before[next] = merged
				queue = append(queue, next)
			}
		}
	}
	return f.keys
}

func pointerArguments(declared *btf.Func) (p pointers) {
	if declared == nil {
		return p
	}
	if prototype, ok := declared.Type.(*btf.FuncProto); ok {
		for i, parameter := range prototype.Params {
			if _, ok := btf.As[*btf.Pointer](parameter.Type); ok {
				p[i+1] = 1 << (i + 1)
			}
		}
	}
	return p
}

// keysOfCall returns the arguments that a call uses as keys or values; none for other instructions.
func (all functions) keysOfCall(ins *asm.Instruction) arguments {
	helper := asm.BuiltinFunc(ins.Constant)
	switch {
	case ins.IsFunctionCall() && all[ins.Reference()] != nil:
		return all.keyArguments(all[ins.Reference()])
	case !ins.IsBuiltinCall():
	case helper == asm.FnMapLookupElem, helper == asm.FnMapDeleteElem:
		return 1 << asm.R2
	case helper == asm.FnMapUpdateElem:
		return 1<<asm.R2 | 1<<asm.R3
	}
	return 0
}

func (p *pointers) execute(ins *asm.Instruction) {
	var source arguments
	class := ins.OpCode.Class()
	if class == asm.StXClass || ins.OpCode.Source() == asm.RegSource {
		source = p[ins.Src]
	}

	switch {
	case ins.OpCode.JumpOp() == asm.Call:
		clear(p[:asm.R6])
	case ins.OpCode.ALUOp() == asm.Mov:
		p[ins.Dst] = source
	case class.IsALU():
		p[ins.Dst] |= source
	case class == asm.LdXClass && ins.Src == asm.RFP:
		p[ins.Dst] = p[stackSlot(ins.Offset)]
	case class.IsLoad():
		p[ins.Dst] = 0
	case class.IsStore() && ins.Dst == asm.RFP:
		p[stackSlot(ins.Offset)] = source
	}
}

func (p *pointers) union(other pointers) pointers {
	for i := range other {
		other[i] |= p[i]
	}
	return other
}

func successors(at int, ins *asm.Instruction) []int {
	next := at + int(ins.Size()/asm.InstructionSize)
	switch ins.OpCode.JumpOp() {
	case asm.Exit:
		return nil
	case asm.InvalidJumpOp, asm.Call:
		return []int{next}
	case asm.Ja:
		return []int{next + int(ins.Offset)}
	default:
		return []int{next, next + int(ins.Offset)}
	}
}
