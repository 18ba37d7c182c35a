# "make lint" limits the findings to new files, except those of govet; see test/lint/lint.sh.
version: "2"
run:
  build-tags: [kube, soak, machines]
  allow-serial-runners: true
  relative-path-mode: wd
  timeout: 30m
linters:
  default: standard
  enable: [gocritic]
  settings:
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
