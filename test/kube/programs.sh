#!/usr/bin/env bash
# programs.sh [node|specs|services|conformance|mcs|metallb|flannel|kuberouter|neighbours|edge|bench|prometheus] installs the programs of the Kubernetes tests into a cache outside the tree and links them in its
# folder bin: Kubernetes, etcd, Helm and promtool; with "node" also containerd and the workloads of "make day";
# with "specs" the upstream NetworkPolicy specs; with "services" the specs of Services; with "conformance" the suite of network-policy-api.
# With "mcs" it builds the suite of the Multi-Cluster Services API, and installs the programs of its pods.
# With "neighbours" it builds the AWS VPC CNI plugin and kube-network-policies. With "edge" it installs FRR and Traefik. With "bench" it builds a current etcd.
# It also installs BIRD and Debian's containerd, and with "metallb" the controller and the speaker of MetalLB. With "flannel" it builds flannel.
# With "kuberouter" it builds kube-router, by the newer Go that its module names, and installs ipset. With "prometheus" it unpacks Debian's server.
# Kubernetes, etcd and Helm come from conda-forge if micromamba is there, and otherwise from Go modules and Debian.
# With WEIR_KUBE_NEWEST=1, Kubernetes always comes from the Go modules, whose version is the newer one.
# WEIR_KUBE_CACHE moves the cache. Delete the cache to remove everything.
set -euo pipefail
cd "$(dirname "$0")"
cache=${WEIR_KUBE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/weir-kube}
go=${GO:-go}
packages=(kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 kubernetes-helm=4.2.0)

mkdir -p "$cache/bin"

# cached STEP KEY calls the function STEP with a new folder, unless it has run with this KEY, and links its programs.
cached() {
	local dir program
	dir=$cache/$1-$(sha256sum <<<"$2" | cut -c1-12)
	exec 9>"$dir.lock"
	flock 9
	if [ ! -e "$dir/complete" ]; then
		rm -rf "$dir"
		"$1" "$dir"
		touch "$dir/complete"
	fi
	for program in "$dir"/bin/*; do
		[ "$program" -ef "$cache/bin/${program##*/}" ] || ln -sf "$program" "$cache/bin/"
	done
}

kubernetes() {
	echo "installing into $cache: ${packages[*]}"
	micromamba create -q -y -p "$1" --override-channels -c conda-forge "${packages[@]}"
}

containerd() {
	echo "building containerd; the first time takes some minutes"
	"$go" build -C containerd -buildvcs=false -tags no_btrfs,no_devmapper,no_zfs,no_tracing,nri_no_wasm -ldflags "-s -w" -o "$1/bin/" tool
}

podman_cni() {
	echo "building podman with CNI; the first time takes some minutes"
	CGO_ENABLED=1 "$go" build -C podman -buildvcs=false -tags cni,seccomp,containers_image_openpgp,exclude_graphdriver_btrfs -ldflags "-s -w" -o "$1/bin/" tool 2>&1 |
		sed '/^go: downloading /d' >&2
}

# unpack FOLDER PACKAGE PROGRAM takes a program out of a Debian package, whose installation would start a service.
unpack() (
	echo "unpacking into $cache: $3"
	mkdir -p "$1/bin"
	cd "$1"
	apt-get download -qq "$2" 2>/dev/null || { apt-get update -qq && apt-get download -qq "$2"; }
	dpkg-deb --fsys-tarfile ./*.deb | tar -x -C bin --strip-components=3 --wildcards "./usr/*bin/$3"
	rm ./*.deb
)

promtool() {
	local package=promtool # Debian 12 has it only in the package of the server
	apt-cache show prometheus &>/dev/null || apt-get update -qq
	apt-cache show $package 2>/dev/null | grep ^Version: >/dev/null || package=prometheus
	unpack "$1" $package promtool
}

prometheus() {
	unpack "$1" prometheus prometheus
}

etcd() {
	unpack "$1" etcd-server etcd
	unpack "$1" etcd-client etcdctl
}

current_etcd() {
	echo "building a current etcd"
	"$go" build -C etcd -buildvcs=false -ldflags "-s -w" -o "$1/bin/current-etcd" tool 2>&1 | sed '/^go: downloading /d' >&2
}

bird() {
	unpack "$1" bird2 bird
	apt-cache depends bird2 | awk '/Depends: lib/ { print $2 }' | xargs ../../install/debs.sh
}

# FRR needs its own libraries, so a script starts its bgpd.
frr() (
	echo "unpacking into $cache: FRR"
	apt-cache depends frr | awk '/Depends: lib/ { print $2 }' | xargs ../../install/debs.sh
	mkdir -p "$1/bin"
	cd "$1"
	apt-get download -qq frr 2>/dev/null || { apt-get update -qq && apt-get download -qq frr; }
	dpkg-deb --extract ./*.deb .
	printf '#!/bin/sh\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$1/usr/lib/$(gcc -print-multiarch)/frr" "$1/usr/lib/frr/bgpd" >bin/frr-bgpd
	chmod +x bin/frr-bgpd
)

traefik() {
	installed micromamba || { echo "Debian has no Traefik; put traefik or micromamba into PATH" >&2 && exit 1; }
	micromamba create -q -y -p "$1" --override-channels -c conda-forge traefik=3.7.1
}

# Debian's containerd reads no CNI drop-ins. Only one link goes into bin, where the programs of the newer one are.
containerd1() {
	unpack "$1/debian" containerd "c*"
	mkdir "$1/bin"
	ln -s ../debian/bin/containerd "$1/bin/containerd1"
}

metallb() {
	echo "building MetalLB; the first time takes some minutes"
	"$go" build -C metallb -buildvcs=false -ldflags "-s -w" -o "$1/bin/" tool 2>&1 | sed '/^go: downloading /d' >&2
	for program in controller speaker; do mv "$1/bin/"{,metallb-}$program; done
}

# from_module FOLDER builds the programs of Kubernetes that $commands names.
from_module() {
	echo "building ${commands[*]}; the first time takes some minutes"
	local version
	version=$("$go" list -C upstream -m -f '{{.Version}}' k8s.io/kubernetes)
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w -X k8s.io/component-base/version.gitVersion=$version" -o "$1/bin/" \
		"${commands[@]/#/k8s.io/kubernetes/cmd/}" 2>&1 | sed '/^go: downloading /d' >&2
}

agnhost() {
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/" ./agnhost
}

upstream() {
	echo "building the upstream NetworkPolicy specs; the first time takes some minutes"
	"$go" test -C upstream -c -vet=off -ldflags "-s -w" -o "$1/bin/netpol.test"
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/" github.com/onsi/ginkgo/v2/ginkgo
}

services() {
	echo "building the upstream specs of Services; the first time takes some minutes"
	"$go" test -C upstream -c -vet=off -ldflags "-s -w" -o "$1/bin/services.test" ./services
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/agnhost-services" ./services/agnhost
}

conformance() {
	echo "building the conformance suite of network-policy-api"
	"$go" test -C upstream -c -vet=off -ldflags "-s -w" -o "$1/bin/conformance.test" ./conformance
	"$go" build -C upstream -buildvcs=false -ldflags "-s -w" -o "$1/bin/agnhost-conformance" ./conformance/agnhost
	cp "$("$go" list -C upstream -m -f '{{.Dir}}' sigs.k8s.io/network-policy-api)"/config/crd/experimental/*_clusternetworkpolicies.yaml "$1/crd.yaml"
}

mcs() {
	echo "building the conformance suite of the Multi-Cluster Services API"
	"$go" test -C mcs -c -vet=off -ldflags "-s -w" -o "$1/bin/mcs.test"
	../../install/debs.sh socat netcat-openbsd bind9-dnsutils
}

workloads() {
	echo "building CoreDNS and the clients of make day"
	"$go" build -C workloads -buildvcs=false -ldflags "-s -w" -o "$1/bin/" ./... 2>&1 | sed '/^go: downloading /d' >&2
}

# The CNI plugin is the last version that the CNI project released; flannel has continued it in a module of its own.
flannel() {
	echo "building flannel and its CNI plugin"
	CGO_ENABLED=1 "$go" build -C flannel -buildvcs=false -ldflags "-s -w" -o "$1/bin/flanneld" tool
	GOBIN=$1/bin "$("$go" env GOROOT)/bin/go" install -ldflags "-s -w" github.com/containernetworking/plugins/plugins/meta/flannel@v0.9.1
}

# It compiles without optimisation, because most of it is libraries that the tests never run.
kuberouter() {
	echo "building kube-router; the first time takes some minutes"
	GOTOOLCHAIN=go$(sed -n 's/^go //p' kuberouter/go.mod) GOFLAGS='' CGO_ENABLED=0 \
		"$go" build -C kuberouter -buildvcs=false -gcflags 'all=-N -l -dwarf=false' -ldflags "-s -w" -o "$1/bin/" tool 2>&1 | sed '/^go: downloading /d' >&2
}

neighbours() {
	echo "building the AWS VPC CNI plugin and kube-network-policies; the first time takes some minutes"
	"$go" build -C awscni -buildvcs=false -ldflags "-s -w" -o "$1/bin/aws-cni" tool
	"$go" build -C awscni -buildvcs=false -ldflags "-s -w" -o "$1/bin/aws-ipamd" ./ipamd
	"$go" build -C netpol -buildvcs=false -ldflags "-s -w" -o "$1/bin/kube-network-policies" tool
}

# download_servers also gets the libraries that this machine lacks, except those for Perl and for compiling queries.
download_servers() {
	local postgresql
	postgresql=$(apt-cache depends postgresql | grep -oE 'postgresql-[0-9]+$') &&
		apt-get install --simulate --no-install-recommends nginx "$postgresql" | awk '/^Inst lib/ && $2 !~ /perl|llvm|z3/ { print $2 }' |
		xargs apt-get download -qq -o APT::Sandbox::User=root nginx "$postgresql"
}

# servers FOLDER unpacks whole packages, because PostgreSQL needs its data files.
servers() (
	echo "unpacking into $cache: PostgreSQL and nginx"
	umask 022
	mkdir -p "$1/bin"
	cd "$1"
	download_servers 2>/dev/null || { apt-get update -qq && download_servers; }
	for deb in *.deb; do dpkg-deb --extract "$deb" . && rm "$deb"; done
	ln -s "usr/lib/$(gcc -print-multiarch)" libraries
	ln -sr usr/sbin/nginx usr/lib/postgresql/*/bin/{postgres,initdb} bin/
)

installed() { type -P "$@" >/dev/null; }

installed promtool || cached promtool "$(cat /etc/os-release)"
cached containerd1 "$(cat /etc/os-release)"
installed bird || cached bird "$(cat /etc/os-release)"
[ "${1:-}" != metallb ] || cached metallb "$("$go" version; cat metallb/go.sum)"
if [ "${1:-}" = edge ]; then
	cached frr "$(cat /etc/os-release)"
	installed traefik || cached traefik 3.7.1
fi
# Distributions build podman 5 and later without CNI.
! installed podman || [[ $(podman --version) == "podman version 4."* ]] || cached podman_cni "$(cat podman/go.sum)"
newest=${WEIR_KUBE_NEWEST:-}
if [ -z "$newest" ] && installed micromamba; then
	cached kubernetes "${packages[*]}"
else
	installed etcd etcdctl || cached etcd "$(cat /etc/os-release)"
	commands=(kube-apiserver kube-controller-manager kube-scheduler kubectl kube-proxy)
	[[ ${1:-} != node && -z $newest ]] || commands+=(kubelet kubeadm)
	if [ -n "$newest" ] || ! installed "${commands[@]}"; then
		cached from_module "${commands[*]} $(cat upstream/go.sum)"
	fi
	if ! installed helm; then
		helm=$(../../install/tool.sh helm)
		ln -sf "$helm" "$cache/bin/"
	fi
fi
if [ "${1:-}" = node ]; then
	cached containerd "$("$go" version; cat containerd/go.sum)"
	cached agnhost "$("$go" version; cat upstream/go.{mod,sum} upstream/agnhost/*.go)"
	cached servers "$(cat /etc/os-release)"
	cached workloads "$("$go" version; cat workloads/go.sum workloads/*/*.go)"
fi
[ "${1:-}" != specs ] || cached upstream "$("$go" version; cat upstream/go.{mod,sum} upstream/*.go)"
[ "${1:-}" != bench ] || cached current_etcd "$("$go" version; cat etcd/go.sum)"
[ "${1:-}" != prometheus ] || cached prometheus "$(cat /etc/os-release)"
[ "${1:-}" != flannel ] || cached flannel "$("$go" version; cat flannel/go.sum)"
if [ "${1:-}" = kuberouter ]; then
	cached kuberouter "$(cat kuberouter/go.{mod,sum})"
	../../install/debs.sh ipset
fi
[ "${1:-}" != neighbours ] || cached neighbours "$("$go" version; cat {awscni,netpol}/go.sum awscni/ipamd/*.go)"
[ "${1:-}" != services ] || cached services "$("$go" version; cat upstream/go.{mod,sum} upstream/services/{,*/}*.go)"
[ "${1:-}" != conformance ] || cached conformance "$("$go" version; cat upstream/go.{mod,sum} upstream/conformance/{,*/}*.go)"
[ "${1:-}" != mcs ] || cached mcs "$("$go" version; cat mcs/go.sum mcs/*.go)"
