# Runs the steps of .ci/run in parallel jobs, for each change and before each release.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        steps: [lint unit slow, simulation, seeds released, processes, idle clients]
    # scripts/ci-tools fetches packages of Debian 12.
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the released commits are built from the history
      - uses: ./.github/actions/compilers
      - run: bash .ci/run ${{ matrix.steps }}

  # The README's commands. Once this job has passed, remove continue-on-error and the README's "untested".
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    continue-on-error: true
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - run: npm run demo
      - run: npm run sim -- --seed 17
      - run: npm test
