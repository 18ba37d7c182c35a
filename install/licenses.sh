#!/usr/bin/env bash
# licenses.sh FOLDER PROGRAM... writes FOLDER/THIRD_PARTY_LICENSES: the licences and notices of Go, of each module that the
# programs link, and of the libraries of the web UI. It fails for a module without a licence.
set -euo pipefail
export LC_ALL=C
out=$1 go=${GO:-go}
shift
cache=$("$go" env GOMODCACHE)

section() {
	printf '\n==== %s ====\n\n' "$1"
	cat "$2"
}

modules() {
	for program in "$@"; do
		[ "$(head -c 2 "$program")" = '#!' ] || "$go" version -m "$program"
	done | awk '$1 == "dep" { print $2 "@" $3 }' | sort -u
}

mkdir -p "$out"
{
	echo "Weir's programs contain the following software. 'go mod download MODULE@VERSION' fetches the source of a module."
	section "Go" "$("$go" env GOROOT)/LICENSE"
	section "Libraries of the web UI" "$(dirname "$0")/../cli/ui/page/lib/LICENSES.txt"
	modules "$@" | while read -r module; do
		dir=$cache/$(printf %s "$module" | sed 's/[A-Z]/!\L&/g')
		[ -d "$dir" ] || "$go" mod download -C / "$module"
		# Code that a module has copied has its licence in a subfolder.
		files=$(find "$dir" -name testdata -prune -o -type f -regextype egrep -iregex '.*/(licen[cs]e|copying|notice)[^/]*' ! -name '*.go' -printf '%P\n' | sort)
		[ -n "$files" ] || { echo "$module has no licence file; find out its terms, or link another module" >&2 && exit 1; }
		while read -r file; do section "$module: $file" "$dir/$file"; done <<<"$files"
	done
} >"$out/THIRD_PARTY_LICENSES"
