package podnamesmap

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheLayoutIsThatOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"pod_name_key": Key{}, "pod_name": Entry{}})
	testutils.SameMap(t, spec())
}
