#!/usr/bin/env bash
# prepare.sh ROOT adds what kubeadm needs to the files of a Debian system. NODE is the folder of a node that has no pods yet.
set -euo pipefail
umask 022
root=$1
cp -r --no-preserve=mode "$(dirname "$0")/etc" "$root"
echo node2 >"$root/etc/hostname"
echo 192.0.2.3 node2 >>"$root/etc/hosts"

for program in containerd containerd-shim-runc-v2 kubeadm kubelet; do
	install -D -t "$root/usr/local/bin" "$(command -v $program)"
done
install -D -t "$root/opt/cni/bin" /usr/lib/cni/loopback
mkdir -p "$root/etc/containerd" "$root/etc/kubernetes/manifests"
sed 's/SystemdCgroup = false.*/SystemdCgroup = true}}/' "$NODE/containerd.toml" >"$root/etc/containerd/config.toml"
# The guest would take minutes to unpack the images.
cp -a "$NODE/root/var/lib/containerd" "$root/var/lib/"
systemctl --root="$root" enable systemd-networkd containerd kubelet
