name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # Programs that are linked on Debian 12 run on every supported system.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          # Packages get a development version unless the tag is in the clone.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - run: make download
        env:
          TAG: ${{ github.ref_name }}
      - uses: actions/upload-artifact@v4
        with:
          name: download
          path: target/download
          if-no-files-found: error
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: download
      - run: sha256sum --check --strict SHA256SUMS
      # A maintainer publishes the draft.
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' -- *
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
