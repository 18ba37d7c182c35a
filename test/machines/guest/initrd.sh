#!/busybox sh
# shellcheck shell=dash
# The first process of every guest mounts the disk. Its argument is the program to start there.
set -e
/busybox mount -t devtmpfs dev /dev
for module in /*.ko; do /busybox insmod "$module"; done
until [ -b /dev/vda ]; do /busybox sleep 0.1; done
/busybox mount -t ext4 /dev/vda /root
/busybox mount --move /dev /root/dev
exec /busybox switch_root /root "$1"
