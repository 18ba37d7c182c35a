#!/usr/bin/env bash
# assemble.sh DIR ARCH RELEASE files|system PACKAGE... writes the vmlinuz, initrd and root/ of one guest into DIR.
set -euo pipefail
dir=$1 arch=$2 release=$3 part=$4
shift 4
here=$(realpath "$(dirname "$0")")
"$here/debian.sh" kernel "$arch" "$release" >"$dir/kernel" &
root=$("$here/debian.sh" "$part" "$arch" busybox-static dash kmod iproute2 nftables ethtool "$@")
wait $!
kernel=$(<"$dir/kernel")

cd "$dir"
ln -s "$kernel/vmlinuz" .
cp -a "$root" root
cp -a "$kernel/boot" root/
cp -a "$kernel/lib/modules" root/lib/
mkdir -p root/{dev,proc,sys,run,tmp,root,exchange,etc/systemd/system/multi-user.target.wants}
cp "$here"/guest/{init,jobs}.sh root/
cp "$here/guest/jobs.service" root/etc/systemd/system/
ln -s ../jobs.service root/etc/systemd/system/multi-user.target.wants/
echo guest >root/etc/hostname
echo "127.0.0.1 localhost" >root/etc/hosts

# The initrd has the modules for the disk and the jobs, numbered in the order of loading.
mkdir -p early/{dev,root}
cp root/bin/busybox early/
cp "$here/guest/initrd.sh" early/init
modprobe -C /dev/null -d "$kernel" -S "$(ls "$kernel/lib/modules")" --show-depends -a virtio_{pci,blk,console,net} crc32c_generic ext4 9p 9pnet_virtio |
	awk '$1 == "insmod" && $2 !~ /intel/ && !seen[$2]++ { print 100 + NR, $2 }' |
	while read -r number module; do xz -dcf "$module" >"early/$number.ko"; done
(cd early && find . | busybox cpio -o -H newc >../initrd 2>/dev/null)
