//go:build kube

package kube

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// runScript runs bash outside any cluster. The first argument is $0.
func runScript(t *testing.T, dir, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-ec", script}, args...)...)
	cmd.Dir = dir
	box.Must(t, cmd)
}

// packRelease writes the image of a release into a directory, and returns the path of its chart.
func packRelease(t *testing.T, release, images string) (chart string) {
	source := box.FormerSource(t, release)
	runScript(t, source, `[ -e "$1/real/weir-operator" ] || go build "$2" -buildvcs=false -o "$1/real/weir-operator" ./operator
		install/image.sh "localhost/weir:$(sed -n 's/^appVersion: //p' install/chart/Chart.yaml)" "$0/weir.tar" \
			"$1"/real/weir{,-agent,-proxy,-operator} "$1/weir-cni" nft`, images, box.FormerBinaries(t, release), testmode.FormerBuildFlag)
	return filepath.Join(source, "install/chart")
}
