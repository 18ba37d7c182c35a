#!/usr/bin/env bash
# servers.sh provides the real servers for the long tests of the proxy, and prints a directory to append to PATH.
# It unpacks their Debian packages outside the tree. Installing them would enable their services.
set -euo pipefail
dir=${XDG_CACHE_HOME:-$HOME/.cache}/weir-servers
declare -A packages=([knotd]=knot [unbound]=unbound [named]=bind9 [dnsperf]=dnsperf [nginx]=nginx [haproxy]=haproxy [dnsdist]=dnsdist [wrk]=wrk)

download() {
	local needed
	needed=$(apt-get install --simulate --reinstall --no-install-recommends "$1" | awk '$1 == "Inst" { print $2 }') &&
		apt-get download -qq -o APT::Sandbox::User=root $needed
}

mkdir -p "$dir"/{bin,root}
cd "$dir"
for program in "${!packages[@]}"; do
	if PATH=$PATH:$dir/bin command -v "$program" >/dev/null; then continue; fi
	echo "unpacking ${packages[$program]} into $dir" >&2
	{ download "${packages[$program]}" || { apt-get update -qq && download "${packages[$program]}"; }; } >&2
	for deb in *.deb; do dpkg-deb --extract "$deb" root; rm "$deb"; done
	path=$(PATH=$dir/root/usr/sbin:$dir/root/usr/bin command -v "$program")
	libraries=lib/$(gcc -print-multiarch)
	printf '#!/bin/bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$dir/root/usr/$libraries:$dir/root/$libraries:$dir/root/usr/lib" "$path" >wrapper
	chmod +x wrapper
	mv wrapper "bin/$program"
done
echo "$dir/bin"
