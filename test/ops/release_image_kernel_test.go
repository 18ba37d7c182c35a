//go:build soak

package ops

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// releaseTwice builds the last commit in two clones. The second differs in all that must not count.
const releaseTwice = `release() { make release VERSION=1.2.3 PLATFORMS="$*"; }
	git clone --quiet . "$0/first"
	(cd "$0/first"; release linux-amd64 linux-arm64)

	umask 077
	git clone --quiet "$0/first" "$0/second/clone"; cd "$0/second/clone"
	git tag v1.99.0; echo stray | tee cli/ui/page/stray.js >bpf/objects/stray.o
	mkdir -p ../{tmp,include/bpf}; echo '#error a header of the machine' >../include/bpf/bpf_helpers.h
	TMPDIR=$0/second/tmp CPATH=$0/second/include TZ=Asia/Tokyo GOFLAGS=-tags=faults GOAMD64=v2 GOARM64=v8.1 release linux-arm64 linux-amd64

	cd build/release; grep image.tar "$0/first/build/release/SHA256SUMS" | sha256sum --check
	mv weir_1.2.3_image.tar "$0/image.tar"`

func TestTheReleasedImageIsReproducibleAndRuns(t *testing.T) {
	dir := t.TempDir()
	inTree(t, releaseTwice, dir)

	testutils.Kernel(t, append(apiserver.Needs("containerd"), testutils.Tool("podman"), testutils.Tool("systemctl"))...)
	m := boot(t)
	inTree(t, `mv "$0/image.tar" "$1"; cp "${2%/*}"/{containerd,containerd-shim-runc-v2,ctr} "$1"`, dir, m.dir, apiserver.Program("containerd"))
	m.sh(`systemd-run --setenv=PATH="$PWD:$PATH" ./containerd --root /run/images`)
	m.until("./ctr version")
	m.sh("./ctr images import --local --all-platforms image.tar")

	const image = "localhost/weir:1.2.3"
	const podman = "podman --root /run/podman-images --storage-driver vfs --cgroup-manager cgroupfs --events-backend none --runtime crun "
	m.sh(podman + "load --input image.tar")
	for _, run := range []string{
		"./ctr run --rm --cgroup= --cpu-shares 0 " + image + " weir",
		podman + "run --rm --pull never --network none --cgroups disabled --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 " + image,
	} {
		assert.Regexp(t, `(?s)weir version 1\.2\.3\ncommit \w{40}\n.*weir-agent version 1\.2\.3\n`, m.sh(run+" sh -ec 'weir --version; weir-agent version'"))
	}

	for processor, name := range map[string]string{"amd64": "X86-64", "arm64": "AArch64"} {
		m.sh("mkdir " + processor + "; ./ctr images mount --platform linux/" + processor + " " + image + " " + processor)
		programs := processor + "/bin/{sh,weir{,-agent,-cni,-operator,-proxy,-relay}}"
		assert.Equal(t, "7", m.sh("readelf --file-header "+programs+" | grep -c 'Machine:.*"+name+"'"))
		assert.NotContains(t, m.sh("readelf --program-headers "+programs), "INTERP", "the image has no libraries")
	}
}
