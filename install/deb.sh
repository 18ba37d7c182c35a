#!/usr/bin/env bash
# deb.sh ARCHIVE BIN MANUAL packs the Debian package, without root.
# BIN has the programs, and MANUAL the output of test/docs/manual. VERSION replaces the package's version.
set -euo pipefail
umask 022
archive=$1 bin=$2 manual=$3 here=$(dirname "$0")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

install -D -t "$root/usr/bin" "$bin"/weir{,-agent,-agent-etcd,-proxy}
install -D -t "$root/usr/lib/cni" "$bin/weir-cni" # Debian's runtimes look here, all others in /opt
install -d "$root"/{opt/cni/bin,etc/weir/objects}
ln -s /usr/lib/cni/weir-cni "$root/opt/cni/bin/"
install -m 644 -t "$root/etc/weir" "$here/debian/weir.yaml"
install -D -m 644 -t "$root/usr/lib/systemd/system" "$here/debian/weir-agent.service"
install -D -m 644 -t "$root/usr/share/doc/weir" "$here"/../docs/*.md
install -m 644 "$here/../LICENSE" "$root/usr/share/doc/weir/copyright"
cp -r "$manual"/* "$root/usr/share/"
gzip -9nr "$root/usr/share/man"
install -D -t "$root/DEBIAN" "$here"/debian/{postinst,prerm,postrm}
echo /etc/weir/weir.yaml >"$root/DEBIAN/conffiles"

# 0.1.0-dev becomes 0.1.0~dev+TIME, which sorts after earlier commits and before 0.1.0.
version=$("$bin/weir" --version | awk 'NR == 1 { sub("-", "~", $3); v = $3 } $1 == "date" && v ~ /~/ { gsub(/[^0-9]/, ""); v = v "+" $0 } END { print v }')
cat >"$root/DEBIAN/control" <<EOF
Package: weir
Version: ${VERSION:-$version}
Architecture: $(dpkg --print-architecture)
Maintainer: The Weir authors
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: libc6 (>= $(getconf GNU_LIBC_VERSION | cut -d' ' -f2)), nftables
Recommends: containernetworking-plugins, iproute2
Section: net
Priority: optional
Description: container networking and network policy with eBPF
 The node agent, its CNI plugin and proxy, and the command weir.
EOF
chmod -R u=rwX,go=rX "$root"
mkdir -p "$(dirname "$archive")"
dpkg-deb --root-owner-group --build "$root" "$archive"
