package exitmap

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheMapsAreThoseOfTheDataPlane(t *testing.T) {
	testutils.Kernel(t)
	testutils.SameStructs(t, map[string]any{"exit_config": Config{}})
	for _, spec := range Specs() {
		testutils.SameMap(t, spec)
	}
}
