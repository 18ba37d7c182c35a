name: Weekly
on:
  schedule: [{cron: "0 2 * * 6"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  # The whole soak takes longer than a job may, so each of its parts gets one.
  plan:
    timeout-minutes: 5
    runs-on: ubuntu-24.04
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: |
          parts=$(make --silent soak-parts)
          echo "targets=$(jq -Rc 'split(" ")' <<<"vulncheck test $parts")" >>"$GITHUB_OUTPUT"
  make:
    needs: plan
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.plan.outputs.targets) }}
    runs-on: ubuntu-24.04
    container:
      image: golang:1-bookworm # make installs Debian's packages, and go.mod chooses the Go
      options: --privileged --init --cgroupns=host --volume /lib/modules:/lib/modules:ro
      env: {GOTOOLCHAIN: auto, GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*"}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - run: make ${{ matrix.target }}
