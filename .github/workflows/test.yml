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
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.target == 'test-lifecycle' && 240 || 90 }}
    strategy:
      fail-fast: false
      matrix:
        # The long suites run at night and on request.
        target: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["test"]' ||
          '["test-simulation", "test-drills", "test-encrypted", "test-etcd", "test-lab-core", "test-lab-operations", "test-servers", "test-migration",
            "test-upgrade", "test-install", "test-metal", "test-boards", "test-kubernetes", "test-lifecycle",
            "test-chaos", "test-upgrade-kubernetes", "test-image-patch", "test-image-boot", "test-image-update", "test-image-roll", "dist-test"]') }}
    container:
      image: rust:bookworm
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
          go-version-file: image/etcd/3.5/go.mod
          cache: false
      - run: git config --global --add safe.directory '*' && rustup component add clippy rustfmt
      - run: make ${{ matrix.target }}
