package box

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
)

// Poll repeats a check until it passes or the limit is over, and returns its last result.
// The check runs on the caller's goroutine, so it stays in the test's namespace and may end the test.
func Poll(limit, pause time.Duration, check func() error) error {
	deadline := time.Now().Add(limit)
	for {
		err := check()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(pause)
	}
}

// Soon reports whether a condition comes to hold within the limit.
func Soon(limit, pause time.Duration, holds func() bool) bool {
	err := Poll(limit, pause, func() error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
	return err == nil
}

// Await waits up to a minute until a check passes. Otherwise it ends the test with the last error.
func Await(t testing.TB, check func() error) {
	t.Helper()
	if err := Poll(time.Minute, 50*time.Millisecond, check); err != nil {
		t.Fatalf("after a minute: %v", err)
	}
}

// Eventually is Await for a condition without an error.
func (b *Box) Eventually(what string, ok func() bool) {
	b.t.Helper()
	if !Soon(time.Minute, 20*time.Millisecond, ok) {
		b.t.Fatalf("%s: not within a minute", what)
	}
}

// Scaled multiplies a time limit by WEIR_TIMEOUT_FACTOR.
func Scaled(limit time.Duration) time.Duration {
	factor, _ := strconv.Atoi(os.Getenv("WEIR_TIMEOUT_FACTOR"))
	return limit * time.Duration(max(factor, 1))
}

// Warnings returns a line for each component of the agent that is not ok.
func (b *Box) Warnings(t testing.TB) (lines string) {
	t.Helper()
	status, err := b.Agent.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range status.Components {
		if c.State != gen.StateOk {
			lines += c.Name + ": " + c.Message + "\n"
		}
	}
	return lines
}

// AwaitWarning waits up to a minute until a warning of the agent contains a text.
func (b *Box) AwaitWarning(t testing.TB, part string) {
	t.Helper()
	Await(t, func() error {
		if all := b.Warnings(t); !strings.Contains(all, part) {
			return fmt.Errorf("no warning of %s says %q:\n%s", b.Record.NodeName, part, all)
		}
		return nil
	})
}
