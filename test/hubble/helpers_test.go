package hubble

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

// process is a running program whose output goes to a file.
type process struct {
	t      *testing.T
	output string
	stop   func() error // sends SIGTERM and returns the result of the program
}

// background starts a program of the project in a namespace. It is stopped when the test ends.
func background(t *testing.T, ns lab.Netns, program string, args ...string) process {
	out, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer out.Close()
	cmd := exec.Command(box.Binary(t, program), args...)
	cmd.Stdout, cmd.Stderr = out, out
	require.NoError(t, ns.Do(cmd.Start))
	p := process{t, out.Name(), sync.OnceValue(func() error { cmd.Process.Signal(syscall.SIGTERM); return cmd.Wait() })}
	t.Cleanup(func() { p.stop() })
	return p
}

// await returns the first match of a regular expression in the output. It calls the prods
// before each look.
func (p process) await(pattern string, prods ...func()) string {
	p.t.Helper()
	var text, found []byte
	box.Soon(2*time.Minute, 100*time.Millisecond, func() bool {
		for _, prod := range prods {
			prod()
		}
		text, _ = os.ReadFile(p.output)
		found = regexp.MustCompile(pattern).Find(text)
		return found != nil
	})
	require.NotNil(p.t, found, "no %q in:\n%s", pattern, text)
	return string(found)
}

// url returns the address that weir ui has printed.
func (p process) url() string { return p.await(`http://\S+/\w+/`) }

// run returns all output of a program that must succeed.
func run(t *testing.T, ns lab.Netns, program string, args ...string) string {
	t.Helper()
	var out []byte
	err := ns.Do(func() (err error) {
		out, err = exec.CommandContext(t.Context(), program, args...).CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s", out)
	return string(out)
}
