# Every target that a person calls has a help line behind "##": `make help`.
SHELL := /bin/bash
GO ?= go
BIN := $(CURDIR)/bin
FUZZ ?= ./pkg/proxy/... ./pkg/policy/l7
FUZZTIME ?= 2m
MODES ?= WEIR_TEST_FLAGS=--routing=vxlan WEIR_TEST_FLAGS=--kube-proxy-replacement=full WEIR_TEST_STORE=kube
# A command for xargs -P that prints its output in one piece.
WHOLE = bash -c 'out=$$($(1) "$$@" 2>&1); code=$$?; printf "== %s\n%s\n" "$$*" "$$out"; exit $$code' -
CROSS ?= darwin-amd64 windows-amd64
IMAGE ?= localhost/weir:$(shell sed -n 's/^appVersion: //p' install/chart/Chart.yaml)
# The only list of the Debian packages that building, testing and the demo need.
DEBS := clang-19 llvm-19 libbpf-dev linux-libc-dev gcc libc6-dev bpftool iproute2 iputils-ping procps nftables iptables iperf3 ethtool tcpdump containernetworking-plugins podman crun busybox-static libxml2-utils curl ca-certificates git
# Real servers and dig for the tests of the proxy; no package starts a service.
DEBS += apache2-bin dnsmasq-base bind9-dnsutils
# The generator of api/hubble, and the browser for the test of the page.
DEBS += protobuf-compiler libprotobuf-dev chromium-headless-shell fonts-dejavu-core
# The tests of the Debian package and of the image start them; mmdebstrap makes a bare Debian.
DEBS += systemd runc mmdebstrap
# The upstream specs of Services need more options than those of busybox.
DEBS += netcat-openbsd wget
# make kernels starts older kernels in an emulator.
DEBS += qemu-system-x86 xz-utils

.PHONY: package go fresh race kernels
.PHONY: help deps debs build cross demo lab test soak bench image kube test-kube lint generate
.PHONY: soak-l7 soak-modes fuzz
.DEFAULT_GOAL := help

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## /\1\t/' | expand -t 12

deps: debs ## install Go, the missing Debian packages and the Kubernetes programs for tests, mount bpffs
	@test/kube/programs.sh || echo "going on without the Kubernetes programs" >&2
	@[ pkg/ui/node_modules/.package-lock.json -nt pkg/ui/package-lock.json ] || (cd pkg/ui && npm ci) || echo "the test of the page needs Node.js 20 with npm" >&2

go:
	@GO=$(GO) install/go.sh

debs: go
	@missing=; for p in $(DEBS); do dpkg-query -W -f='$${db:Status-Status}' $$p 2>/dev/null | grep -qx installed || missing="$$missing $$p"; done; \
	if [ -n "$$missing" ]; then \
		if [ $$(id -u) != 0 ]; then echo "missing packages:$$missing; run 'make deps' as root" >&2; exit 1; fi; \
		echo "installing:$$missing"; \
		apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; \
	fi
	@if [ $$(id -u) = 0 ] && [ "$$(stat -f -c %T /sys/fs/bpf 2>/dev/null)" != bpf_fs ]; then mount -t bpf bpf /sys/fs/bpf; fi

build: ## compile the binaries into bin/ and the built-in data plane objects
	@$(GO) run ./pkg/datapath/loader/builtin
	@mkdir -p $(BIN)
	@$(GO) build $(RACE) -buildvcs=auto -o $(BIN)/weir-agent ./daemon
	@ln -sf weir-agent $(BIN)/weir-agent-etcd
	@$(GO) build $(RACE) -o $(BIN)/weir-proxy ./proxy
	@CGO_ENABLED=0 $(GO) build -ldflags "-s -w" -o $(BIN)/weir-cni ./plugins/weir-cni
	@$(GO) build -buildvcs=auto -o $(BIN)/weir ./cli
	@$(GO) build $(RACE) -o $(BIN)/weir-operator ./operator
	@$(GO) build $(RACE) -o $(BIN)/weir-relay ./relay

cross: ## compile weir for macOS and Windows into bin/SYSTEM-PROCESSOR/; CROSS chooses the targets
	@for t in $(CROSS); do GOOS=$${t%-*} GOARCH=$${t#*-} $(GO) build -o $(BIN)/$$t/weir$$(GOOS=$${t%-*} $(GO) env GOEXE) ./cli || exit 1; done

demo: debs build ## bring examples/shop up, print its truth table from real packets, try its HTTP and DNS rules, explain two verdicts (root)
	@$(BIN)/weir lab demo examples/shop
	@echo; echo "to see these packets in a browser, run as root: bin/weir lab demo examples/shop --ui"

lab: build ## bring examples/shop up and leave it running (root); take it down with bin/weir lab down
	@$(BIN)/weir lab up examples/shop

test: deps build ## all tests: unit, kernel and lab (root)
	@$(GO) run ./test/run

race: RACE = -race
race: deps build ## the tests of PACKAGES (default: all) with the race detector; it stays in bin/ until the next build (root)
	@GORACE=atexit_sleep_ms=0 $(GO) run ./test/run -race $(PACKAGES)

soak: deps build soak-l7 soak-modes ## the long forms of the tests that repeat something: hundreds of restarts, of pods, an upgrade (root)
	@WEIR_SOAK=1 WEIR_KERNEL_TESTS=1 $(GO) test -count=1 -p 1 -timeout 4h ./operator ./test/apisource ./test/node ./test/drift ./test/flows ./test/cluster ./test/scale ./test/hubble $$($(GO) list ./pkg/... | grep -v /pkg/proxy)
	@$(MAKE) fresh

# Each test gets a process of its own, because the leak check of a kernel test covers its whole process.
soak-l7: debs build ## only the long tests of HTTP and DNS rules, side by side, with all real servers; 12 minutes (root)
	@set -eo pipefail; PATH=$$PATH:$$(test/l7/servers.sh); export WEIR_SOAK=1 WEIR_KERNEL_TESTS=1; \
	{ $(GO) test -list ^Test ./test/l7 | sed -n 's|^Test.*|-run ^&$$ ./test/l7|p'; echo ./pkg/proxy/... ./proxy/...; } | \
		xargs -P 0 -L 1 $(call WHOLE,$(GO) test -count=1 -v -timeout 1h)

# Native routing without a store is the default, which soak and soak-l7 run.
soak-modes: deps build ## the tests of HTTP and DNS rules and of flows again: with the tunnel, without kube-proxy, with the API server as the store (root)
	@set -e; for mode in $(MODES); do echo "== $$mode"; \
		env WEIR_KERNEL_TESTS=1 $$mode $(GO) test -count=1 -v -p 1 -timeout 1h -run '^(TestRedirect|TestFlowsOfALab)$$' ./test/l7 ./test/flows; done

fuzz: ## run each fuzz target of the packages FUZZ (default: HTTP and DNS) for FUZZTIME (2m), one on each core
	@set -eo pipefail; for dir in $$($(GO) list -f '{{.Dir}}' $(FUZZ)); do \
		find $$dir -maxdepth 1 -name '*_test.go' -exec sed -nE "s|^func (Fuzz\w*).*|-fuzz ^\1$$ $$dir|p" {} +; done | \
		xargs -r -P $$(nproc) -L 1 $(call WHOLE,$(GO) test -run - -parallel 1 -fuzztime $(FUZZTIME) -fuzzminimizetime 100x)

bench: debs build ## measure Weir against the bare redirect in one run (root)
	@$(GO) run ./test/bench
	@$(GO) test -p 1 -run "^$$" -bench "DecodeAndFilter|Replay" ./pkg/hubble/ring ./cli/cmd
	@$(GO) test -run "^$$" -bench Proxy -benchtime 1x ./test/l7

image: build ## pack the container image into build/weir-image.tar, without a daemon; IMAGE names it
	@install/image.sh $(IMAGE) build/weir-image.tar $(BIN)/weir* nft

package: build ## pack the Debian package into build/weir.deb
	@$(GO) run ./test/docs/manual build/manual
	@install/deb.sh build/weir.deb $(BIN) build/manual

fresh: debs ## run make demo in bare Debian 12 and 13, as a new user does (root); part of the soak
	@test/ops/fresh.sh bookworm demo
	@test/ops/fresh.sh trixie demo

kernels: debs build ## load all BPF programs on older kernels, in QEMU (root)
	@GO=$(GO) test/kernels/boot.sh

kube: debs ## install Kubernetes, and build containerd and the upstream NetworkPolicy specs, all outside the tree
	@test/kube/programs.sh node

test-kube: kube image ## install Weir on a real kubelet and run the upstream specs; FOCUS=REGEXP chooses some (root)
	@WEIR_KERNEL_TESTS=1 $(GO) test -tags kube -count=1 -v -parallel 2 -timeout 4h -run "$(CLUSTER)" ./test/kube

lint: ## gofmt, go vet, architecture
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	@$(GO) vet -tags kube ./...
	@$(GO) vet -tags faults ./pkg/fault
	@$(GO) test ./pkg/arch

generate: ## write generated code again
	@$(GO) generate ./...
