package nodemap

import (
	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// DatagramsName is the name of Datagrams, and the last part of its pin path.
const DatagramsName = "weir_datagrams"

// Datagrams holds the programs by which UDP to and from the neighbours bypasses the stack. It is for one writer at a time.
type Datagrams struct{ *ebpf.Map }

// DatagramsSpec is the layout of the map.
func DatagramsSpec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: DatagramsName, Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 2}
}

// OpenDatagrams opens the pinned map, or creates and pins an empty one.
func OpenDatagrams(root bpf.Root) (Datagrams, error) {
	m, err := bpf.OpenOrCreate(DatagramsSpec(), root.Map(DatagramsName))
	return Datagrams{m}, err
}

// SetPrograms fills the map, or empties it. It reports whether that differed.
func (d Datagrams) SetPrograms(programs []bpf.Program) (changed bool, err error) {
	return bpf.SetPrograms(d.Map, DatagramsName, programs)
}
