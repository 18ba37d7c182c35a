#!/usr/bin/env bash
# go.sh makes sure that "go" can build this module. Go 1.21 and later fetch the version of go.mod by themselves.
# An older Go, such as that of Debian 12, can still download it as a module and verify its checksum.
set -euo pipefail
cd "$(dirname "$0")/.."
wanted=$(sed -n 's/^go //p' go.mod)
usable() { hash -r && problem=$("${GO:-go}" list -m 2>&1); }
fail() { printf '%s\n' "$problem" "Weir needs Go $wanted. $1" >&2 && exit 1; }

usable && exit
[ "$(id -u)" = 0 ] || fail "Install it, or run 'make go' as root."
install/debs.sh ca-certificates golang-go
usable && exit

root=/usr/local/go$wanted
echo "installing Go $wanted into $root"
module=golang.org/toolchain@v0.0.1-go$wanted.linux-$(go env GOHOSTARCH)
(cd / && go mod download "$module")
mkdir -p "$root"
cp -r --no-preserve=mode "$(go env GOMODCACHE)/$module/." "$root"
# A module has no executable files and no inner go.mod.
chmod +x "$root"/bin/* "$root"/pkg/tool/*/*
find "$root" -name _go.mod -exec sh -c 'cp "$0" "${0%_go.mod}go.mod"' {} \;
ln -sf "$root"/bin/* /usr/local/bin/
usable || fail "Put $root/bin at the front of PATH."
