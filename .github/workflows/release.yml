# Builds and checks the files of a release, and keeps them with the run. Nothing is published.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - system: ubuntu-latest
            parts: packages image
          # These runners have no Docker engine.
          - system: macos-latest
            parts: packages
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: make release PICK='${{ matrix.parts }}'
      - uses: actions/upload-artifact@v4
        with:
          name: blumfeld-${{ runner.os }}-${{ runner.arch }}
          path: dist/
          if-no-files-found: error
