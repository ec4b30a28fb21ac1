name: packages

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: rust:1.95-bookworm
    env:
      BANYAN_COMMIT: ${{ github.sha }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag names the version in Cargo.toml
        if: github.ref_type == 'tag'
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Train a profile, and build the packages with it
        run: cargo xtask package --pgo
      - name: Place calls through the packaged program
        run: target/package/work/banyan demo
      - name: Collect the packages and the profile, and add the plain program and the checksums
        run: |
          mkdir release
          cp target/package/banyan* release/
          tar --create --gzip --file release/banyan-linux-amd64.tar.gz LICENSE* --directory target/package/work banyan
          cd release
          sha256sum banyan* > SHA256SUMS
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: release
          if-no-files-found: error

  # A job of its own, so that no build script runs with the right to write.
  draft:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "Read CHANGELOG.md before an upgrade." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
