name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The system suite needs root on Debian. It creates namespaces and cgroups, and containerd's overlay mounts cannot be
    # on the container's own overlay, so /tmp is a volume.
    container:
      image: node:24-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Prepare the container
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
      - run: .ci/run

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
