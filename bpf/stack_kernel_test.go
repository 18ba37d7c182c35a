package bpf_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/objecttest"
)

// Linux 6.6 rounds the stack of each function up to 32 bytes and allows 512 for a chain of
// calls (check_max_stack_depth). Later kernels allow more, so a load proves nothing.
func TestTheStackFitsTheOldestKernel(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	check := func(object string, spec *ebpf.CollectionSpec) {
		for name, p := range spec.Programs {
			if depth, chain := functionsOf(p.Instructions).deepest(name); depth > 512 {
				t.Errorf("%s: %d bytes of stack, want at most 512: %s", object, depth, chain)
			}
		}
	}
	for shape := range shapes {
		check(shape, objectOf(t, shape))
	}
	others := []loader.Shape{loader.Datagrams, loader.Forwarded, loader.Host, loader.NodePorts, loader.NodePortsL3, loader.Outside, loader.Overlay, loader.Router, loader.Sockets}
	sources, err := filepath.Glob("*.c")
	require.NoError(t, err)
	for _, source := range sources {
		if source == "bpf_lxc.c" || source == "bpf_proxy.c" { // among the shapes
			continue
		}
		i := slices.IndexFunc(others, func(s loader.Shape) bool { return s.Kind.Source == source })
		require.GreaterOrEqual(t, i, 0, "add the shape of %s to this test", source)
		object, err := objecttest.Read(others[i])
		require.NoError(t, err)
		spec, err := ebpf.LoadCollectionSpecFromReader(bytes.NewReader(object))
		require.NoError(t, err)
		check(source, spec)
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
