package flowmap

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

// The tests of the programs in bpf/ read real rows.
func TestTheLayoutIsThatOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"row_key": key{}, "flow_row": row{}})
	testutils.SameMap(t, spec(65536))
}
