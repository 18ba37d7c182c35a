#!/usr/bin/env bash
# routed.sh is a CNI plugin like those of clouds: a routed veth for each pod, an address outside the Node's podCIDR,
# and a source rule that leads to table 2. Without CNI_COMMAND, it installs itself on the node.
set -euo pipefail

install_plugin() {
	cp "$0" /opt/cni/bin/routed
	echo '{"name": "cloud", "cniVersion": "0.4.0", "plugins": [
		{"type": "routed", "ipam": {"type": "host-local", "subnet": "10.244.10'"${NODE_NAME#node}"'.0/24"}}]}' >/etc/cni/net.d/10-cloud.conflist
}

add() {
	local result address mac=ee:ee:ee:ee:ee:ee
	result=$(/opt/cni/bin/host-local)
	[[ $result =~ ([0-9.]+)/24 ]]
	address=${BASH_REMATCH[1]}
	ip -batch - <<-EOF
		link add $1 address $mac up type veth peer name $CNI_IFNAME netns ${CNI_NETNS##*/}
		route replace $address dev $1
		rule add priority 512 to $address lookup main
		rule add priority 1536 from $address lookup 2
	EOF
	nsenter --net="$CNI_NETNS" ip -batch - <<-EOF
		address add $address/32 dev $CNI_IFNAME
		link set $CNI_IFNAME up
		route add 169.254.1.1 dev $CNI_IFNAME
		route add default via 169.254.1.1
		neighbour add 169.254.1.1 lladdr $mac dev $CNI_IFNAME
	EOF
	printf '{"cniVersion": "0.4.0", "ips": [{"version": "4", "address": "%s/32"}]}' "$address"
}

delete() {
	local address
	if read -r address _ < <(ip route show dev "$1"); then
		ip -batch - <<-EOF
			rule delete to $address
			rule delete from $address
			link delete $1
		EOF
	fi
	/opt/cni/bin/host-local
}

case ${CNI_COMMAND:-} in
"") install_plugin ;;
ADD) add "eni${CNI_CONTAINERID::11}" ;;
DEL) delete "eni${CNI_CONTAINERID::11}" ;;
esac
