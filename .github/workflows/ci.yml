name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  linux:
    uses: ./.github/workflows/linux.yml

  platforms:
    uses: ./.github/workflows/platforms.yml
    with:
      profile: dev
