#!/usr/bin/env bash
# node.sh runs a Kubernetes node, and on node1 the controllers, until its standard input is closed. Start it in a network namespace
# of its own, in a folder with the files beside it, admin.kubeconfig, kubelet.kubeconfig, ca.crt, key.pem and the images
# (*.tar). The environment gives NODE_NAME, NODE_IPS, POD_CIDRS, PROXY_MODE, and DISK, EVICTS and KUBE_PROXY (true or false).
# NETWORK, if set, names the script of a network plugin other than Weir. NETWORK.toml may have further settings of containerd.
#
# The node has its own processes, mounts and cgroups. It writes to this folder only; the logs are in log/, and run/ is its /run.
# With DISK, images and containers are in this folder too, so a second start in a new network namespace is a reboot.
set -euo pipefail
cgroups=/sys/fs/cgroup
hierarchies=$(findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS | grep "^$cgroups")

# outside makes a cgroup in each hierarchy, runs the node in them, and removes them.
outside() {
	local target type parent
	groups=()
	trap remove_groups EXIT
	while read -r target type _; do
		parent=$target # in version 2, a cgroup that has processes cannot give controllers to a child
		[ "$type" = cgroup2 ] || parent+=$(sed -nE "s/^[0-9]+:(name=)?${target##*/}://p" /proc/self/cgroup)
		groups+=("$(mktemp -d "$parent/weir-kube-XXXXXX")")
		if [ "${target##*/}" = cpuset ]; then cp "$parent"/cpuset.{cpus,mems} "${groups[-1]}"; fi
	done <<<"$hierarchies"
	(
		ln -sfn "/proc/$BASHPID/root/run" run
		exec unshare --pid --mount-proc --uts --ipc --kill-child bash "$0" join_groups "${groups[@]}"
	)
}

join_groups() {
	for group; do echo 0 >"$group/cgroup.procs"; done
	exec unshare --cgroup bash "$0" inside
}

remove_groups() {
	for group in "${groups[@]}"; do
		for _ in {1..100}; do
			if find "$group" -depth -type d -delete; then continue 2; fi
			sleep 0.3
		done
		exit 1
	done
}

mount_cgroups() {
	local target type options
	[[ $hierarchies == "$cgroups cgroup2"* ]] || mount -t tmpfs tmpfs $cgroups
	while read -r target type options; do
		mkdir -p "$target"
		mount -t "$type" -o "$options" "$type" "$target"
	done <<<"$hierarchies"
	if [ -e $cgroups/cgroup.controllers ]; then
		mkdir $cgroups/init
		echo 0 >$cgroups/init/cgroup.procs
		sed -E 's/\w+/+&/g' $cgroups/cgroup.controllers >$cgroups/cgroup.subtree_control
	fi
}

mount_folders() {
	local dir setting
	mount -t tmpfs -o mode=755 tmpfs /run
	for dir in /etc /opt /var/lib; do # to make mount points in them
		mkdir -p /run/{upper,work}$dir
		mount -t overlay -o "lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir" overlay $dir
	done
	mkdir -p log root/{etc/cni/net.d,opt/cni/bin} /var/lib/containerd
	for dir in /etc/cni /opt/cni /var/lib/{cni,kubelet,weir}; do
		[[ -z ${NETWORK:-} || $dir != */weir ]] || continue # the uninstall must remove it
		mkdir -p "root$dir" $dir
		mount --bind "root$dir" $dir
	done
	mount --bind log /var/log
	if $DISK || $EVICTS; then # the kubelet cannot measure a tmpfs
		mkdir -p root/var/lib/containerd
		mount --bind root/var/lib/containerd /var/lib/containerd
	else
		mount -t tmpfs tmpfs /var/lib/containerd
	fi
	umount --lazy /sys
	mount -t sysfs sysfs /sys
	[ -z "${RELEASE:-}" ] || mount -t bpf bpf /sys/fs/bpf # the present chart mounts it
	# The kubelet would change these settings for the whole machine.
	for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
		cat /proc/sys/$setting >"/run/${setting##*/}"
		mount --bind "/run/${setting##*/}" /proc/sys/$setting
	done
}

start() { "$@" >>"log/$1.log" 2>&1 & }

start_controllers() {
	start kube-scheduler --kubeconfig=admin.kubeconfig --leader-elect=false --secure-port=0
	start kube-controller-manager --kubeconfig=admin.kubeconfig --leader-elect=false --secure-port=0 \
		--service-account-private-key-file=key.pem --root-ca-file=ca.crt --allocate-node-cidrs --cluster-cidr="$POD_CIDRS" \
		--node-monitor-grace-period=1h --kube-api-qps=200 \
		--controllers=cronjob,daemonset,deployment,disruption,replicaset,statefulset,endpoint,endpointslice,endpointslicemirroring,garbagecollector,job,namespace,nodeipam,nodelifecycle,root-ca-cert-publisher,serviceaccount,serviceaccount-token
}

# inside is process 1 of the node: at its end the kernel kills all others.
inside() {
	[ $$ = 1 ]
	mount_folders
	mount_cgroups
	mount --make-rshared /
	echo "$NODE_NAME" >/proc/sys/kernel/hostname
	cp /usr/lib/cni/{loopback,portmap,bridge,host-local} /opt/cni/bin/

	if [[ ${VALUES:-} == *encryption=* ]] && ! unshare --net ip link add type wireguard 2>/dev/null; then
		for device in weir_wg{0,1}; do start wireguard-go --foreground "$device"; done
	fi

	! $EVICTS || sed -i /stats_collect_period/d containerd.toml
	[ ! -e "${NETWORK:-}.toml" ] || cat "$NETWORK.toml" >>containerd.toml
	start containerd --config containerd.toml
	[ "$NODE_NAME" != node1 ] || start_controllers
	until [ -S /run/containerd/containerd.sock ]; do read -rt 0.2 || [ $? -gt 128 ]; done # ends with the input too
	[ -e imported ] || for image in *.tar; do ctr --connect-timeout=3m -n k8s.io images import --local "$image"; done
	touch imported
	start kubelet --config=kubelet.yaml --kubeconfig=kubelet.kubeconfig --node-ip="$NODE_IPS" --local-storage-capacity-isolation="$EVICTS" \
		--housekeeping-interval="$($EVICTS && echo 10s || echo 1m)"
	if $KUBE_PROXY; then # its default size of the conntrack table would hold for the whole machine
		start kube-proxy --kubeconfig=admin.kubeconfig --proxy-mode="$PROXY_MODE" --cluster-cidr="$POD_CIDRS" --conntrack-max-per-core=0
	fi
	[ -z "${NETWORK:-}" ] || start "./$NETWORK.sh"
	cat
}

"${@:-outside}"
