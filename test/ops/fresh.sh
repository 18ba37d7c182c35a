#!/usr/bin/env bash
# fresh.sh SUITE TARGET makes a bare Debian with only git and make, clones the last commit there, and runs "make TARGET" as root.
# It gets this machine's way to the registries: its hosts file, certificates and Go proxy.
set -euo pipefail
suite=$1 target=$2
cd "$(dirname "$0")/../.."
root=$(mktemp -d -p /var/tmp)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
eval "$(apt-config shell check_date Acquire::Check-Date)"
unshare --mount mmdebstrap --quiet --variant=apt --include=git,make,mount --dpkgopt=force-unsafe-io --aptopt="Acquire::Check-Date \"${check_date:-true}\"" "$suite" "$root"
cp --parents -r /etc/hosts /usr/local/share/ca-certificates "$root"
git clone --quiet --bare "file://$PWD" "$root/weir.git"

# The mounts and processes end with the command. Container runtimes refuse a chroot, so the root is really changed.
unshare --mount --pid --fork --kill-child sh -ec '
	mount --bind "$0" "$0" && cd "$0"
	mount -t proc proc proc && mount -t sysfs sysfs sys && mount -t tmpfs -o mode=755 tmpfs run
	mount --rbind /dev dev && mount --rbind /sys/fs/cgroup sys/fs/cgroup
	pivot_root . mnt && umount --lazy /mnt
	exec "$@"' "$root" \
	env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin GOPROXY="$(go env GOPROXY)" NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt \
	bash -ec 'git clone --quiet file:///weir.git /weir; cd /weir; make $0; exit' "$target" 2>&1 | tee "$root/output"

read -r lines columns < <(wc --lines --max-line-length <"$root/output")
if [ "$target" = demo ] && ((lines > 70 || columns > 120)); then
	echo "$suite: make demo printed $lines lines of up to $columns columns; the limits are 70 and 120" >&2
	exit 1
fi
echo "$suite: make $target passed after $SECONDS s, with $lines lines of up to $columns columns"
