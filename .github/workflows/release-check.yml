# Runs the parts of `cargo xtask release-check` as parallel jobs.
name: Release check

on:
  workflow_call:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [gate, rustdoc, types, beds, python-coverage, long-rust, long-python, coverage, site,
          platforms]
    uses: ./.github/workflows/linux.yml
    with:
      task: release-check ${{ matrix.part }}
