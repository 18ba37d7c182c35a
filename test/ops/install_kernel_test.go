package ops

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// fromPage returns the first group of each match in a page of the manual.
func fromPage(t *testing.T, page, pattern string) (found []string) {
	text, err := os.ReadFile(box.Tree(t, page))
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		found = append(found, match[1])
	}
	require.NotEmpty(t, found, "%s has no %s", page, pattern)
	return found
}

// goInstall commits the tree as version $2 to a repository in $0, to which git leads the module's URL, and runs the commands $1 there.
// An overlay keeps this made-up version out of the machine's module cache.
const goInstall = `
git init --quiet --bare "$0/weir.git"
snapshot() { git --git-dir="$0/weir.git" --work-tree=. -c user.name=test -c user.email=test@example.com "$@"; }
snapshot add --all; snapshot commit --quiet --no-gpg-sign -m snapshot; snapshot tag --no-sign "v$2"
cp -r examples/shop "$0/"
modules=$(go env GOMODCACHE) PATH=$(go env GOROOT)/bin:$PATH
cd "$0"
mkdir layer; mount -t tmpfs tmpfs layer; mkdir layer/{changes,work}
mount -t overlay -o "lowerdir=$modules,upperdir=layer/changes,workdir=layer/work" overlay "$modules"
export GOPRIVATE=github.com/weirnet GIT_ALLOW_PROTOCOL=file GOBIN=$0/bin RUNNER_TEMP=$0/runner
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$0/weir.git.insteadOf GIT_CONFIG_VALUE_0=https://github.com/weirnet/weir
eval "$1"`

func TestGoInstallGivesWeir(t *testing.T) {
	// Go may need to fetch modules, so the commands run in the network namespace that Kernel leaves.
	network, err := os.Open("/proc/thread-self/ns/net")
	require.NoError(t, err)
	defer func() { assert.NoError(t, network.Close()) }()
	testutils.Kernel(t, testutils.Tool("unshare"))
	dir := t.TempDir()
	version := fmt.Sprint("0.99.", time.Now().Unix()) // Go's build cache assumes that a version never changes
	commands := append(fromPage(t, "README.md", "```sh test="+t.Name()+"\n(.*)"), fromPage(t, "docs/ci.md", `(GOBIN=\S+ go install .*)`)...)
	commands = append(commands, strings.Replace(commands[0], "@latest", "@v"+version, 1))
	inTree(t, `nsenter --net=/proc/$PPID/fd/$0 unshare --mount bash -ec "$@"`, fmt.Sprint(network.Fd()), goInstall, dir, strings.Join(commands, "\n"), version)

	for _, installed := range []string{"bin/weir", "runner/weir", ".bin/weir"} {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "$0 --version; $0 policy table shop", installed)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		assert.Regexp(t, `(?s)^weir version `+regexp.QuoteMeta(version)+`\n.*\nops/scanner +I `, string(out))
	}
}

func TestTheShopRunsFromThePackages(t *testing.T) {
	dir := t.TempDir()
	inTree(t, `go run ./test/docs/manual "$0/manual"
		for format in deb rpm; do COMPRESSION=none install/package.sh "$0/weir.$format" bin "$0/manual"; done`, dir)
	checkPackages(t, dir+"/weir", `\S+`)
}

// checkPackages installs BASE.deb and BASE.rpm in turn, runs the shop and the service from each, and removes it.
func checkPackages(t *testing.T, base, versionPattern string) {
	demo := fromPage(t, "docs/operations.md", "```sh test=TestTheShopRunsFromThePackages\n(.*)")[0]
	testutils.Kernel(t, testutils.Tool("rpm"), testutils.Tool("systemctl"))
	m := boot(t)
	inTree(t, `cp "$0.deb" "$1/weir.deb"; cp "$0.rpm" "$1/weir.rpm"`, base, m.dir)
	m.sh(`tree='` + box.Tree(t, ".") + `'; [ ! -d "$tree" ] || mount -t tmpfs tmpfs "$tree"`)
	clean := m.state()
	for _, p := range []struct{ install, remove string }{
		{"dpkg --no-triggers -i weir.deb", "dpkg --no-triggers --purge weir"},
		{"rpm --upgrade --replacepkgs --nodeps weir.rpm", "rpm --erase weir"},
	} {
		m.sh(p.install)
		assert.Regexp(t, `^weir-agent version `+versionPattern+`\n`, m.sh("weir-agent-etcd version"))

		// The demo's exit code also counts the BPF objects of other tests, so the state below stands in for it.
		out, _ := m.try(demo)
		require.Regexp(t, `(?s)== 0 cells differ.*POST /rates/eur +403.*enforcement never: \d+ of`, out)
		assert.NotRegexp(t, "DIFFERS|DENIED WITHOUT", out)
		summary, _, _ := strings.Cut(out, "left over:")
		assert.NotRegexp(t, ".{121}", summary)
		assert.LessOrEqual(t, strings.Count(summary, "\n"), 55, "make demo has 70 lines for this and the build")
		require.Equal(t, clean, m.state())

		const pid = "weir status --wait 2m >/dev/null; systemctl show --value -p MainPID weir-agent"
		before := m.sh("systemctl start weir-agent; " + pid)
		m.sh(p.install)
		assert.NotEqual(t, before, m.sh(pid), "an upgrade restarts the agent")
		m.sh(p.remove)
		require.Equal(t, clean, m.state())
	}
}
