#!/usr/bin/env bash
# release.sh VERSION FOLDER SYSTEM-PROCESSOR... writes the files of a release into FOLDER: an archive with weir for each
# platform, the Debian and RPM packages for those of Linux, one image for linux-amd64 and linux-arm64, the chart, and SHA256SUMS.
# "make release" calls it. The programs and the image are the same on any machine.
set -euo pipefail
umask 022
[ $# -ge 3 ] || { echo "usage: release.sh VERSION FOLDER SYSTEM-PROCESSOR..." >&2 && exit 2; }
version=${1#v} out=$(realpath -m "$2")
shift 2
number='(0|[1-9][0-9]*)'
word="($number|[0-9]*[A-Za-z][0-9A-Za-z]*)"
if ! [[ $version =~ ^$number\.$number\.$number(-$word(\.$word)*)?$ ]]; then
	echo "'$version' is not a version; write it as in VERSION=1.2.3 or VERSION=1.2.3-rc.1" >&2
	exit 2
fi
cd "$(dirname "$0")/.."
go=${GO:-go}
# Of Go's settings, only those stay that say where modules and caches are.
settings=$("$go" env | grep -E '^GO(AUTH|CACHE|INSECURE|MODCACHE|NOPROXY|NOSUMDB|PATH|PROXY|SUMDB|TMPDIR)=' | sed 's/^/export /')
unset "${!GO@}"
eval "$settings"
GOTOOLCHAIN=go$(sed -n 's/^go //p' go.mod)
export GO=$go GOENV=off GOWORK=off GOTOOLCHAIN
# Without cgo, the programs run with any C library. The generators get the same flags, so no package is compiled twice.
export CGO_ENABLED=0 GOFLAGS=-trimpath
for platform in "$@"; do
	"$go" tool dist list | tr / - | grep -Fx -- "$platform" >/dev/null || { echo "Go has no platform '$platform'; write it as in PLATFORMS=linux-arm64" >&2 && exit 2; }
done
helm=$(PATH=${WEIR_KUBE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/weir-kube}/bin:$PATH command -v helm || install/tool.sh helm)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files
mkdir "$files"
stamp="-X github.com/weirnet/weir/pkg/version.stamp=$version"

build() {
	GOOS=$system GOARCH=$processor "$go" build -C "$work/source" -buildvcs=true -ldflags "-s -w $stamp" -o "$bin/$1" "$2"
}

# stage_image collects the files of the image for one processor.
stage_image() {
	local root=$work/image/$processor debian
	debian=$(install/pinned.sh)/$processor
	build weir-operator ./operator
	build weir-relay ./relay
	build weir-speaker ./speaker
	install -D -t "$root/bin" "$bin"/weir* "$debian/bin/busybox"
	install -D -m 644 "$work/source/LICENSE" "$root/usr/share/doc/weir/copyright"
	install/licenses.sh "$root/usr/share/doc/weir" "$bin"/weir*
	install -D -m 644 {"$debian","$root"}/usr/share/doc/busybox-static/copyright
}

install/source.sh "$work/source"
"$helm" package install/chart --version "$version" --app-version "$version" --destination "$files" >/dev/null
"$go" run -ldflags "$stamp" ./test/docs/manual "$work/manual"
for platform in "$@"; do
	echo "building $version for $platform"
	system=${platform%-*} processor=${platform#*-} bin=$work/$platform
	archive=$files/weir_${version}_${system}_$processor
	install -D -m 644 -t "$bin" LICENSE
	if [ "$system" = windows ]; then
		build weir.exe ./cmd/weir
		install/licenses.sh "$bin" "$bin/weir.exe"
		zip -qjX "$archive.zip" "$bin"/{weir.exe,LICENSE,THIRD_PARTY_LICENSES}
	else
		build weir ./cmd/weir
		install/licenses.sh "$bin" "$bin/weir"
		tar -czf "$archive.tar.gz" --owner=0 --group=0 -C "$bin" weir LICENSE THIRD_PARTY_LICENSES
	fi
	[ "$system" = linux ] || continue
	build weir-agent ./daemon
	build weir-proxy ./proxy
	build weir-cni ./plugins/weir-cni
	for format in deb rpm; do
		VERSION=$version ARCH=$processor install/package.sh "$archive.$format" "$bin" "$work/manual"
	done
	case $processor in amd64 | arm64) stage_image ;; esac
done
if [ -d "$work/image" ]; then
	parts=()
	for root in "$work"/image/*; do parts+=("${root##*/}=$root"); done
	"$go" run -C install/oci . -gzip "localhost/weir:$version" "$files/weir_${version}_image.tar" "${parts[@]}"
fi
(cd "$files" && sha256sum weir* >SHA256SUMS)

mkdir -p "$out"
rm -f "$out"/weir_*.{tar,tar.gz,zip,deb,rpm} "$out"/weir-*.tgz
mv "$files"/* "$out"
ls -d "$out"/*
