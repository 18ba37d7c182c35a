# boot.sh DIR starts a machine. It runs in new namespaces; DIR has the same path inside.
set -eu
[ $$ = 1 ] || { echo "only the tests may run this script" >&2 && exit 1; }
umask 022
dir=$1
mkdir "$dir/machine"
mount -t tmpfs tmpfs "$dir/machine"
cd "$dir/machine"
mkdir root changes work
mount -t overlay -o lowerdir=/,upperdir=changes,workdir=work overlay root
cd root
for empty in dev run tmp; do mount -t tmpfs -o mode=755 tmpfs $empty; done
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
mkdir -p ".$dir" run/changes
mount --bind "$dir" ".$dir"
mount --bind -r ../changes run/changes
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -r sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t bpf bpf sys/fs/bpf
pivot_root . mnt
umount -l /mnt
mount --make-rshared /
ip link set lo up

rm -rf /{etc,lib,usr/lib,usr/local/lib}/systemd/system{,-generators}/* /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/* /etc/cni/net.d/*
for target in sysinit basic multi-user; do echo '[Unit]' >/lib/systemd/system/$target.target; done
printf '[Unit]\nDefaultDependencies=no\n' >/lib/systemd/system/sysinit.target
mkdir /etc/systemd/system/service.d
printf '[Service]\nStandardOutput=append:%s/log\n' "$dir" >/etc/systemd/system/service.d/log.conf
exec env -i container=test /lib/systemd/systemd --unit=multi-user.target --log-target=console
