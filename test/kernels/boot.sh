#!/usr/bin/env bash
# boot.sh starts Debian's Linux 6.1 and 6.12 in QEMU, and loads the built-in BPF programs there. See doc.go.
# It unpacks the kernels outside the tree and installs none.
set -euo pipefail
cd "$(dirname "$0")"
# This script changes a kernel, so each version of it has its own cache.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/weir-kernels/$(sha256sum boot.sh | cut -c1-12)
releases=(6.12)
if grep -q '^12\.' /etc/debian_version; then releases+=(6.1); else echo "Linux 6.1: left out, because only Debian 12 has it"; fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# newest RELEASE prints the newest package of a release that apt knows, if any.
newest() {
	apt-cache pkgnames "linux-image-$1." | { grep -E "^linux-image-[0-9.]+[-+][0-9deb]+-amd64$" || true; } | sort -V | tail -1
}

# Linux 6.1 refuses a map key that a function got as an argument; 6.6 accepts it. So this adds
# PTR_TO_MEM (17) to the verifier's list map_key_value_types, in the uncompressed kernel.
accept_arguments_as_keys() {
	perl -0777 -pe 's/^.*?(?=\xfd7zXZ\0\0)//s' vmlinuz | { xz -dc --single-stream; cat >/dev/null; } |
		perl -0777 -pe '$list = pack("V5", 6, 8, 7, 5, 4);
			s/\Q$list\E\K\0(?=\0{19})/\x11/g == 1 or die "the kernel has no such list of types, or several\n"' >changed
	mv changed vmlinuz
}

# fetch RELEASE puts the kernel into the cache.
fetch() {
	local package
	timeout --foreground 5m apt-get update -qq
	package=$(newest "$1")
	[ -n "$package" ] || { echo "apt knows no Linux $1; this test needs Debian 12 with its security updates, or Debian 13" >&2; exit 1; }
	echo "unpacking $package into $cache"
	mkdir -p "$cache" "$work/$1"
	pushd "$work/$1" >/dev/null
	timeout --foreground 10m apt-get download -qq -o APT::Sandbox::User=root "$package"
	dpkg-deb --fsys-tarfile ./*.deb | tar -xO --wildcards './boot/vmlinuz-*' >vmlinuz
	[ "$1" != 6.1 ] || accept_arguments_as_keys
	mv vmlinuz "$cache/$1.part"
	mv "$cache/$1.part" "$cache/$1"
	popd >/dev/null
}

# boot RELEASE prints the output of a machine, and fails unless all programs were loaded.
boot() {
	local flags=
	[ "$1" != 6.1 ] || flags=-netfilter=false
	timeout --foreground 10m qemu-system-x86_64 -accel tcg -cpu max -m 1G -nodefaults -display none -no-reboot -serial "file:$work/$1.log" \
		-kernel "$cache/$1" -initrd "$work/initrd" -append "console=ttyS0 loglevel=1 panic=-1 mitigations=off -- $flags" ||
		echo "Linux $1: QEMU failed, or did not end in 10 minutes"
	sed "s/\r//; s/^/Linux $1: /" "$work/$1.log"
	grep -q '^passed: ' "$work/$1.log" || { echo "Linux $1: FAILED"; return 1; }
}

[ "$(dpkg --print-architecture)" = amd64 ] || { echo "this test needs an amd64 machine" >&2; exit 1; }
CGO_ENABLED=0 "${GO:-go}" build -o "$work/init" .
(cd "$work" && echo init | busybox cpio -o -H newc >initrd 2>/dev/null)
for release in "${releases[@]}"; do [ -e "$cache/$release" ] || fetch "$release"; done

machines=() status=0
for release in "${releases[@]}"; do
	boot "$release" &
	machines+=($!)
done
for machine in "${machines[@]}"; do wait "$machine" || status=1; done
exit $status
