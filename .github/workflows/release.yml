name: release
on:
  push:
    tags: ["v*.*.*"]

permissions: {}

jobs:
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make check-dependencies DENY=advisories

  build:
    strategy:
      matrix:
        include:
          # An old container, because users need at least its version of glibc.
          - { runner: ubuntu-24.04, container: "rust:1.95-bullseye" }
          - { runner: ubuntu-24.04-arm, container: "rust:1.95-bullseye" }
          - { runner: macos-15 }
          - { runner: macos-15-intel }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - if: runner.os == 'macOS'
        run: rustup default 1.95
      - run: make archive
      - if: runner.os == 'Linux'
        run: make deb
      - if: matrix.runner == 'ubuntu-24.04'
        run: make sbom
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/release-files
          if-no-files-found: error

  draft:
    needs: [advisories, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: files
          merge-multiple: true
      - run: sha256sum -- * | tee ../SHA256SUMS && mv ../SHA256SUMS .
        working-directory: files
      - uses: actions/attest@v4
        with:
          subject-path: files/*
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes files/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
