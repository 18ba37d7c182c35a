package ops

import (
	"os"
	"regexp"
	"strings"
	"testing"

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

func TestTheShopRunsFromThePackages(t *testing.T) {
	dir := t.TempDir()
	inTree(t, `go run ./test/docs/manual "$0/manual"
		for format in deb rpm; do COMPRESSION=none install/package.sh "$0/weir.$format" bin "$0/manual"; done`, dir)
	checkPackages(t, dir+"/weir", `\S+`)
}

// checkPackages runs the shop from the unpacked BASE.deb. It then installs that and BASE.rpm in turn,
// runs the shop and the service from each, and removes it.
func checkPackages(t *testing.T, base, versionPattern string) {
	demo := fromPage(t, "docs/kubernetes.md", "```sh test=TestTheShopRunsFromThePackages\n(.*)")[0]
	testutils.Kernel(t, testutils.Tool("rpm"), testutils.Tool("systemctl"))
	m := boot(t)
	inTree(t, `cp "$0.deb" "$1/weir.deb"; cp "$0.rpm" "$1/weir.rpm"`, base, m.dir)
	m.sh(`tree='` + box.Tree(t, ".") + `'; [ ! -d "$tree" ] || mount -t tmpfs tmpfs "$tree"`)
	clean := m.state()

	m.sh("dpkg-deb --extract weir.deb unpacked")
	assert.Contains(t, m.sh("unpacked/usr/bin/weir lab demo unpacked/usr/share/weir/examples/shop --brief"), "left over: nothing")

	for _, p := range []struct{ install, remove string }{
		{"dpkg --no-triggers -i weir.deb", "dpkg --no-triggers --purge weir"},
		{"rpm --upgrade --replacepkgs --nodeps weir.rpm", "rpm --erase weir"},
	} {
		m.sh(p.install)
		assert.Regexp(t, `^weir-agent version `+versionPattern+`\n`, m.sh("weir-agent version"))

		out := m.sh(demo)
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
