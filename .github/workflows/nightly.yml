# Runs every check, tries new seeds, and checks the dependencies for security advisories.
name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release-check:
    uses: ./.github/workflows/release-check.yml

  explore:
    strategy:
      fail-fast: false
      matrix:
        task: [explore 60, explore 60 --long, explore 10 --beds, fuzz]
    uses: ./.github/workflows/linux.yml
    with:
      task: ${{ matrix.task }}

  # Not in `.ci/run`, because a new advisory would fail commits that did not cause it.
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          arguments: --workspace
          command: check advisories
