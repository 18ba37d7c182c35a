# shellcheck shell=bash
# shellcheck disable=SC2089,SC2090 # Go itself reads the quotes in GOFLAGS
# CI begins with an empty build cache, so these flags shorten Go's builds.

# As in a release. So the CNI plugin shares its packages with the other programs, and none needs the linker of C.
export CGO_ENABLED=0

# Go's tools trade memory for time, and write no debugging data.
quick='-dwarf=false -c=1'
GOFLAGS="$(go env GOFLAGS) -ldflags=-w '-toolexec=env GOGC=400'"

# Most libraries hardly run, and compile in half the time without inlining. Weir and the busy ones keep it.
GOFLAGS+=" '-gcflags=all=$quick -l'"
for packages in std github.com/{weirnet,cilium/ebpf,go-json-experiment}/... golang.org/x/{net,sys}/... go.yaml.in/...; do
	GOFLAGS+=" '-gcflags=$packages=$quick'"
done
GOFLAGS+=" '-gcflags=github.com/weirnet/weir/test/...=$quick -l'" # most of these only wait for other programs
GOFLAGS+=" '-gcflags=github.com/weirnet/weir/test/cases=$quick'"
export GOFLAGS
