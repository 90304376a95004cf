name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # The other parts take hours, and run every night.
  linux:
    strategy:
      fail-fast: false
      matrix:
        part: [gate, rustdoc, types, beds, python-coverage]
    uses: ./.github/workflows/linux.yml
    with:
      task: release-check ${{ matrix.part }}

  platforms:
    uses: ./.github/workflows/platforms.yml
    with:
      profile: dev
