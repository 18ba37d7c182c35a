# "make help" lists the everyday targets, whose description follows "##". That of the other targets follows "#".
SHELL := /bin/bash
GO ?= go
BIN := $(CURDIR)/bin
# A build calls "git status", whose lock would touch .git. Go would then repeat the tests that look at that directory.
export GIT_OPTIONAL_LOCKS := 0
FUZZ ?= ./proxy/... ./pkg/proxy/... ./pkg/policy/l7 ./pkg/datapath/xtables
FUZZTIME ?= 2m
MODES ?= WEIR_TEST_FLAGS=--routing=vxlan WEIR_TEST_FLAGS=--share-prefixes-from=1 WEIR_TEST_FLAGS=--kube-proxy-replacement=full WEIR_TEST_STORE=kube
# A command for xargs -P that prints its output in one piece.
WHOLE = bash -c 'out=$$($(1) "$$@" 2>&1); code=$$?; printf "== %s\n%s\n" "$$*" "$$out"; exit $$code' -
# Runs unit tests with a fixed seed, and leaves out the packages without tests from the output.
UNIT = set -o pipefail; WEIR_KERNEL_TESTS=skip RAPID_SEED=$${RAPID_SEED:-1} $(GO) test -vet=off $(1) | sed '/\[no test files\]$$/d'
# The packages with goroutines or locks that their unit tests use.
CONCURRENT := ./pkg/endpoint/{.,cell,creator,metadata,regenerator,restorer}
CONCURRENT += ./pkg/endpointmanager ./pkg/identity/cache ./pkg/ipcache ./pkg/ipam ./pkg/policy/repository ./pkg/health
CONCURRENT += ./pkg/flow/{cell,parser,ring} ./pkg/service ./pkg/sharing ./pkg/source/ingest ./proxy/podnames
CONCURRENT += ./operator/mesh/{importer,services} ./pkg/mesh/{inquiry,peers} ./pkg/egress/router
CONCURRENT += ./speaker/gossip ./pkg/history/{opendenials,recorder}
# The tests on kubelets and in guests have targets of their own.
SUBJECTS := $(filter-out arch kube kernels machines,$(sort $(patsubst test/%/,%,$(dir $(wildcard test/*/*_test.go)))))
# A cluster with kubelets needs two cores for its load, so the tests take turns on a small machine.
SIDE_BY_SIDE = -parallel $$(($$(nproc) < 4 ? 1 : 2))
L7_SERVERS = $$(test/l7/servers.sh)
CROSS ?= darwin-amd64 windows-amd64
PLATFORMS ?= linux-amd64 linux-arm64 darwin-amd64 darwin-arm64 windows-amd64
VERSION ?= $(shell sed -n 's/^appVersion: //p' install/chart/Chart.yaml)
IMAGE ?= localhost/weir:$(VERSION:v%=%)
STAMP = -ldflags "-X github.com/weirnet/weir/pkg/version.stamp=$(VERSION:v%=%)"
# Leaves out Go's line for each module that it downloads.
QUIET = 2>&1 | sed '/^go: downloading /d' >&2; exit $${PIPESTATUS[0]}
# The only lists of Debian packages: for building and the demo, for the linters, for "make test", for all subjects, and for one.
BUILD_DEBS := clang-19 llvm-19 libbpf-dev linux-libc-dev gcc libc6-dev iproute2 iputils-ping nftables ca-certificates git
LINT_DEBS := $(if $(shell command -v shellcheck),,shellcheck) $(if $(shell command -v npm),,nodejs npm)
DOCS_DEBS := mkdocs mkdocs-material python3-pymdownx
QUICK_DEBS := $(BUILD_DEBS) iptables containernetworking-plugins apache2-bin libxml2-utils
TEST_DEBS := $(QUICK_DEBS) bpftool procps iperf3 ethtool tcpdump busybox-static curl
BROWSER_DEBS := chromium-headless-shell fonts-dejavu-core
PODMAN_DEBS := podman crun libseccomp-dev pkgconf
# Encryption on a kernel without WireGuard.
WIREGUARD_DEBS := wireguard-go wireguard-tools
DEBS_chained := runc
DEBS_cluster := dbus-daemon dbus-system-bus-common python3-firewall python3-nftables
DEBS_compat := protobuf-compiler libprotobuf-dev
DEBS_docs := $(DOCS_DEBS) $(BROWSER_DEBS) bind9-dnsutils
DEBS_egress := $(WIREGUARD_DEBS)
DEBS_encryption := $(WIREGUARD_DEBS)
DEBS_formats := $(WIREGUARD_DEBS)
DEBS_hubble := $(BROWSER_DEBS)
# Real servers and clients; no package starts a service.
DEBS_l7 := $(BROWSER_DEBS) dnsmasq-base bind9-dnsutils python3-boto3 runc
DEBS_mesh := $(WIREGUARD_DEBS)
DEBS_node := $(PODMAN_DEBS)
# These tests start the packages and the image; mmdebstrap makes a bare Debian.
DEBS_ops := $(PODMAN_DEBS) systemd runc mmdebstrap rpm zip
# A real VPN client in a pod.
DEBS_routes := openvpn
DEBS_twin := $(WIREGUARD_DEBS)
DEBS := $(sort $(TEST_DEBS) $(LINT_DEBS) $(foreach subject,$(SUBJECTS),$(DEBS_$(subject))))
# The upstream specs of Services need more options than those of busybox.
DEBS += netcat-openbsd wget
# make kernels and make machines start older kernels in an emulator.
DEBS += qemu-system-x86 xz-utils kmod e2fsprogs
# The subjects that need npm's packages, and those that need no program of Kubernetes.
WITH_NPM := docs hubble l7
WITHOUT_KUBE := box cases compat conntrack dataplane differential docs drift hubble l7 portable projects routes run
# The packages whose tests compile on macOS too.
PORTABLE := ./offline/... ./cli/{checks,kubeclient,sysdump,ui} ./test/arch
PORTABLE += ./pkg/{labels,identity,types,flow,history,proxy/fqdn,service/loadbalancer,util/atomicfile}
PORTABLE += ./pkg/policy/{.,api,explain,k8s,l7,oracle,repository,types,whytext} ./pkg/source/{filesource,ingest,lastgood,manifest,objects}
UNIT_PACKAGES = $(if $(filter linux,$(shell $(GO) env GOOS)),$$($(GO) list ./... | grep -v /weir/test/) ./test/arch ./test/bench/commands ./test/box ./test/cases ./test/projects ./test/run,$(PORTABLE))

.PHONY: help deps debs build cross demo lab test soak bench image kube test-kube test-chained test-encryption conformance conformance-mcs day lint generate
.PHONY: package go fresh race kernels machines small-machines
.PHONY: soak-node soak-cluster soak-packages soak-builds soak-why soak-l7 soak-modes test-metallb fuzz
.PHONY: twin unit unit-race vet-portable e2e e2e-ci e2e-deps check release bpffs build-debs test-debs npm objects node-binaries kube-node soak-parts
.DEFAULT_GOAL := help

help: # list the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## /\1\t/' | expand -t 10
	@printf '\n%s\n' '"make soak-parts" lists the long tests, and CONTRIBUTING.md has the other targets.'

deps: debs npm # install Go, the missing Debian packages and the Kubernetes programs for tests, mount bpffs
	@test/kube/programs.sh
	@test/cluster/with-firewalls.sh
	@install/tool.sh nfpm >/dev/null
	@$(GO) build -C install/oci -o /dev/null . $(QUIET)

go:
	@GO=$(GO) install/go.sh

bpffs:
	@if [ $$(id -u) = 0 ] && [ "$$(stat -f -c %T /sys/fs/bpf 2>/dev/null)" != bpf_fs ]; then mount -t bpf bpf /sys/fs/bpf; fi

build-debs: go
	@install/debs.sh $(BUILD_DEBS)

debs: go bpffs
	@install/debs.sh $(DEBS)

npm:
	@install/debs.sh $(LINT_DEBS)
	@[ cli/ui/node_modules/.package-lock.json -nt cli/ui/package-lock.json ] || (cd cli/ui && npm ci --no-audit --no-fund)

# A machine with another clang, or without Debian's packages, builds with what it has.
objects: go
	@if [ $$(id -u) = 0 ] && command -v apt-get >/dev/null; then install/debs.sh $(BUILD_DEBS); fi
	@echo "compiling the data plane"
	@out=$$($(GO) run ./pkg/datapath/loader/builtin 2>&1) || { echo "$$out" >&2; exit 1; }

node-binaries: objects
	@echo "building weir-agent; the first time takes some minutes"
	@$(GO) build $(RACE) -buildvcs=auto $(STAMP) -o $(BIN)/weir-agent ./daemon $(QUIET)
	@echo "building weir-proxy, weir-cni and weir"
	@$(GO) build $(RACE) $(STAMP) -o $(BIN)/weir-proxy ./proxy $(QUIET)
	@CGO_ENABLED=0 $(GO) build $(STAMP)" -s -w" -o $(BIN)/weir-cni ./plugins/weir-cni $(QUIET)
	@$(GO) build -buildvcs=auto $(STAMP) -o $(BIN)/weir ./cmd/weir $(QUIET)

build: node-binaries ## compile the data plane, and the programs into bin/
	@echo "building weir-operator, weir-relay and weir-speaker"
	@$(GO) build $(RACE) $(STAMP) -o $(BIN)/weir-operator ./operator $(QUIET)
	@$(GO) build $(RACE) $(STAMP) -o $(BIN)/weir-relay ./relay $(QUIET)
	@$(GO) build $(RACE) $(STAMP) -o $(BIN)/weir-speaker ./speaker $(QUIET)

cross: # compile weir for macOS and Windows into bin/SYSTEM-PROCESSOR/; CROSS chooses the targets
	@for t in $(CROSS); do GOOS=$${t%-*} GOARCH=$${t#*-} $(GO) build -o $(BIN)/$$t/weir$$(GOOS=$${t%-*} $(GO) env GOEXE) ./cmd/weir || exit 1; done

demo: build-debs bpffs node-binaries ## build, and check the policies of examples/shop with real packets (root)
	@$(BIN)/weir lab demo examples/shop --brief
	@echo "every denial with its rule: bin/weir lab demo examples/shop"
	@echo "add --ui to see the packets in a browser"

lab: node-binaries ## leave examples/shop running, until "bin/weir lab down" (root)
	@$(BIN)/weir lab up examples/shop

test-debs: go bpffs
	@install/debs.sh $(QUICK_DEBS)

test: test-debs build ## the unit tests, the kernel tests beside the code, and one lab (root)
	@$(GO) run ./test/run -suite=quick

unit: go ## the tests that need only Go; on macOS those of the portable packages
	@$(call UNIT,$(UNIT_PACKAGES))

vet-portable: go # check that make unit would compile for macOS, and weir for macOS and Windows
	@$(GO) run ./test/portable -os darwin $(PORTABLE) ./cmd/weir
	@$(GO) run ./test/portable -os windows ./cmd/weir

# The detector makes properties five times slower, and "make test" runs all their cases.
# It also runs the test of a big cluster, which has only one goroutine.
unit-race: export RAPID_CHECKS ?= 10
unit-race: export CGO_ENABLED = 1
unit-race: export GORACE = atexit_sleep_ms=0
unit-race: go # the unit tests of the concurrent core, with the race detector
	@$(call UNIT,-race -skip ^TestABigClusterIsValidInput $(CONCURRENT))

ifeq ($(SUBJECT),)
E2E_TESTS := -suite=e2e
e2e-deps: deps
else
E2E_TESTS := -slow 0 ./test/$(SUBJECT)/...
e2e-deps: go bpffs $(if $(filter $(SUBJECT),$(WITH_NPM)),npm)
	$(if $(filter $(SUBJECT),$(SUBJECTS)),,$(error give no SUBJECT, or one of: $(SUBJECTS)))
	@install/debs.sh $(TEST_DEBS) $(DEBS_$(SUBJECT))
	@$(if $(filter $(SUBJECT),$(WITHOUT_KUBE)),,test/kube/programs.sh)
	@$(if $(filter $(SUBJECT),cluster),test/cluster/with-firewalls.sh)
endif

e2e: e2e-deps build ## all end-to-end tests; SUBJECT=services and RUN=REGEXP choose some (root)
	@$(GO) run ./test/run -run '$(value RUN)' $(E2E_TESTS)

e2e-ci: deps build # the end-to-end tests that test/run/ci.txt lists (root)
	@$(GO) run ./test/run -slow 20s -suite=ci

check: lint unit # lint, and the unit tests

race: RACE = -race
race: deps build # the tests of PACKAGES (default: all) with the race detector; it stays in bin/ until the next build (root)
	@GORACE=atexit_sleep_ms=0 $(GO) run ./test/run -race $(PACKAGES)

SOAK_PARTS := e2e soak-node soak-cluster soak-packages soak-builds soak-l7 soak-modes soak-why twin test-kube test-newest day
SOAK_PARTS += conformance conformance-mcs test-chained test-encryption test-mesh test-edge test-egress test-ui test-metallb
SOAK_PARTS += vet-portable kernels machines neighbours test-publish fresh
LONG_TESTS = WEIR_SOAK=1 WEIR_KERNEL_TESTS=1 $(GO) test -tags soak -skip "^Test(MetalLB|Edge)" -count=1 -p 1 -timeout 4h

soak: ## the long tests, for many hours; SOAK_PARTS chooses some (root)
	@. test/parts.sh; failed=0; for target in $(SOAK_PARTS); do part $(MAKE) $$target || failed=1; done; exit $$failed

soak-parts: # list the parts of the soak: on a terminal with their descriptions, and otherwise as one line
	@if [ ! -t 1 ]; then echo $(SOAK_PARTS); exit; fi; \
	for target in $(SOAK_PARTS); do sed -nE "s/^($$target):.* ##? /\1\t/p" $(MAKEFILE_LIST); done | expand -t 17

soak-node: deps build # the long tests of one node: hundreds of restarts and of pods, and an upgrade from each release (root)
	@test/kube/programs.sh prometheus
	@$(LONG_TESTS) ./test/{addresses,chained,cni,differential,drift,faults,flows,hostpolicy,hubble,laptop,node,routes}

soak-cluster: deps build kube # the long tests of several nodes and clusters (root)
	@test/kube/programs.sh edge
	@$(LONG_TESTS) ./operator ./test/{apisource/...,cluster,egress,encryption,formats,mesh,scale,services}
	@$(LONG_TESTS) -run "RareCombinations|ChangesOfMode|TheUsualRules" ./test/twin

soak-packages: deps build # the long tests of single packages, and their properties with new seeds (root)
	@$(LONG_TESTS) $$($(GO) list ./pkg/... | grep -v /pkg/proxy) ./bpf ./cli/{cmd,mesh,ui} ./daemon/{cmd,preflight} \
		./install ./offline/... ./operator/mesh/importer ./test/cases

soak-builds: deps build kube # a release for each platform, go install, and planted breaks of compatibility (root)
	@$(LONG_TESTS) ./test/compat ./test/ops

soak-why: deps build # compare explanations with packets on new seeds (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -count=1 -timeout 2h -run Explanations ./test/twin -args -seed $$(date +%s) -labs 12 -rounds 5

test-metallb: deps build # Services without kube-proxy beside the real MetalLB (root)
	@test/kube/programs.sh metallb
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags soak -count=1 -timeout 1h -run ^TestMetalLB ./test/services

# Each test gets a process of its own, because the leak check of a kernel test covers its whole process.
soak-l7: debs build # only the long tests of HTTP and DNS rules, side by side, with all real servers; 12 minutes (root)
	@set -eo pipefail; PATH=$$PATH:$(L7_SERVERS); export WEIR_SOAK=1 WEIR_KERNEL_TESTS=1; \
	{ $(GO) test -vet=off -tags soak -list ^Test ./test/l7 | sed -n 's|^Test.*|-run ^&$$ ./test/l7|p'; echo ./pkg/proxy/... ./proxy/...; } | \
		xargs -P 0 -L 1 $(call WHOLE,$(GO) test -tags soak -count=1 -v -timeout 1h)

# Native routing without a store is the default, which soak and soak-l7 run.
soak-modes: deps build # the tests of HTTP and DNS rules and of flows again: with the tunnel, without kube-proxy, with the API server as the store (root)
	@set -e; for mode in $(MODES); do echo "== $$mode"; \
		env WEIR_KERNEL_TESTS=1 $$mode $(GO) test -count=1 -v -p 1 -timeout 1h -run '^(TestRedirect|TestFlowsOfALab)$$' ./test/l7 ./test/flows; done

twin: TWIN ?= -seed $(shell date +%s) -for 30m
twin: deps build # compare Weir with plain Linux and kube-proxy on new seeds for 30 minutes, the proxy for 10 and the egress gateway for 5; TWIN has the flags (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags soak -count=1 -v -timeout 0 -run "NoApplication.*$(PART)" ./test/twin -args $(TWIN)

fuzz: # run each fuzz target of the packages FUZZ (default: HTTP, DNS, TLS and iptables) for FUZZTIME (2m), one on each core
	@set -eo pipefail; for dir in $$($(GO) list -f '{{.Dir}}' $(FUZZ)); do \
		find $$dir -maxdepth 1 -name '*_test.go' -exec sed -nE "s|^func (Fuzz\w*).*|-fuzz ^\1$$ $$dir|p" {} +; done | \
		xargs -r -P $$(nproc) -L 1 $(call WHOLE,$(GO) test -run - -parallel 1 -fuzztime $(FUZZTIME) -fuzzminimizetime 100x)

bench: deps build # measure Weir against the bare redirect in one run (root)
	@test/kube/programs.sh bench
	@$(GO) run ./test/bench
	@$(GO) run ./test/bench/commands
	@$(GO) test -p 1 -run "^$$" -bench "DecodeAndFilter|Replay" ./pkg/flow/ring ./cli/cmd
	@$(GO) test -run "^$$" -bench . -benchtime 5x ./pkg/history/recorder
	@PATH=$$PATH:$(L7_SERVERS) $(GO) test -run "^$$" -bench "Proxy|Peers" -benchtime 1x ./test/l7
	@$(GO) test -run "^$$" -bench "Changes|Restart" -benchtime 1x -timeout 1h ./test/apisource/load
	@$(GO) test -run "^$$" -bench . -benchtime 1x ./test/bench/defaults
	@$(GO) test -run "^$$" -bench Mesh -benchtime 1x -timeout 1h ./test/mesh
	@$(GO) test -run "^$$" -bench . -benchtime 3500x -timeout 1h ./operator/mesh/importer

image: build # pack the container image into build/weir-image.tar, without a daemon; IMAGE names it
	@install/image.sh $(IMAGE) build/weir-image.tar $(BIN)/weir*

package: node-binaries # pack the Debian package into build/weir.deb
	@$(GO) run ./test/docs/manual build/manual
	@install/package.sh build/weir.deb $(BIN) build/manual

release: build-debs # write weir for PLATFORMS, the Debian and RPM packages, the image, the chart and checksums into build/release; VERSION=1.2.3
	@install/debs.sh zip
	@GO=$(GO) install/release.sh "$(VERSION)" build/release $(PLATFORMS)

.PHONY: publish publish-github test-publish docs vulncheck
publish: export REGISTRY := $(REGISTRY)
publish: # build a release, and push its image and a chart that names it to an OCI registry; REGISTRY=HOST/PATH
	@[[ $$REGISTRY =~ ^(localhost|[A-Za-z0-9-]+[.:][A-Za-z0-9.:-]+)(/[a-z0-9._-]+)*/?$$ ]] || \
		{ echo "give a host and a path in lower case, as in: make publish REGISTRY=registry.example.com/team" >&2; exit 2; }
	@$(MAKE) --no-print-directory release PLATFORMS="$(filter linux-%,$(PLATFORMS))"
	@GO=$(GO) install/publish.sh "$$REGISTRY" "$(VERSION)" build/release

publish-github: release docs # attach the files of a release to its tag on GitHub, and push the manual to the branch gh-pages
	@install/debs.sh gh
	@timeout 30m gh release create "v$(VERSION:v%=%)" --generate-notes $(if $(findstring -,$(VERSION)),--prerelease) build/release/*
	@timeout 10m mkdocs gh-deploy --force

# The test's network has no way out, so all is built before.
test-publish: kube image # publish to a registry on loopback, and install from there on a real kubelet (root)
	@install/tool.sh crane >/dev/null
	@$(MAKE) release PLATFORMS=linux-$$($(GO) env GOHOSTARCH)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -timeout 1h -run ^TestPublish ./test/kube

docs: ## build the manual as a site with search into build/site
	@install/debs.sh $(DOCS_DEBS)
	@install/site.sh

vulncheck: go # look for known vulnerabilities in the linked code; it needs the internet
	@"$$(install/tool.sh govulncheck)" ./...

fresh: debs # run make demo in bare Debian 12 and 13, and make test in 13, as a new user does (root)
	@test/ops/fresh.sh bookworm demo
	@test/ops/fresh.sh trixie "demo test"

kernels: debs objects # load all BPF programs on Linux 6.1 and 6.12, or on RELEASES, in QEMU (root)
	@GO=$(GO) test/kernels/boot.sh $(RELEASES)

small-machines: debs node-binaries # send packets on stock kernels and emulated cards, in QEMU; GUEST=6.1-amd64 chooses one, FORM=short only virtio (root)
	@install/debs.sh $(if $(findstring amd64,$(GUEST)),,qemu-system-arm)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags machines -count=1 -v -timeout 4h $(if $(filter short,$(FORM)),-short) -run "/$(GUEST)" ./test/machines

machines: small-machines kube image # small-machines, and the chart on a guest with systemd and kubeadm, through a reboot and a power cut (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube,machines -count=1 -v -parallel 1 -timeout 4h -run ^TestKubeadm ./test/kube

kube-node: debs
	@test/kube/programs.sh node

kube: kube-node # install Kubernetes, and build containerd, the upstream NetworkPolicy specs and the workloads of make day, all outside the tree
	@test/kube/programs.sh specs

test-kube: kube image # install Weir on a real kubelet and run the upstream specs; FOCUS=REGEXP chooses some (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v $(SIDE_BY_SIDE) -timeout 4h -run "$(CLUSTER)" -skip "^(TestDay|TestChained|TestConformance|TestEncryption|TestEdge|TestEgress|TestMesh|TestMultiCluster|TestPublish|TestUI)" ./test/kube

# It has a cache of its own, so the other targets keep their Kubernetes.
.PHONY: test-newest
test-newest: export WEIR_KUBE_NEWEST = 1
test-newest: export WEIR_KUBE_CACHE := $(or $(WEIR_KUBE_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/weir-kube)-newest
test-newest: # make test-kube, and the README's way through a month, on the newest Kubernetes of the Go modules (root)
	@$(MAKE) test-kube
	@$(MAKE) test-chained CLUSTER=Month

test-chained: kube image # add Weir to flannel under load and remove it; run the upstream specs in chained mode, and the README beside kube-router (root)
	@test/kube/programs.sh flannel
	@test/kube/programs.sh kuberouter
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -parallel 1 -timeout 4h -run "^TestChained$(CLUSTER)" ./test/kube

test-encryption: kube image # switch encryption on and off under load on two kubelets, then a short day with it (root)
	@VALUES=encryption=off WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -timeout 2h -run ^TestEncryption ./test/kube
	@$(MAKE) day FORM=short VALUES="encryption=wireguard,podCIDRs={10.244.0.0/16}"

.PHONY: test-mesh
test-mesh: kube image # join two clusters with kubelets: the page's steps, upgrades, and the upstream specs (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -parallel 1 -timeout 4h -run "^TestMesh$(CLUSTER)" ./test/kube

.PHONY: test-edge
test-edge: kube image # load balancer addresses with FRR, Traefik and 1,000 Services, and on two kubelets (root)
	@test/kube/programs.sh edge
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube,soak -count=1 -v -p 1 -parallel 1 -timeout 2h -run ^TestEdge ./test/services ./test/kube

.PHONY: test-egress
test-egress: kube image # the guide to the egress gateway on two kubelets, with a failover (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -timeout 1h -run ^TestEgress ./test/kube

.PHONY: test-ui
test-ui: kube image npm # the chart's web UI on a kubelet: in Chromium through nginx, and closed to other pods (root)
	@test/kube/programs.sh flannel
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -parallel 1 -timeout 2h -run "^TestUI$(CLUSTER)" ./test/kube

.PHONY: neighbours
neighbours: deps build # chained mode beside the real AWS VPC CNI plugin, and in QEMU beside kube-network-policies (root)
	@test/kube/programs.sh neighbours
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -run ^TestNeighbour ./test/chained
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube,machines -count=1 -v -timeout 2h -run ^TestNeighbour ./test/machines

conformance: kube image # run the conformance suite of network-policy-api on two kubelets; 25 minutes (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -timeout 2h -run ^TestConformance ./test/kube

conformance-mcs: kube image # run the conformance suite of the Multi-Cluster Services API on two clusters (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -timeout 2h -run ^TestMultiClusterServicesConformance ./test/kube

day: kube-node image # 20 minutes of load, rollouts, an upgrade and a reboot on two kubelets; FORM=short takes three (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v $(SIDE_BY_SIDE) -timeout 2h -run "^TestDay$(CLUSTER)" ./test/kube

lint: go npm ## gofmt, go vet, the architecture, and the linters of new files
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	@$(GO) vet -tags faults ./pkg/util/fault
	@$(GO) test ./test/arch
	@GO=$(GO) test/lint/lint.sh

generate: ## write generated code again
	@$(GO) generate ./...
