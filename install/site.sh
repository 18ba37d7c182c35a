#!/usr/bin/env bash
# site.sh builds the manual into build/site, and fails for any warning. "make docs" calls it.
set -euo pipefail
cd "$(dirname "$0")/.."
repository=$(sed -n 's/^  repository: //p' mkdocs.yml)
for page in docs/*.md; do
	grep -q " ${page#docs/}\$" mkdocs.yml || { echo "$page is in no section; add it to nav in mkdocs.yml" >&2 && exit 1; }
done
rm -rf build/docs
mkdir -p build
cp -r docs build/docs
# A path after a fence's language becomes its title; other words there are for test/docs. The site lacks the files outside docs/.
sed -i -E -e 's/^( *`{3}[a-z]+) (.*\..*)/\1 title="\2"/; t' -e 's/^( *`{3}text) output$/\1 title="From the output"/; t' \
	-e 's/^( *`{3}[a-z]+) .*/\1/' -e "s|\]\(\.\./|]($repository/blob/main/|g" build/docs/*.md
mkdocs build --strict

# A static host cannot redirect, and no server sees the anchor. So each former page gets a script.
sed -n 's|^\([a-z0-9-]*\)/ .*|\1|p' install/site-redirects.txt | while read -r page; do
	targets=$(sed -n "s|^$page/\(.*\) \(.*\)|'\1': '\2',|p" install/site-redirects.txt)
	successor=$(sed -n "s|^$page/ \([^#]*\).*|\1|p" install/site-redirects.txt)
	mkdir "build/site/$page"
	cat >"build/site/$page/index.html" <<-END
		<!doctype html>
		<title>Moved</title>
		<script>location.replace('../' + ({$targets}[location.hash] ?? '$successor' + location.hash))</script>
		<a href="../$successor">This page has moved.</a>
	END
done
