package testmode

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// envKernel has no prefix WEIR_, because agents take such variables for settings.
const envKernel = "TESTED_KERNEL"

// KernelVariable returns an entry for the environment of "go test", which names the running kernel and the installed
// packages. Go ignores changes of files outside the module, such as an upgrade of clang.
func KernelVariable() string {
	version, _ := os.ReadFile("/proc/version")         // without it, no kernel test runs
	packages, _ := os.ReadFile("/var/lib/dpkg/status") // only Debian and its relatives have it
	return fmt.Sprintf("%s=%x", envKernel, sha256.Sum256(append(version, packages...)))
}

// DependOnKernel makes Go repeat the tests of a package on another kernel, or with other tools.
func DependOnKernel() { _ = os.Getenv(envKernel) }

// DependOnFiles makes Go repeat the tests of a package after a change of these files, or below these
// directories. Call it for the files of the checkout that a child process reads.
func DependOnFiles(t testing.TB, paths ...string) {
	t.Helper()
	for _, path := range paths {
		// Go records the size and the time of each entry of a directory that a test lists.
		err := filepath.WalkDir(path, func(_ string, _ fs.DirEntry, err error) error { return err })
		if err != nil {
			t.Fatal(err)
		}
	}
}
