#!/bin/busybox sh
# shellcheck shell=dash
# This takes the place of systemd in a small guest.
set -e
/bin/busybox mount -t proc proc /proc
mkdir -p /busybox
/bin/busybox --install -s /busybox
mount -t sysfs sys /sys
mount -t bpf bpf /sys/fs/bpf
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t tmpfs -o mode=755 run /run
chmod 1777 /tmp
ip link set lo up
echo 5000000 >/proc/1/timerslack_ns # the short sleeps of Go programs are costly to emulate
/jobs.sh
exit # without it the shell would replace itself, and nobody would collect orphans
