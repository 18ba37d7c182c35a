#!/usr/bin/env bash
# fresh.sh SUITE TARGET makes a bare Debian with mmdebstrap, and runs "make TARGET" on the last commit there, as root.
# The chroot gets this machine's way to the registries: its hosts file, certificates and Go proxy.
set -euo pipefail
suite=$1 target=$2
cd "$(dirname "$0")/../.."
root=$(mktemp -d -p /var/tmp)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
eval "$(apt-config shell check_date Acquire::Check-Date)"
unshare --mount mmdebstrap --quiet --variant=apt --include=make --dpkgopt=force-unsafe-io --aptopt="Acquire::Check-Date \"${check_date:-true}\"" "$suite" "$root"
cp --parents -r /etc/hosts /usr/local/share/ca-certificates "$root"
git archive --prefix=weir/ HEAD | tar -x -C "$root"

# The mounts and processes of a command end with it.
inside() {
	unshare --mount --pid --fork --kill-child sh -ec '
		mount --bind "$0" "$0" && cd "$0"
		mount -t proc proc proc && mount -t sysfs sysfs sys && mount -t tmpfs -o mode=755 tmpfs run
		exec chroot . "$@"' "$root" \
		env -i -C /weir HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin GOPROXY="$(go env GOPROXY)" bash -ec "$1"
}

if said=$(inside 'make go' 2>&1); then
	echo "$suite: make installed Go"
else
	command=$(grep 'https://go.dev/dl/' <<<"$said") || { echo "$said" >&2 && exit 1; }
	[ "$suite" = bookworm ] || { echo "$suite has a new Go, but make did not install it" >&2 && exit 1; }
	echo "$suite: make printed the command that installs Go"
	# Test machines may not reach go.dev, so the download is replaced by this machine's Go.
	tar -c -C "$(go env GOROOT)" . | gzip -1 >"$root/go.tar.gz"
	inside "$(sed 's|https://go.dev/dl/[^ ]*|file:///go.tar.gz|' <<<"$command")"
fi
inside "go version; make $target"
echo "$suite: make $target passed"
