# Runs .ci/run for every change, and `.ci/run full` once a week.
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
        description: Also run the repetitions and the whole solution corpus
        type: boolean

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'schedule' || inputs.full) && 360 || 90 }}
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
      # For SeaweedFS and the newest Python. Without it, the tests of object storage are skipped.
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run ${{ (github.event_name == 'schedule' || inputs.full) && 'full' || '' }}
