package bpf_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
)

// sharedShape is the one that most tests use.
const sharedShape = "both"

// idleBodies has loaded bodies of sharedShape that no test is using. The verifier takes longer
// for them than most tests for their packets. There are two, because some tests compare two nodes.
var idleBodies = make(chan *ebpf.Collection, 2)

// TestMain loads the shared bodies, because a test's check of leaks would report those that it had loaded for later tests.
func TestMain(m *testing.M) {
	for os.Geteuid() == 0 && os.Getenv("WEIR_KERNEL_TESTS") != "skip" && len(idleBodies) < cap(idleBodies) {
		coll, err := loadBodies(sharedShape)
		if err != nil {
			break // each test then loads its own, and reports the error
		}
		idleBodies <- coll
	}
	os.Exit(m.Run())
}

// loadBodies loads all maps and programs of a shape, except those of single endpoints.
func loadBodies(shape string) (*ebpf.Collection, error) {
	spec, err := readObject(shape)
	if err != nil {
		return nil, err
	}

	delete(spec.Programs, "weir_from_container")
	delete(spec.Programs, "weir_to_container")
	delete(spec.Maps, ".rodata.config")
	spec.Variables = nil
	return ebpf.NewCollection(spec)
}

// takeBodies gives the node loaded bodies with empty maps, until its test ends.
func (n *node) takeBodies(shape string) {
	n.t.Helper()
	t := n.t
	if shape == sharedShape && len(idleBodies) > 0 {
		n.coll = <-idleBodies
		t.Cleanup(func() {
			n.t = t // a subtest may have replaced it
			n.resetMaps()
			idleBodies <- n.coll
		})
		return
	}

	coll, err := loadBodies(shape)
	if err != nil {
		t.Fatalf("load the bodies: %+v", err)
	}
	n.coll = coll
	t.Cleanup(coll.Close)
}

// resetMaps gives all maps the content of new ones. The next reader of the ring discards its events.
func (n *node) resetMaps() {
	for name, m := range n.coll.Maps {
		if strings.HasPrefix(name, ".rodata") { // constants are frozen
			continue
		}

		switch m.Type() {
		case ebpf.Hash, ebpf.LRUHash, ebpf.LPMTrie:
			n.empty(m)
		case ebpf.Array, ebpf.PerCPUArray:
			n.zero(m)
		case ebpf.ProgramArray, ebpf.ArrayOfMaps:
			for slot := range m.MaxEntries() {
				if err := m.Delete(slot); !errors.Is(err, ebpf.ErrKeyNotExist) {
					require.NoError(n.t, err, name)
				}
			}
		case ebpf.RingBuf:
		default:
			n.t.Fatalf("the map %s has the type %s, which resetMaps does not know", name, m.Type())
		}
	}
}

// zero clears the elements of an array.
func (n *node) zero(m *ebpf.Map) {
	var zeros any = make([]byte, m.ValueSize())
	if m.Type() == ebpf.PerCPUArray {
		zeros = slices.Repeat([][]byte{make([]byte, m.ValueSize())}, ebpf.MustPossibleCPU())
	}

	for i := range m.MaxEntries() {
		require.NoError(n.t, m.Put(i, zeros))
	}
}
