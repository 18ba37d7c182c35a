package routermap

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheMapsAreThoseOfTheDataPlane(t *testing.T) {
	testutils.Kernel(t)
	for _, spec := range Specs() {
		testutils.SameMap(t, spec)
	}
}
