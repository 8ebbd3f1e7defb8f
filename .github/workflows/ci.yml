# Runs .ci/run for every change, and each part of the full run once a week.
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
        description: Also run every part of the full run
        type: boolean

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  plan:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        env:
          FULL: ${{ github.event_name == 'schedule' || inputs.full }}
        run: |
          echo standard >parts
          if [ "$FULL" = true ]; then .ci/run parts >>parts; fi
          echo "parts=$(jq --raw-input --null-input --compact-output '[inputs]' parts)" >>"$GITHUB_OUTPUT"

  test:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.plan.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      # For SeaweedFS and each supported Python.
      - uses: mamba-org/setup-micromamba@v3
      - env:
          PART: ${{ matrix.part }}
        # As root, because some tests mount a file system or cut a link.
        run: |
          case $PART in
            standard) sudo env "PATH=$PATH" .ci/run ;;
            *) sudo env "PATH=$PATH" .ci/run "$PART" ;;
          esac

  other-systems:
    # These have never run, so a failure does not stop the publication of the site.
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: |
          python -m pip install --only-binary :all: -e ".[lab,test]"
      - run: superlearner demo
      - run: pytest -n 0 -m "not full" tests/cluster/durability/test_guarantees.py
        if: ${{ !cancelled() }}
      - run: pytest
        if: ${{ !cancelled() }}
