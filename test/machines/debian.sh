#!/usr/bin/env bash
# debian.sh unpacks a part of a Debian 12 guest into a cache outside the tree, and prints its folder. It installs nothing.
#
#   debian.sh kernel ARCH RELEASE      vmlinuz, and the modules and the configuration in boot/ and lib/
#   debian.sh files ARCH PACKAGE...    the files of the packages and their dependencies; works for any processor
#   debian.sh system ARCH PACKAGE...   a configured system with the packages; only for this machine's processor
set -euo pipefail
part=$1 arch=$2
shift 2
cache=${XDG_CACHE_HOME:-$HOME/.cache}/weir-kernels
work=$cache/$part-$arch.part
sources="deb http://deb.debian.org/debian bookworm main
deb http://deb.debian.org/debian-security bookworm-security main"

# guest_apt runs apt-get or apt-cache with package lists of its own, as if nothing were installed.
guest_apt() {
	timeout --foreground 20m "$@" -qq -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User=root \
		-o Acquire::Retries=3 -o Acquire::Languages=none -o Acquire::GzipIndexes=false -o Dir::Cache="$work" \
		-o Dir::State="$cache/apt-$part-$arch" -o Dir::State::status=/dev/null -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=-
}

update() {
	mkdir -p "$cache/apt-$part-$arch/lists/partial" archives/partial
	echo "$sources" >sources.list
	guest_apt apt-get update
}

kernel() {
	local package
	update
	package=$(guest_apt apt-cache pkgnames "linux-image-$1." | grep -E "^linux-image-[0-9.]+[-+][0-9deb]+-$arch$" | sort -V | tail -1) ||
		{ echo "Debian 12 has no Linux $1 for $arch; try 6.1 or 6.12"; exit 1; }
	guest_apt apt-get download "$package"
	# Most modules are drivers for hardware that no guest has.
	dpkg-deb --fsys-tarfile ./*.deb | tar -x -C root --transform 's,^./usr/lib/modules,./lib/modules,' \
		--exclude={sound,gpu,media,wireless,ethernet,scsi,infiniband,usb,staging,iio,comedi,hid,hwmon,input,platform,xfs,btrfs,ocfs2,bcachefs,smb}
	mv root/boot/vmlinuz-* root/vmlinuz
	depmod -b root "${package#linux-image-}"
}

files() {
	update
	guest_apt apt-get install --download-only --no-install-recommends "$@"
	for package in archives/*.deb; do dpkg-deb -x "$package" root; done
	rm -rf root/usr/share/{doc,locale,man}
}

system() {
	eval "$(apt-config shell check_date Acquire::Check-Date)"
	timeout --foreground 40m unshare --mount mmdebstrap --quiet --variant=essential --architectures="$arch" --include="$*" \
		--dpkgopt=force-unsafe-io --aptopt='APT::Sandbox::User "root"' --aptopt="Acquire::Check-Date \"${check_date:-true}\"" bookworm root - <<<"$sources"
	: >root/etc/resolv.conf
}

folder=$cache/$part-$arch-$({ declare -f "$part"; echo "$@"; } | sha256sum | cut -c1-12)
mkdir -p "$cache"
[ -d "$folder" ] || { exec 9>"$work.lock"; flock 9; }
if [ ! -d "$folder" ]; then
	rm -rf --one-file-system "$work"
	mkdir -p "$work/root"
	cd "$work"
	"$part" "$@" >&2
	mv root "$folder"
	rm -rf "$work"
fi
echo "$folder"
