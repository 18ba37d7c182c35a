#!/usr/bin/env bash
# image.sh NAME:TAG ARCHIVE PROGRAM[=PATH]... packs a container image without a daemon, a registry or root.
# The image has the programs (in /bin, or at PATH), their shared libraries from this machine, and busybox.
# ENTRYPOINT is a JSON list. "ctr images import", "podman load" and "docker load" read the archive.
set -euo pipefail
umask 022
name=$1 archive=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

for program in busybox "$@"; do
	from=$(PATH=$PATH:/usr/sbin:/sbin command -v "${program%=*}") || { echo "${program%=*} is missing; run 'make deps build'" >&2; exit 1; }
	to=/bin/${from##*/}
	[[ $program != *=* ]] || to=${program#*=}
	install -D "$from" "$root$to"
	for library in $(ldd "$from" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "$root$library"; done
done
for applet in $(busybox --list); do [ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"; done
install -d "$root"/{etc,run,var}
install -d -m 1777 "$root/tmp"
ln -s /run "$root/var/run"
echo root:x:0:0::/:/bin/sh >"$root/etc/passwd"
echo root:x:0: >"$root/etc/group"
printf '%s\n' 'icmp 1' 'tcp 6' 'udp 17' 'ipv6-icmp 58' 'sctp 132' >"$root/etc/protocols" # for nft

pack() { tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c "$@"; }
pack -f "$work/layer.tar" -C "$root" .
cat >"$work/config.json" <<EOF
{"os": "linux", "architecture": "$("${GO:-go}" env GOHOSTARCH)", "config": {"Env": ["PATH=/bin"], "Entrypoint": ${ENTRYPOINT:-null}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)"]}}
EOF
printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]\n' "$name" >"$work/manifest.json"
mkdir -p "$(dirname "$archive")"
pack -f "$archive" -C "$work" manifest.json config.json layer.tar
