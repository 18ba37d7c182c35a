#!/usr/bin/env bash
# publish.sh REGISTRY VERSION FOLDER pushes the image of the release in FOLDER to REGISTRY/weir, and then a chart that names
# it to REGISTRY/charts/weir, or to REGISTRY/weir-chart if the registry refuses that path, as Docker Hub does.
# "make publish" calls it. It needs no daemon, and takes credentials from Docker's config.json,
# or from REGISTRY_USER and REGISTRY_PASSWORD. PLAIN_HTTP=1 is for a registry without TLS.
set -euo pipefail
registry=${1%/} version=${2#v} files=$(realpath -m "$3")
cd "$(dirname "$0")/.."
image=$files/weir_${version}_image.tar
[ -f "$image" ] || { echo "$image is missing; PLATFORMS must have linux-amd64 or linux-arm64" >&2 && exit 1; }
crane=$(install/tool.sh crane)
helm=$(PATH=${WEIR_KUBE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/weir-kube}/bin:$PATH command -v helm || install/tool.sh helm)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ -n "${REGISTRY_PASSWORD:-}" ]; then
	export DOCKER_CONFIG=$work
	printf %s "$REGISTRY_PASSWORD" | "$crane" auth login "${registry%%/*}" --username "${REGISTRY_USER:?give it with REGISTRY_PASSWORD}" --password-stdin
fi
mkdir "$work/image"
tar -xf "$image" -C "$work/image"
tar -xf "$files/weir-$version.tgz" -C "$work"
# The tag follows the chart's version. A digest would stay through "helm upgrade --reuse-values".
sed -i "s|^  repository: localhost/weir.*|  repository: $registry/weir|" "$work/weir/values.yaml"

# push_chart pushes it to $chart. Helm takes the last part of that path from the chart's name.
push_chart() {
	sed -i "s|^name: .*|name: ${chart##*/}|" "$work/weir/Chart.yaml"
	"$helm" package "$work/weir" --destination "$work" >/dev/null &&
		timeout 5m "$helm" push ${PLAIN_HTTP:+--plain-http} "$work/${chart##*/}-$version.tgz" "oci://${chart%/*}"
}

fail() {
	echo "the $1 was not published; check the registry's name, REGISTRY_USER and REGISTRY_PASSWORD, or PLAIN_HTTP=1, and run this again" >&2
	echo "a registry such as ECR needs the repositories $registry/weir and $registry/charts/weir beforehand" >&2
	exit 1
}

timeout 30m "$crane" push ${PLAIN_HTTP:+--insecure} "$work/image" "$registry/weir:$version" || fail image

chart=$registry/charts/weir
if ! push_chart; then
	chart=$registry/weir-chart
	echo "trying $chart instead, because some registries have no nested paths" >&2
	push_chart || fail chart
fi
echo "install it with: helm install weir oci://$chart --version $version -n kube-system${PLAIN_HTTP:+ --plain-http}"
