name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # With `check`, these run what .ci/run does. scripts/test/workflow.test.ts checks that no file is left out.
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - arguments: ''
          - arguments: --system packages test/integration compat
          - arguments: --system containers
          - arguments: --system e2e
          # The package's test also runs on the oldest supported Node.
          - { arguments: test/e2e/package.test.ts, image: 'node:current-bookworm' }
    uses: ./.github/workflows/suite.yml
    with:
      arguments: ${{ matrix.arguments }}
      image: ${{ matrix.image || 'node:24-bookworm' }}
      minutes: 45

  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: '24'
      - run: npm run check
      # As a contributor runs it: at the small scale, and without root.
      - run: CI=false npm test

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        areas:
          - packages scripts compat
          - backups
          - e2e
          - high-availability
          - interop
          - platforms
          - robustness
          - runtimes
          - virtual-machine
    uses: ./.github/workflows/suite.yml
    with:
      arguments: --long ${{ matrix.areas }}
      image: node:24-bookworm
      minutes: 180

  # The workspaces' dependencies are the packages in the bundles.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: '24'
      - run: npm audit --omit=dev --package-lock-only

  # Packs and installs the package, and runs the checks that the long suite runs under Wine.
  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
        node: ['22.19', '24']
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          # npm clones this checkout to install from a git URL.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
      - run: node test/platforms/native.ts
