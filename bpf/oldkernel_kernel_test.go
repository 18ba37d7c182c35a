package bpf_test

import (
	"fmt"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/testutils"
)

func linkages(p *ebpf.ProgramSpec) map[string]btf.FuncLinkage {
	found := map[string]btf.FuncLinkage{}
	for i := range p.Instructions {
		if f := btf.FuncMetadata(&p.Instructions[i]); f != nil {
			found[f.Name] = f.Linkage
		}
	}
	return found
}

func TestTheFormForLinux61DiffersOnlyInLinkageAndLoads(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	object := objectOf(t, "both")
	body := object.Programs["weir_from_body"]
	before := fmt.Sprint(body.Instructions)
	linux.MakeKeyUsersStatic(object)
	require.Equal(t, before, fmt.Sprint(body.Instructions))
	require.Subset(t, linkages(body), map[string]btf.FuncLinkage{
		"take_over":      btf.StaticFunc, // its argument is a key
		"load_affinity":  btf.StaticFunc, // a field of its argument is
		"choose_backend": btf.StaticFunc, // it only hands its argument on
		"flow_flags":     btf.GlobalFunc, // it builds its key on the stack
		"back_up_flow":   btf.GlobalFunc, // it hands a copy on
		"weir_from_body": btf.GlobalFunc,
	})
	loaded, err := ebpf.NewCollection(object)
	require.NoError(t, err)
	loaded.Close()
}

func TestAnObjectIsAdaptedOnlyIfTheKernelRefusesIt(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	object := objectOf(t, "both")
	loaded, err := ebpf.NewCollection(object)
	if err == nil {
		loaded.Close()
	}
	linux.Adapt(object)
	adapted := linkages(object.Programs["weir_from_body"])["take_over"] == btf.StaticFunc
	require.Equal(t, err != nil, adapted, "the load of the plain object: %v", err)
}
