package testfile

import (
	"os"
	"testing"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }
