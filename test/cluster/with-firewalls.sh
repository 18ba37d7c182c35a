#!/usr/bin/env bash
# with-firewalls.sh SCRIPT runs a script that sees Debian's ufw and firewalld, with their default settings and a D-Bus.
# They are only unpacked, because an installed firewall would close the machine's own network.
# Start it in the network namespace of a node. Without a SCRIPT it only downloads the packages.
set -euo pipefail
packages=${XDG_CACHE_HOME:-$HOME/.cache}/weir-firewalls

if [ $# = 0 ]; then
	[ ! -d "$packages" ] || exit 0
	mkdir -p "$(dirname "$packages")"
	cd "$(mktemp -d "$packages.XXXXXX")"
	apt-get update -qq
	apt-get download -qq -o APT::Sandbox::User=root ufw firewalld
	for package in *.deb; do dpkg-deb --extract "$package" .; done
	[ ! -d lib ] || cp -r lib usr/
	cp usr/share/ufw/iptables/*.rules usr/share/ufw/ufw.conf etc/ufw/
	mv "$PWD" "$packages"
	exit 0
fi

if [ $$ != 1 ]; then
	exec unshare --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi

mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
for dir in usr etc; do
	mkdir /run/$dir.upper /run/$dir.work
	mount -t overlay overlay -o "lowerdir=$packages/$dir:/$dir,upperdir=/run/$dir.upper,workdir=/run/$dir.work" /$dir
done
mkdir /run/dbus
dbus-daemon --system --fork
export PATH=/usr/sbin:/usr/bin
bash -e -c "$1"
