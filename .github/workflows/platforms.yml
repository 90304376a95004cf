# Builds the release files on each system, installs them there, and runs the user journeys.
name: Platforms

on:
  workflow_call:
    inputs:
      profile:
        description: Cargo profile
        type: string
        required: true

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  build:
    name: ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: linux-x86_64, runner: ubuntu-24.04, also: pyodide }
          - { target: linux-aarch64, runner: ubuntu-24.04-arm }
          - { target: windows-x86_64, runner: windows-2025 }
          # These runners deny access to the local network, where chat finds its users.
          - { target: macos-aarch64, runner: macos-15, journeys: not chat }
          - { target: macos-x86_64, runner: macos-15-intel, journeys: not chat }
          - { target: source, runner: ubuntu-24.04 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - name: Allow the namespaces of the journeys
        if: runner.os == 'Linux'
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/setup-node@v5
        if: matrix.also == 'pyodide'
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.also == 'pyodide'
      - run: cargo xtask dist --profile ${{ inputs.profile }} ${{ matrix.target }} ${{ matrix.also }}
      - run: >-
          cargo xtask test --platforms ${{ matrix.target }} ${{ matrix.also }}
          -k "${{ matrix.journeys || 'test' }}"
      - uses: actions/upload-artifact@v4
        with:
          name: files-${{ matrix.target }}
          path: target/release-files/peerglass-*
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        with:
          name: records-${{ matrix.target }}
          path: target/platforms/records
          if-no-files-found: error

  same-records:
    needs: build
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: records-*
          merge-multiple: true
      - run: diff --from-file linux-x86_64.json ./*.json
