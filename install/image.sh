#!/usr/bin/env bash
# image.sh NAME:TAG ARCHIVE PROGRAM[=PATH]... packs an OCI image without a daemon, a registry or root.
# The image has the programs (in /bin, or at PATH), their shared libraries from this machine, and busybox.
# ENTRYPOINT and CMD are JSON lists. "ctr images import", "podman load" and "docker load" read the archive.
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
	if [ "$(readlink "$from")" = weir-agent ]; then ln -s weir-agent "$root$to" && continue; fi
	install -D "$from" "$root$to"
	for library in $(ldd "$from" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "$root$library"; done
done
for applet in $(busybox --list); do [ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"; done
install -d "$root"/{etc,run,var}
install -d -m 1777 "$root/tmp"
ln -s /run "$root/var/run"
echo root:x:0:0::/:/bin/sh >"$root/etc/passwd"
echo root:x:0: >"$root/etc/group"

pack() { tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c "$@"; }
# store FILE TYPE moves a file to the blobs. It sets $sum, and $blob to the fields of the file's descriptor.
store() {
	sum=$(sha256sum <"$work/$1" | cut -d' ' -f1)
	blob=$(printf '"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %d' "$2" "$sum" "$(wc -c <"$work/$1")")
	mv "$work/$1" "$work/blobs/sha256/$sum"
}
mkdir -p "$work/blobs/sha256" "$(dirname "$archive")"
pack -f "$work/layer" -C "$root" .
store layer layer.v1.tar
layer=$blob layer_sum=$sum
cat >"$work/config" <<EOF
{"os": "linux", "architecture": "$("${GO:-go}" env GOHOSTARCH)", "config": {"Env": ["PATH=/bin"], "Entrypoint": ${ENTRYPOINT:-null}, "Cmd": ${CMD:-null}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$layer_sum"]}}
EOF
store config config.v1+json
# Docker reads manifest.json instead of the OCI index.
printf '[{"Config": "blobs/sha256/%s", "RepoTags": ["%s"], "Layers": ["blobs/sha256/%s"]}]\n' "$sum" "$name" "$layer_sum" >"$work/manifest.json"
printf '{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": {%s}, "layers": [{%s}]}\n' "$blob" "$layer" >"$work/manifest"
store manifest manifest.v1+json
cat >"$work/index.json" <<EOF
{"schemaVersion": 2, "manifests": [{$blob,
 "annotations": {"io.containerd.image.name": "$name", "org.opencontainers.image.ref.name": "$name"}}]}
EOF
echo '{"imageLayoutVersion": "1.0.0"}' >"$work/oci-layout"
pack -f "$archive" -C "$work" oci-layout index.json manifest.json blobs
