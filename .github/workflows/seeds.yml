name: seeds

on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sweep:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - run: cargo build --locked --profile ci --package simulation
      - name: Play 1,000 seeds that no earlier run has played
        run: |
          first=$((GITHUB_RUN_NUMBER * 1000))
          target/ci/banyan-sim sweep --seeds "$first..$((first + 1000))" --keep-going --save failures
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: plans
          path: failures
