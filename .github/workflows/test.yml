name: Tests
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
jobs:
  check:
    timeout-minutes: 45
    runs-on: ubuntu-24.04
    container:
      image: golang:1-bookworm # make installs Debian's packages, and go.mod chooses the Go
      env: {GOTOOLCHAIN: auto, GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*"}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - run: make lint docs unit-race
  test:
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [test, e2e-ci]
    runs-on: ubuntu-24.04
    container:
      image: golang:1-bookworm # make installs Debian's packages, and go.mod chooses the Go
      options: --privileged --init --cgroupns=host --volume /lib/modules:/lib/modules:ro
      env: {GOTOOLCHAIN: auto, GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*"}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - run: make ${{ matrix.target }}
