name: release
on:
  push:
    tags: ["v*.*.*"]

permissions: {}

jobs:
  # The action and the release files take the version from Cargo.toml.
  version:
    runs-on: ubuntu-26.04
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check the tag
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "error: the tag is $GITHUB_REF_NAME, but the version in Cargo.toml is $version"
            exit 1
          fi

  advisories:
    runs-on: ubuntu-26.04
    container: rust:1.100-bookworm
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make check-dependencies DENY=advisories

  build:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-26.04, ubuntu-26.04-arm, macos-26, macos-26-intel]
    runs-on: ${{ matrix.runner }}
    # keyhost is untested on macOS, so a release may go without those files.
    continue-on-error: ${{ startsWith(matrix.runner, 'macos') }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: rustup default 1.100
      - if: matrix.runner == 'ubuntu-26.04'
        run: make sbom
      # The static archive is an extra file, so a release may go without it.
      - if: runner.os == 'Linux'
        continue-on-error: true
        run: make dist-static
      - run: make dist
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/release-files
          if-no-files-found: error

  draft:
    needs: [advisories, build]
    runs-on: ubuntu-26.04
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: builds
      - name: Verify and merge the builds
        run: |
          mkdir files
          for build in builds/*; do
            (cd "$build" && sha256sum --check SHA256SUMS)
            cp "$build"/*keyhost* files
            cat "$build/SHA256SUMS" >> files/SHA256SUMS
          done
      # A private repository has attestations only with GitHub Enterprise Cloud.
      - uses: actions/attest@v4
        continue-on-error: ${{ github.event.repository.private }}
        with:
          subject-path: files/*
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes files/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
