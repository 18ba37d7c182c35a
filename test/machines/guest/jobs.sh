#!/bin/sh
# This runs the host's commands, without a network that a test could break.
# The host writes a script into the shared folder, and its name to a serial port.
export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/busybox
mount -t 9p -o trans=virtio,msize=262144 exchange /exchange || exit
until [ -c "$(echo /dev/vport*p1)" ]; do sleep 0.1; done
exec <"$(echo /dev/vport*p1)"
echo 0 >/exchange/boot.status
while read -r job; do
	{
		sh -e "/exchange/$job" >"/exchange/$job.out" 2>&1
		echo $? >"/exchange/$job.status"
	} &
done
