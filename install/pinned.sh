#!/usr/bin/env bash
# pinned.sh prints a folder with the parts of Debian 12 that go into a release, whatever this machine has installed:
# busybox in amd64/ and arm64/, and the headers of the data plane in amd64/. The first call downloads them, without root.
# DEBIAN_MIRROR names another mirror, or a snapshot if Debian has replaced these versions.
set -euo pipefail
umask 022
packages=(busybox-static:{amd64,arm64}"=1:1.35.0-4+deb12u1+b1" libbpf-dev:amd64=1:1.1.2-0+deb12u1 linux-libc-dev:amd64=6.1.176-1)
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
dir=${XDG_CACHE_HOME:-$HOME/.cache}/weir-tools/debian-$(sha256sum <<<"${packages[*]}" | cut -c1-12)

# private_apt keeps its sources and lists in the current folder.
private_apt() {
	timeout --foreground 10m apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- \
		-o Dir::State::Lists="$PWD/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" \
		-o APT::Architectures=amd64,arm64 -o APT::Default-Release= -o APT::Sandbox::User="$(id -un)" "$@" >&2
}

mkdir -p "${dir%/*}"
exec 9>"$dir.lock"
flock 9
if [ ! -d "$dir" ]; then
	work=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	mkdir -p lists/partial unpacked
	echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror bookworm main" >sources.list
	if ! { private_apt update && private_apt download "${packages[@]}"; }; then
		echo "cannot get the pinned packages from $mirror; set DEBIAN_MIRROR, or update the versions in install/pinned.sh" >&2
		exit 1
	fi
	for deb in *.deb; do dpkg-deb --extract "$deb" "unpacked/$(dpkg-deb --field "$deb" Architecture)"; done
	mv unpacked "$dir"
fi
echo "$dir"
