# Sets up Debian, and runs one task of `cargo xtask`.
name: Linux

on:
  workflow_call:
    inputs:
      task:
        description: The arguments of `cargo xtask`
        type: string
        required: true

permissions:
  contents: read

jobs:
  # The tests need Debian's packages, and root for their namespaces and mounts.
  linux:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # `cargo xtask compat` builds the last release.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: |
          git config --global --add safe.directory "$PWD"
          apt-get update
          apt-get install --yes python3-dev python3-pip python3-venv
          rustup component add clippy rustfmt
      - run: cargo xtask ${{ inputs.task }}
