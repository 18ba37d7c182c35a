#!/usr/bin/env bash
# go.sh makes sure that Go 1.21 or later is there, which fetches the version of go.mod by itself.
# It installs the distribution's Go if that is new enough. Otherwise it prints the command to type, and fails.
set -euo pipefail
wanted=$(sed -n 's/^go //p' "$(dirname "$0")/../go.mod")
new_enough() { [[ $1 =~ (go|:)1\.([0-9]+) ]] && ((BASH_REMATCH[2] >= 21)); }
usable() { new_enough "$(GOTOOLCHAIN=local "${GO:-go}" version 2>/dev/null)"; }

usable && exit
if [ "$(id -u)" = 0 ]; then
	install() { echo "installing: $*" && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null; }
	apt-get update -qq
	if new_enough "$(LC_ALL=C apt-cache policy golang-go | grep Candidate:)"; then
		install ca-certificates golang-go
		usable && exit
	fi
	install ca-certificates curl # for the command below
fi
cat >&2 <<EOF
Go 1.21 or later is not in the PATH. Install it with this command as root, then run make again:

  mkdir -p /usr/local/go$wanted && curl -fsSL https://go.dev/dl/go$wanted.linux-$(dpkg --print-architecture).tar.gz | tar -xz --strip-components=1 -C /usr/local/go$wanted && ln -sf /usr/local/go$wanted/bin/* /usr/local/bin/

EOF
exit 1
