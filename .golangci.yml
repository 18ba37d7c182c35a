# "make lint" limits the findings to new files, except those of govet and depguard; see test/lint/lint.sh.
version: "2"
run:
  build-tags: [kube, soak, machines]
  allow-serial-runners: true
  relative-path-mode: wd
  timeout: 30m
linters:
  default: standard
  enable: [depguard, gocritic]
  settings:
    depguard: # the rules of imports; DESIGN.md has their reasons
      rules:
        pkg:
          list-mode: lax
          files: ["${base-path}/pkg/**", "${base-path}/api/**", "${base-path}/bpf/**", "!$test"]
          deny: &all-of-weir [{pkg: github.com/weirnet/weir/, desc: move what two programs share to pkg/}]
          allow: [github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/, github.com/weirnet/weir/bpf]
        offline:
          list-mode: lax
          files: ["${base-path}/offline/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/offline/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        cli:
          list-mode: lax
          files: ["${base-path}/cli/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/cli/, github.com/weirnet/weir/offline/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/, github.com/weirnet/weir/bpf]
        daemon:
          list-mode: lax
          files: ["${base-path}/daemon/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/daemon/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/, github.com/weirnet/weir/bpf]
        operator:
          list-mode: lax
          files: ["${base-path}/operator/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/operator/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        plugins:
          list-mode: lax
          files: ["${base-path}/plugins/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/plugins/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        proxy:
          list-mode: lax
          files: ["${base-path}/proxy/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/proxy/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        relay:
          list-mode: lax
          files: ["${base-path}/relay/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/relay/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        speaker:
          list-mode: lax
          files: ["${base-path}/speaker/**", "!$test"]
          deny: *all-of-weir
          allow: [github.com/weirnet/weir/speaker/, github.com/weirnet/weir/pkg/, github.com/weirnet/weir/api/]
        no-kernel: # test/arch/apart.txt follows the indirect ways
          list-mode: lax
          files: ["${base-path}/offline/**", "${base-path}/pkg/policy/**", "!**/cell/*", "!$test"]
          deny:
          - pkg: github.com/cilium/ebpf
          - pkg: github.com/google/nftables
          - pkg: github.com/vishvananda
          - pkg: github.com/weirnet/weir/pkg/bpf
          - pkg: github.com/weirnet/weir/pkg/k8s$
          - pkg: k8s.io/client-go
        cells:
          list-mode: lax
          files: ["!${base-path}/daemon/**", "!**/cell/*", "!$test"]
          deny:
          - pkg: github.com/weirnet/weir/pkg/api/cell
          - pkg: github.com/weirnet/weir/pkg/datapath/cell
          - pkg: github.com/weirnet/weir/pkg/egress/cell
          - pkg: github.com/weirnet/weir/pkg/endpoint/cell
          - pkg: github.com/weirnet/weir/pkg/flow/cell
          - pkg: github.com/weirnet/weir/pkg/history/cell
          - pkg: github.com/weirnet/weir/pkg/hostpolicy/cell
          - pkg: github.com/weirnet/weir/pkg/metrics/cell
          - pkg: github.com/weirnet/weir/pkg/node/cell
          - pkg: github.com/weirnet/weir/pkg/policy/cell
          - pkg: github.com/weirnet/weir/pkg/proxy/cell
          - pkg: github.com/weirnet/weir/pkg/service/cell
          - pkg: github.com/weirnet/weir/pkg/sharing/cell
          - pkg: github.com/weirnet/weir/pkg/source/cell
    gocritic:
      disable-all: true
      enabled-checks: [initClause, ruleguard]
      settings:
        ruleguard: {rules: "${config-path}/test/lint/rules/rules.go", failOn: all}
  exclusions:
    paths: [^test/lint/rules/]
    rules:
    - {path: _test\.go$, linters: [gocritic]}
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
output:
  formats:
    text: {colors: false, print-issued-lines: false}
  show-stats: false
