#!/usr/bin/env bash
# programs.sh [node|services] installs the programs of the Kubernetes tests into a cache outside the tree and links them in its
# folder bin: Kubernetes, etcd, Helm and promtool; with "node" also containerd and the upstream NetworkPolicy specs;
# with "services" those of Services.
# WEIR_KUBE_CACHE moves the cache. Delete the cache to remove everything.
set -euo pipefail
cd "$(dirname "$0")"
cache=${WEIR_KUBE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/weir-kube}
go=${GO:-go}
packages=(kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 kubernetes-helm=4.2.0)

mkdir -p "$cache/bin"

# cached STEP KEY calls the function STEP with a new folder, unless it has run with this KEY, and links its programs.
cached() {
	local dir program
	dir=$cache/$1-$(sha256sum <<<"$2" | cut -c1-12)
	exec 9>"$dir.lock"
	flock 9
	if [ ! -e "$dir/complete" ]; then
		rm -rf "$dir"
		"$1" "$dir"
		touch "$dir/complete"
	fi
	for program in "$dir"/bin/*; do
		[ "$program" -ef "$cache/bin/${program##*/}" ] || ln -sf "$program" "$cache/bin/"
	done
}

kubernetes() {
	echo "installing into $cache: ${packages[*]}"
	micromamba create -q -y -p "$1" --override-channels -c conda-forge "${packages[@]}"
}

containerd() {
	echo "building containerd; the first time takes some minutes"
	"$go" build -C containerd -buildvcs=false -tags no_btrfs,no_devmapper,no_zfs,no_tracing,nri_no_wasm -ldflags "-s -w" -o "$1/bin/" tool
}

# Debian 12 has promtool only in the package of the server, which would start a service.
promtool() (
	echo "unpacking into $cache: promtool"
	mkdir -p "$1/bin"
	cd "$1"
	download() { apt-get download -qq promtool 2>/dev/null || apt-get download -qq prometheus; }
	download 2>/dev/null || { apt-get update -qq && download; }
	dpkg-deb --fsys-tarfile ./*.deb | tar -x -C bin --strip-components=3 ./usr/bin/promtool
	rm ./*.deb
)

upstream() {
	echo "building the upstream NetworkPolicy specs; the first time takes some minutes"
	"$go" test -C upstream -c -vet=off -ldflags "-s -w" -o "$1/bin/netpol.test"
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/" ./agnhost github.com/onsi/ginkgo/v2/ginkgo
}

services() {
	echo "building the upstream specs of Services; the first time takes some minutes"
	"$go" test -C upstream -c -vet=off -ldflags "-s -w" -o "$1/bin/services.test" ./services
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/agnhost-services" ./services/agnhost
}

type -P promtool >/dev/null || cached promtool "$(cat /etc/os-release)"
if command -v micromamba >/dev/null; then
	cached kubernetes "${packages[*]}"
fi
needed=(etcd etcdctl kube-apiserver kubectl kube-proxy helm)
[ "${1:-}" != node ] || needed+=(kube-controller-manager kube-scheduler kubelet)
missing=
for program in "${needed[@]}"; do
	PATH=$cache/bin:$PATH command -v "$program" >/dev/null || missing+=" $program"
done
if [ -n "$missing" ]; then
	echo "The Kubernetes tests need these programs:$missing." >&2
	echo "Install micromamba and run this again, or put the programs into PATH (tested: ${packages[*]})." >&2
	echo "Without them, 'go test' skips these tests and 'make test' counts them as failed. Building and the demo do not need them." >&2
	exit 1
fi
if [ "${1:-}" = node ]; then
	cached containerd "$("$go" version; cat containerd/go.sum)"
	cached upstream "$("$go" version; cat upstream/go.{mod,sum} upstream/*.go upstream/agnhost/*.go)"
fi
[ "${1:-}" != services ] || cached services "$("$go" version; cat upstream/go.{mod,sum} upstream/services/{,*/}*.go)"
