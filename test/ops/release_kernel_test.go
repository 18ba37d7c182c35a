//go:build soak

package ops

import (
	"runtime"
	"testing"

	"github.com/weirnet/weir/test/box"
)

func TestAReleaseHasStampedFilesForEachPlatform(t *testing.T) {
	inTree(t, `make release VERSION=v1.2.3-rc.1
		set -x; cd build/release; v=1.2.3-rc.1
		sha256sum --check SHA256SUMS; test "$(wc -l <SHA256SUMS)" = 11
		built_for() { go version -m "$1" | tr -d '\n' | grep "GOARCH=${2#*_}.*GOOS=${2%_*}" >/dev/null; grep -qF $v "$1"; }
		for platform in {linux,darwin}_{amd64,arm64}; do
			tar -xf weir_${v}_$platform.tar.gz -C "$0"; built_for "$0/weir" $platform
		done
		busybox unzip -o weir_${v}_windows_amd64.zip -d "$0"; built_for "$0/weir.exe" windows_amd64
		for names in amd64:x86_64 arm64:aarch64; do
			package=weir_${v}_linux_${names%:*}
			test "$(dpkg-deb --show --showformat '${Version} ${Architecture} ${Depends}' $package.deb)" = "1.2.3~rc.1 ${names%:*} "
			test "$(rpm --query --queryformat '%{VERSION} %{ARCH}' --package $package.rpm)" = "1.2.3~rc.1 ${names#*:}"
			dpkg-deb --extract $package.deb "$0"
			for program in "$0"/usr/{bin,lib/cni}/*; do built_for "$program" linux_${names%:*}; done
		done
		tar -xOf weir-$v.tgz weir/Chart.yaml | grep -x "appVersion: $v"`, t.TempDir())
	checkPackages(t, box.Tree(t, "build/release/weir_1.2.3-rc.1_linux_"+runtime.GOARCH), `1\.2\.3-rc\.1`)
}
