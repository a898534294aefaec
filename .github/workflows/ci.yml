name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # The level of tests/levels.py.
  LEVEL: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'gate' || 'all' }}

jobs:
  test:
    runs-on: ${{ matrix.system }}
    # `make test-long` runs six pieces in a row.
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
        system: [ubuntu-24.04]
        include:
          - python: "3.13"
            system: macos-15
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test starts nodes of the last release from the history.
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: make test
      - if: env.LEVEL == 'all'
        # Without root, some tests are skipped. The jobs of the pieces run those.
        run: CI= make test-long

  list:
    runs-on: ubuntu-24.04
    outputs:
      pieces: ${{ steps.list.outputs.pieces }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "pieces=$(python3 -m tests.run_levels --json gate "$LEVEL")" >>"$GITHUB_OUTPUT"

  piece:
    name: ${{ matrix.piece.name }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        piece: ${{ fromJSON(needs.list.outputs.pieces) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends ${{ join(matrix.piece.packages, ' ') }}
      # sudo drops the environment, so the command names each variable that it needs.
      - run: >-
          ${{ matrix.piece.needs_root && 'sudo' || '' }} env "PATH=$PATH" "LD_LIBRARY_PATH=$LD_LIBRARY_PATH" CHROMIUM=google-chrome
          make test-all "LEVEL=$LEVEL" PICK=${{ matrix.piece.name }}

  # A slow leak shows only in a run that is longer than a piece may be.
  long-soak:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: make soak MINUTES=120
