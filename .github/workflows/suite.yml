name: Suite

on:
  workflow_call:
    inputs:
      arguments: { type: string, required: true, description: The arguments of npm test }
      image: { type: string, required: true }
      minutes: { type: number, required: true }

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    # The system suite needs root on Debian. It creates namespaces and cgroups, and containerd's overlay mounts cannot be
    # on the container's own overlay, so /tmp is a volume.
    container:
      image: ${{ inputs.image }}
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
      # Kubernetes' binaries and Go come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: npm test -- ${{ inputs.arguments }}
