name: manual

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: manual-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: manual
          create-args: --channel conda-forge mdbook=0.5.2 mdbook-mermaid=0.17.0
      - run: .ci/manual.py
        # A login shell has the environment's programs in its path.
        shell: bash -el {0}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/manual/site

  # A job of its own, so that no build tool runs with the right to publish.
  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v5
