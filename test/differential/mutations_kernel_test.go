package differential

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

const (
	mutantSeed     = "WEIR_DIFF_SEED=1"
	mutantVerdicts = "WEIR_DIFF_VERDICTS=60000"
	compared       = "TestKernelMapStateAndOracleAgree"
)

// A mutation is compiled over the unchanged tree, in a scratch folder, and
// must be seen as a disagreement; without one the same worlds agree.
func TestMutations(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"), testutils.Tool("go"))
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := compare(t, self); err != nil {
		t.Fatalf("without a mutation: %v\n%s", err, out)
	}
	for i, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			if i > 0 && !testmode.Long() {
				mutate(t, root, m) // only the soak compiles the others, but they must still apply
				return
			}
			start := time.Now()
			out, err := compare(t, build(t, root, m))
			if err == nil || !strings.Contains(out, disagreement) {
				t.Fatalf("%s, %q for %q: not found out (%s): %v\n%s", m.file, m.new, m.old, m.what, err, out)
			}
			t.Logf("%s: %s: found out, %.1f s", m.file, m.what, time.Since(start).Seconds())
		})
	}
}

// mutate returns the changed text of the mutation's file.
func mutate(t *testing.T, root string, m mutation) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), m.old); n != 1 {
		t.Fatalf("%s holds %q %d times, want once; the code has changed, so write the mutation anew", m.file, m.old, n)
	}
	return strings.Replace(string(text), m.old, m.new, 1)
}

// build makes this package's test binary with the mutation.
func build(t *testing.T, root string, m mutation) string {
	t.Helper()
	file, dir := filepath.Join(root, m.file), t.TempDir()
	mutant, overlay := filepath.Join(dir, "mutant"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {file: mutant}})
	if err != nil {
		t.Fatal(err)
	}
	for path, content := range map[string]string{mutant: mutate(t, root, m), overlay: string(replace)} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	binary := filepath.Join(dir, "differential.test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", binary, ".")
	cmd.Env = append(os.Environ(), "GOPROXY=off") // a test's namespace has no network
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the mutation does not compile: %v\n%s", err, out)
	}
	return binary
}

// compare runs the comparison of a test binary.
func compare(t *testing.T, binary string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, "-test.run", "^"+compared+"$", "-test.v", "-test.timeout", "2m")
	cmd.Env = append(os.Environ(), mutantSeed, mutantVerdicts, "WEIR_KERNEL_TESTS=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
