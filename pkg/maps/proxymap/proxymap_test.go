package proxymap

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

// The tests of the programs in bpf/ put real sockets.
func TestTheLayoutIsThatOfC(t *testing.T) {
	testutils.SameMap(t, deviceSpec())
	testutils.SameMap(t, listenersSpec())
}
