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
  LEVEL: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'pre-merge' || 'all' }}

jobs:
  test:
    runs-on: ${{ matrix.system }}
    # The nightly run has five more jobs in a row.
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
        # Without root, some tests are skipped. The job `job` runs those.
        run: CI= make job LEVEL=all NAME='untimed-units long-units e2e release-e2e release-tools'

  list:
    runs-on: ubuntu-24.04
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "jobs=$(python3 -m tests.run_jobs --json pre-merge "$LEVEL")" >>"$GITHUB_OUTPUT"

  job:
    name: ${{ matrix.job.name }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends ${{ join(matrix.job.packages, ' ') }}
      # sudo drops the environment, so the command names each variable that it needs.
      - run: >-
          ${{ matrix.job.needs_root && 'sudo' || '' }} env "PATH=$PATH" "LD_LIBRARY_PATH=$LD_LIBRARY_PATH" CHROMIUM=google-chrome
          CI=true make job "LEVEL=$LEVEL" NAME=${{ matrix.job.name }}

  # A slow leak shows only in a run that is longer than the job `soak`.
  long-soak:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: sudo env "PATH=$PATH" "LD_LIBRARY_PATH=$LD_LIBRARY_PATH" make soak MINUTES=120
