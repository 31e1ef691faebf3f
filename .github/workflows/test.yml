name: test
on:
  push:
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v4
      # The long suites run at night and on request.
      - id: list
        run: |
          case $GITHUB_EVENT_NAME in
          push | pull_request) targets='test' ;;
          *) targets=$(tests/run --list | sed 's/^/test-/') ;;
          esac
          echo "targets=$(jq --raw-input --compact-output --null-input '[inputs]' <<<"$targets")" >>"$GITHUB_OUTPUT"
  test:
    needs: list
    runs-on: ubuntu-24.04
    # The longer limit is the most that GitHub allows.
    timeout-minutes: ${{ matrix.target == 'test' && 90 || 360 }}
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.list.outputs.targets) }}
    container:
      # Each release of Clippy adds warnings, and the linters deny them.
      image: rust:1.100-bookworm
      # The tests make namespaces, loop devices and containers.
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    env:
      CARGO_INCREMENTAL: "0"
      LINT: "1"
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade suites build released commits.
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/upstream/s3/go.mod
          cache: false
      - run: git config --global --add safe.directory '*' && rustup component add clippy rustfmt
      # The Go programs and earlier releases that the long suites build.
      - uses: actions/cache@v4
        if: matrix.target != 'test'
        with:
          path: /var/cache/quorate
          key: ${{ matrix.target }}-${{ hashFiles('**/go.sum', 'tests/kube/cluster/version') }}
      - run: make ${{ matrix.target }}
