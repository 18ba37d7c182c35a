package leaks

import (
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// patience is how long a goroutine may take to end on a loaded machine.
const patience = 20 * time.Second

// Check runs the tests and returns the exit code for TestMain.
func Check(m *testing.M) int { return check(m.Run, patience, os.Stderr) }

func check(run func() int, patience time.Duration, out io.Writer) int {
	before := goleak.IgnoreCurrent()
	if code := run(); code != 0 {
		return code // a failed test may not have cleaned up
	}
	for end := time.Now().Add(patience); ; {
		err := goleak.Find(before, goleak.IgnoreAnyFunction("os/signal.loop")) // it tries for half a second
		if err == nil {
			return 0
		}
		if time.Now().After(end) {
			fmt.Fprintf(out, "the tests left goroutines behind; close what started them: %v\n", err)
			return 1
		}
	}
}
