package testutils

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// envRace holds the options of the race detector. "make race" sets it.
const envRace = "GORACE"

// watchRaces fails the test if a process that it starts, such as an agent, reports a data race.
func watchRaces(t testing.TB) {
	options := os.Getenv(envRace)
	if options == "" {
		return
	}
	dir := t.TempDir()
	t.Setenv(envRace, options+" log_path="+filepath.Join(dir, "race"))
	t.Cleanup(func() {
		reports, _ := filepath.Glob(filepath.Join(dir, "race.*")) // the pattern is valid
		for _, path := range reports {
			NoRaces(t, path)
		}
	})
}

// NoRaces fails the test if a log has a report of the race detector. It is for processes that do
// not inherit the environment of the test.
func NoRaces(t testing.TB, log string) {
	t.Helper()
	text, err := os.ReadFile(log)
	if err != nil {
		t.Errorf("look for data races: %v", err)
	}
	if _, report, found := strings.Cut(string(text), "WARNING: DATA RACE"); found {
		t.Errorf("a process of the test has a data race:%s", report)
	}
}
