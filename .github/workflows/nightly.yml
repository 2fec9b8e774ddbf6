# What takes too long for each change: new seeds, the canaries, the deep tests with upgrades from
# the released commits, connections that break at every step, two hours of rest, chaos, and the tests
# with outside programs, which include fresh clones with each npm.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    container: node:26-bookworm
    strategy:
      fail-fast: false
      matrix:
        profile: [quick, swarm, disks, network, unbounded, discovery, operator, fuzzers]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm ci
      # Each run of this workflow has its own million seeds.
      - run: npm run fuzz -- --profile "$PROFILE" --from "${GITHUB_RUN_NUMBER}000000" --budget 45m --jobs "$(nproc)"
        env:
          PROFILE: ${{ matrix.profile }}
      - name: Keep the failing plans
        if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: failing-plans-${{ matrix.profile }}
          path: .cairn/fuzz
          include-hidden-files: true
          retention-days: 90

  mirror-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm ci
      - run: npm run sim -- mirror --seeds 2000 --from "${GITHUB_RUN_NUMBER}000000"

  manual-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: bash .ci/run manual-seeds

  long-files:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: bash .ci/run long-files

  limits:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm ci
      - run: npm run bench -- limits

  canaries:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/compilers
      - run: npm ci
      - run: npm run mutants
      - run: npm run mutants -- --guarantees
      - run: npm run model -- --all

  mutation-score:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm ci
      - run: npm run mutants:unseen -- --count 480 --jobs 2
      - run: npm run mutants:all -- --jobs 2

  deep:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the released commits are built from the history
      - uses: ./.github/actions/compilers
      - run: npm ci
      - run: npm run test:deep
        env:
          CAIRN_REQUIRE_ALL: "1"

  # Idle clients and nodes, without a shifted clock.
  real-time:
    runs-on: ubuntu-24.04
    timeout-minutes: 160
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/compilers
      - run: npm ci
      - run: npm run test:real-time
        env:
          CAIRN_REQUIRE_ALL: "1"

  connections:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm ci
      - run: npm run test:connections
        env:
          CAIRN_EFFORT: "10"

  interop:
    runs-on: ubuntu-24.04
    timeout-minutes: 210
    # The tests of deploy/ create containers and network namespaces.
    container:
      image: node:26-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the released charts come from the history
      - name: Install what the tests take from the system
        run: apt-get update && apt-get install -y --no-install-recommends chromium iproute2 systemd tini postgresql redis-server
      - uses: actions/setup-go@v7
        with:
          go-version-file: test/suites/interop/kafka/drivers/franz/go.mod
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven, which is newer than Debian's
        run: |
          curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz" | tar -xz -C /opt
          echo "/opt/apache-maven-$MAVEN/bin" >> "$GITHUB_PATH"
        env:
          MAVEN: 3.10.3
      - uses: ./.github/actions/compilers
      # The builds of actions/setup-python need a newer C library than this container has.
      - name: Install Python
        run: |
          micromamba create -y -q -p /opt/python -c conda-forge "python=$(cat .python-version)" pip
          echo /opt/python/bin >> "$GITHUB_PATH"
      - run: npm ci
      - run: scripts/ci-tools conda
      - name: Allow fresh clones of the checkout, which belongs to another user
        run: git config --global --add safe.directory '*'
      - run: npm run test:interop
        env:
          CAIRN_REQUIRE_ALL: "1"
      - name: Feed each decoder hostile input for longer
        run: npx vitest run test/suites/hostile
        env:
          CAIRN_EFFORT: "100"

  # Not in a container, because it needs loop devices.
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: three-nodes, flags: --minutes 30 }
          - { name: one-node, flags: --minutes 15 --nodes 1 }
          - { name: upgrade, flags: --minutes 15 --upgrade-from f8b141d1 }
          - { name: early-ack, flags: --minutes 0 --mutant ack-before-fsync --first power-hung-witness }
          - { name: no-sync, flags: --minutes 0 --mutant writes-not-synced --first power-all }
          - { name: no-majority, flags: --minutes 0 --mutant commit-without-majority --first isolate-leader }
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the release is built from the history
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends nftables xfsprogs
      - run: npm ci
      - name: Run chaos, which must fail if a bug is planted, and pass otherwise
        run: |
          read -ra flags <<<"$FLAGS"
          code=0
          sudo env "PATH=$PATH" npm run chaos -- --disks --seed "$GITHUB_RUN_NUMBER" "${flags[@]}" | tee chaos.log || code=$?
          if [[ $FLAGS == *--mutant* ]]; then
            grep -E '^WRONG \(.*(lost|offset-used-twice|node-stopped)' chaos.log
          else
            exit "$code"
          fi
        shell: bash
        env:
          FLAGS: ${{ matrix.flags }}
      - name: Gather the logs
        if: failure() || cancelled()
        run: sudo sh -c 'tar -czf chaos-logs.tgz /tmp/cairn-chaos-*/*.log'
      - uses: actions/upload-artifact@v7
        if: failure() || cancelled()
        with:
          name: chaos-${{ matrix.name }}
          path: chaos-logs.tgz

  # The Go clients' own tests.
  go-suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        suite: [kafka-go, sarama, franz-go]
    # Each suite gets a network namespace.
    container:
      image: node:26-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2
      - uses: actions/setup-go@v7
        with:
          go-version-file: test/suites/interop/kafka/drivers/franz/go.mod
      - run: npm ci
      - run: test/suites/interop/go-suites/run "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
