#!/usr/bin/env bash
# boot.sh [RELEASE...] starts Debian's stock Linux 6.1 and 6.12 in QEMU, and loads the built-in BPF programs there. See doc.go.
# It unpacks the kernels outside the tree and installs none.
set -euo pipefail
cd "$(dirname "$0")"
[ $# -gt 0 ] || set -- 6.1 6.12
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# boot RELEASE prints the output of a machine, and fails unless all programs were loaded.
boot() {
	local kernel flags=
	kernel=$(../machines/debian.sh kernel amd64 "$1")
	[ "$1" != 6.1 ] || flags=-netfilter=false
	timeout --foreground $((10 * ${WEIR_TIMEOUT_FACTOR:-1}))m qemu-system-x86_64 -accel tcg -cpu Nehalem,+rdrand -m 1G -nodefaults -display none -no-reboot -serial "file:$work/$1.log" \
		-kernel "$kernel/vmlinuz" -initrd "$work/initrd" -append "console=ttyS0 loglevel=1 panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 -- $flags" ||
		echo "Linux $1: QEMU failed, or did not end in time; on a slow host, set WEIR_TIMEOUT_FACTOR=3"
	sed "s/\r//; s/^/Linux $1: /" "$work/$1.log"
	grep -q '^passed: ' "$work/$1.log" || { echo "Linux $1: FAILED"; return 1; }
}

[ "$(dpkg --print-architecture)" = amd64 ] || { echo "this test needs an amd64 machine" >&2; exit 1; }
# The tags make it static without a rebuild of all packages, which CGO_ENABLED=0 would cause.
"${GO:-go}" build -tags netgo,osusergo -o "$work/init" .
(cd "$work" && echo init | busybox cpio -o -H newc >initrd 2>/dev/null)

machines=() status=0
for release in "$@"; do
	boot "$release" &
	machines+=($!)
done
for machine in "${machines[@]}"; do wait "$machine" || status=1; done
exit $status
