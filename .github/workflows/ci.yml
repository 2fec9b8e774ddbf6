# Runs .ci/run, the whole check of a fresh clone, for each change, and the tests with outside
# programs every night.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # scripts/ci-tools fetches packages of Debian 12.
    container: node:20-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: bash .ci/run

  interop:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests of deploy/ create containers and network namespaces.
    container:
      image: node:20-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install what the tests take from the system
        run: apt-get update && apt-get install -y --no-install-recommends chromium iproute2 systemd default-jdk-headless maven python3-pip
      - uses: actions/setup-go@v5
        with:
          go-version-file: test/interop/kafka/drivers/franz/go.mod
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: npm ci
      - run: scripts/ci-tools fetch && scripts/ci-tools conda
      - run: npm run test:interop
        env:
          CAIRN_REQUIRE_ALL: "1"
      - name: Feed each decoder hostile input for longer
        run: npx vitest run test/hostile
        env:
          CAIRN_EFFORT: "100"
