name: advisories

on:
  schedule:
    - cron: "23 4 * * *"
  pull_request:
    paths: [Cargo.lock, deny.toml]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  deny:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install cargo-deny, and check licences, bans and sources
        run: cargo xtask test --only deny
      - run: target/tools/cargo-deny/bin/cargo-deny check advisories
