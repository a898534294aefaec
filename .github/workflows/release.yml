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
          - system: ubuntu-24.04
            parts: packages image
          # These runners have no Docker engine.
          - system: macos-15
            parts: packages
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: make release OPTIONS='${{ matrix.parts }}'
      - uses: actions/upload-artifact@v4
        with:
          name: blumfeld-${{ runner.os }}-${{ runner.arch }}
          path: dist/
          if-no-files-found: error

  # Portable wheels for the Pythons that pyproject.toml lists.
  wheels:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    steps:
      - uses: actions/checkout@v4
      - run: pipx run cibuildwheel==4.4.0 --output-dir dist
      - uses: actions/upload-artifact@v4
        with:
          name: wheels-${{ runner.os }}-${{ runner.arch }}
          path: dist/
          if-no-files-found: error
