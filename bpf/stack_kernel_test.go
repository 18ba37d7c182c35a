package bpf_test

import (
	"fmt"
	"testing"

	"github.com/cilium/ebpf/asm"

	"github.com/weirnet/weir/pkg/testutils"
)

// Linux 6.6 rounds the stack of each function up to 32 bytes and allows 512 for a chain of
// calls (check_max_stack_depth). Later kernels allow more, so a load proves nothing.
func TestTheStackFitsTheOldestKernel(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	for shape := range shapes {
		for name, p := range objectOf(t, shape).Programs {
			if depth, chain := functionsOf(p.Instructions).deepest(name); depth > 512 {
				t.Errorf("%s: %d bytes of stack, want at most 512: %s", shape, depth, chain)
			}
		}
	}
}

type function struct {
	stack int // bytes
	calls []string
}

type functions map[string]*function

func functionsOf(code asm.Instructions) functions {
	all := functions{}
	var f *function
	for i, ins := range code {
		if ins.Symbol() != "" {
			f = &function{}
			all[ins.Symbol()] = f
		}
		switch {
		case ins.IsFunctionCall():
			f.calls = append(f.calls, ins.Reference())
		case ins.Src == asm.RFP && ins.OpCode.ALUOp() == asm.Mov: // an address; its offset is added next
			f.stack = max(f.stack, -int(code[i+1].Constant))
		case ins.Src == asm.RFP || ins.Dst == asm.RFP:
			f.stack = max(f.stack, -int(ins.Offset))
		}
	}
	return all
}

// deepest returns the chain of calls from a function that needs the most stack.
func (all functions) deepest(name string) (depth int, chain string) {
	for _, callee := range all[name].calls {
		if d, c := all.deepest(callee); d > depth {
			depth, chain = d, ", "+c
		}
	}
	stack := all[name].stack
	return depth + (max(stack, 1)+31)/32*32, fmt.Sprint(name, " ", stack, chain)
}
