#!/usr/bin/env bash
# source.sh FOLDER makes the tree from which a release is compiled: the commit, the changes of tracked files, and new objects
# of the data plane. Nothing else of this clone or machine may reach the programs. Go would record tags and untracked files,
# and the objects in bpf/objects come from this machine's headers.
set -euo pipefail
source=$(realpath -m "$1")
cd "$(dirname "$0")/.."
wanted=19.1.7 # that of Debian 12 and 13
if [ "$(clang-19 -dumpversion)" != $wanted ] || ! strip=$(command -v llvm-strip-19); then
	echo "a release needs clang-19 and llvm-strip-19 in version $wanted; build it on Debian 12 or 13, after 'make deps'" >&2
	exit 1
fi
debian=$(install/pinned.sh)

git init --quiet --template= "$source"
git -C "$source" config core.autocrlf false
git -C "$source" fetch --quiet --depth=1 --no-tags "$PWD" HEAD
git -C "$source" reset --quiet --hard FETCH_HEAD
git diff-index --patch --binary HEAD | git -C "$source" apply --allow-empty --whitespace=nowarn

# The loader runs this clang in a new folder. The objects name their headers, so the path is relative.
tools=$source/build
mkdir "$tools"
ln -s "$strip" "$tools/llvm-strip"
cat >"$tools/clang" <<'EOF'
#!/bin/sh -e
ln -s "$HEADERS" include
exec env -i PATH="$PATH" clang-19 --no-default-config -nostdlibinc -isystem include -isystem include/x86_64-linux-gnu "$@"
EOF
chmod +x "$tools/clang"
echo "compiling the data plane"
output=$(HEADERS=$debian/amd64/usr/include "${GO:-go}" run ./pkg/datapath/loader/builtin \
	-clang "$tools/clang" -sources "$source/bpf" -out "$source/bpf/objects" 2>&1) || { echo "$output" >&2 && exit 1; }
