#!/usr/bin/env bash
# lint.sh runs golangci-lint, shellcheck, ESLint and tsc on the files that the baseline did not have, committed or not,
# the checks of go vet and the rules of imports on all files, and actionlint on the workflows.
set -euo pipefail
cd "$(dirname "$0")/../.."
top=$PWD baseline=0cac2f1c
go_version=$("${GO:-go}" env GOVERSION | sed 's/^go//; s/[ -].*//')
git cat-file -e "$baseline^{commit}" || { echo "this clone lacks the commit $baseline; fetch it with: git fetch --unshallow" >&2 && exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git ls-tree -r --name-only $baseline >"$work/baseline"
# A file of the baseline stays old when it moves.
{ git log --reverse --format= --name-status -M -l0 --diff-filter=R $baseline..HEAD && git diff --name-status -M -l0 --diff-filter=R HEAD; } |
	awk -F '\t' 'NR == FNR { old[$0]; print; next } $2 in old { old[$3]; print $3 }' "$work/baseline" - >"$work/old"

declare -A go_packages=(["$top"]=./...$'\n') # by module, one on each line
scripts=() javascript=() javascript_source=()
while read -r file; do
	[ -f "$file" ] || continue
	case $file in
	*/testdata/*.go | test/lint/rules/* | cli/ui/page/lib/*) ;; # inputs of tests and of the linter, and copies of libraries
	*.go)
		module=$top/${file%/*}
		until [ -e "$module/go.mod" ]; do module=${module%/*}; done
		[ "$module" = "$top" ] || go_packages[$module]+=$top/${file%/*}$'\n'
		;;
	*.test.js) javascript+=("$file") ;;
	*.js | *.mjs | *.cjs) javascript+=("$file") javascript_source+=("$file") ;;
	*.sh) scripts+=("$file") ;;
	*) if head -n 1 "$file" | grep -qaE '^#!.*\b(ba)?sh\b'; then scripts+=("$file"); fi ;;
	esac
done < <(git ls-files --cached --others --exclude-standard | grep -vxFf "$work/old")

# Each clone needs its own cache. A cached finding has the path of the clone that made it, which the list of old files lacks.
cache=${GOLANGCI_LINT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/golangci-lint}
GOLANGCI_LINT_CACHE=$cache/clone-$(git hash-object --stdin <<<"$top")
export GOLANGCI_LINT_CACHE

# golangci-lint has the checks of go vet too, so the libraries are read only once. Only those checks count in old files.
# It runs in the top folder for each module, because it keeps a separate cache for the go.mod of each folder.
lint_go() (
	linter=$(install/tool.sh golangci-lint) || exit
	mapfile -t packages < <(printf %s "${go_packages[$1]}")

	# gocritic resolves the import of its rules beside the module that it checks, so a workspace joins the two.
	rm -f "$work"/go.work*
	export GOWORK=$work/go.work
	printf 'go %s\nuse "%s"\nuse "%s"\n' "$go_version" "$1" "$top/test/lint/rules" >"$GOWORK"
	"$linter" run --config="$top/.golangci.yml" --issues-exit-code=0 "${packages[@]}" >"$work/findings" || exit
	awk -F : 'NR == FNR { old[$0]; next } $1 in old && /\((errcheck|gocritic|ineffassign|staticcheck|unused)\)$/ { next }
		{ print; found = 1 } END { exit found }' "$work/old" "$work/findings"
)

# tsc also checks the files that the new ones import; those findings are left out.
check_types() {
	cli/ui/node_modules/.bin/tsc --allowJs --checkJs --noEmit --strict --skipLibCheck --pretty false \
		--target es2022 --module esnext --moduleResolution bundler "$@" >"$work/types" && return
	[ -s "$work/types" ] && awk -F '(' 'NR == FNR { old[$0]; next } /^[^ ]/ { show = !($1 in old || $1 ~ "^cli/ui/page/lib/") }
		show { print; found = 1 } END { exit found }' "$work/old" "$work/types"
}

failed=()
for module in "${!go_packages[@]}"; do lint_go "$module" || failed+=(golangci-lint); done
[ ${#scripts[@]} = 0 ] || shellcheck "${scripts[@]}" || failed+=(shellcheck)
[ ${#javascript[@]} = 0 ] || cli/ui/node_modules/.bin/eslint --config cli/ui/eslint.config.js --max-warnings 0 "${javascript[@]}" || failed+=(eslint)
[ ${#javascript_source[@]} = 0 ] || check_types "${javascript_source[@]}" || failed+=(tsc)
"$(install/tool.sh actionlint)" || failed+=(actionlint)
[ ${#failed[@]} = 0 ] || { echo "failed: ${failed[*]}" >&2 && exit 1; }
