package encryption

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { leaks.Check(m) }
