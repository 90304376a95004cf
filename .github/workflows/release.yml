# A pushed tag publishes a release. Started by hand, this is a dry run: see docs/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/release-check.yml

  files:
    uses: ./.github/workflows/platforms.yml
    with:
      profile: dist

  crates:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo xtask dist crates

  assemble:
    needs: files
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: files-*
          merge-multiple: true
          path: github
      - run: sha256sum peerglass-* >SHA256SUMS
        working-directory: github
      - name: Select the Python packages, whose version must match a tag
        run: |
          version=$(basename github/*-win_amd64.whl | cut -d- -f2)
          if [ "$GITHUB_REF_TYPE" = tag ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag $GITHUB_REF_NAME does not match Cargo.toml: use v$version"
            exit 1
          fi
          mkdir dist
          cp "github/peerglass-$version"{-*.whl,.tar.gz} dist
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            dist
            github
      - run: pipx run twine check --strict dist/*

  # Only this job can obtain a token for the index, and it runs none of the project's code.
  pypi:
    if: github.event_name == 'push'
    needs: [tests, crates, assemble]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - uses: pypa/gh-action-pypi-publish@release/v1

  github:
    if: github.event_name == 'push'
    needs: pypi
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." github/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
