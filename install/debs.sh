#!/usr/bin/env bash
# debs.sh PACKAGE... installs those of the Debian packages that are missing. It shows apt's output only after a failure.
set -euo pipefail
missing=()
for package in "$@"; do
	[[ $(dpkg-query -W -f='${db:Status-Status} ' "$package" 2>/dev/null) == installed* ]] || missing+=("$package")
done
[ ${#missing[@]} != 0 ] || exit 0
if [ "$(id -u)" != 0 ]; then
	echo "missing packages: ${missing[*]}; run 'make deps' as root" >&2
	exit 1
fi
echo "installing ${missing[*]}" | fold -s -w 120
export DEBIAN_FRONTEND=noninteractive
if ! output=$({ apt-get update -qq && apt-get install -y -qq --no-install-recommends "${missing[@]}"; } 2>&1); then
	echo "$output" >&2
	exit 1
fi
