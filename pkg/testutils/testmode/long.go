package testmode

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// Long reports whether the long forms of the tests run, as in "make soak".
func Long() bool { return os.Getenv("WEIR_SOAK") != "" }

// Size returns the value for the form that runs.
func Size[T any](short, long T) T {
	if Long() {
		return long
	}
	return short
}

// FewerChecks limits the cases that rapid draws for each property of a test in the short form.
// The number is a flag of the whole process, so the test must not be parallel.
func FewerChecks(t testing.TB, most int) {
	checks := flag.Lookup("rapid.checks").Value
	usual := checks.(flag.Getter).Get().(int)
	set := func(n int) {
		if err := checks.Set(strconv.Itoa(n)); err != nil {
			t.Fatal(err)
		}
	}

	set(Size(min(most, usual), usual))
	t.Cleanup(func() { set(usual) })
}
