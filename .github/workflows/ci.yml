# Runs .ci/run for every change, and every suite once a week.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
    inputs:
      full:
        description: Also run every suite
        type: boolean

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # The stages of each job.
        run: >-
          ${{ fromJSON((github.event_name == 'schedule' || inputs.full)
          && '["standard", "corpus-1of3", "corpus-2of3", "corpus-3of3",
          "course-1of4", "course-2of4", "course-3of4", "course-4of4", "runtime-1of2", "runtime-2of2",
          "core-coverage spawn", "interfaces", "compatibility", "wine lowest-default",
          "python-3.14", "deployments", "coverage", "previews"]'
          || '["standard"]') }}
    # A failure with pre-releases is a forecast, so it does not stop the publication of the site.
    continue-on-error: ${{ matrix.run == 'previews' }}
    runs-on: ubuntu-26.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0  # a test replays traces with the commit that recorded them
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # For SeaweedFS and each supported Python.
      - uses: mamba-org/setup-micromamba@v3
      - env:
          RUN: ${{ matrix.run }}
        # As root, because some tests mount a file system or cut a link.
        run: |
          read -ra words <<<"${RUN#standard}"
          # Only the weekly run gets a new deal of the lessons.
          [ "$GITHUB_EVENT_NAME" != schedule ] || turn=$(date +%V)
          sudo env "PATH=$PATH" "SUPERLEARNER_TEST_TURN=${turn-}" .ci/run "${words[@]}"

  other-systems:
    # These have never run, so a failure does not stop the publication of the site.
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        system: [macos-26, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: |
          python -m pip install --only-binary :all: -e ".[lab,test]"
      - run: superlearner demo
      - run: pytest -n 0 -m "not full" tests/cluster/durability/test_guarantees.py
        if: ${{ !cancelled() }}
      - run: pytest
        if: ${{ !cancelled() }}
