name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The nightly run has all jobs, and `nightly` too.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
        system: [ubuntu-latest]
        include:
          - python: "3.13"
            system: macos-latest
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test starts nodes of the last release from the history.
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: make test
      - run: make test-long

  more:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        target: ["sim JOBS=4", "package", "chart", "site", "console", "test-compiled", "interop PICK='not long'", "compose"]
    steps:
      - uses: actions/checkout@v4
        with:
          # `make package` imports the modules of all releases, whose names are in the history.
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - if: startsWith(matrix.target, 'interop')
        run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends kcat
      - run: make ${{ matrix.target }}
        env:
          CHROMIUM: google-chrome

  nightly:
    name: make ${{ matrix.target }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        target: ["new-seeds JOBS=4", "new-outages JOBS=4", "mutants", "sanitize FUZZ=1", "fuzz FOR=20", "same-faults", "soak MINUTES=120"]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - if: matrix.target == 'same-faults'
        run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends kcat
      - run: make ${{ matrix.target }}
