name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  fresh-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        world:
          - --kind records --nodes 1
          - --kind groups --nodes 1
          - --kind records --nodes 3
          - --kind groups --nodes 3
          - --kind moves --nodes 4
          - --kind transactions --nodes 3
          - --kind power-cut --nodes 3
          - --kind power-cut-with-loss --nodes 3
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - name: Run seeds that no other night has
        run: |
          first=$((GITHUB_RUN_NUMBER * 1000000))
          cargo run --locked --profile checked --package sim -- ${{ matrix.world }} \
            --seeds "$first..$((first + 1000000))" --minutes 20 --threads "$(nproc)"

  # A tenth of each proof of correctness. The others measure CPU time or latency, which a shared runner cannot.
  proofs:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.95.0-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp
    strategy:
      fail-fast: false
      matrix:
        proofs:
          - crash-images crash-images-compaction crash-images-controller replication
          - kill cluster-kill cluster-restart cluster-damage cluster-transactions
          - cluster-faults cluster-quorum cluster-membership moving-partitions rolling-security
          - exactly-once streams moving-in suites
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - name: Prove
        env:
          PROOFS: ${{ matrix.proofs }}
        run: |
          status=0
          for proof in $PROOFS; do cargo xtask prove "$proof" --again --yes || status=1; done
          exit "$status"

  # The measurements that CI leaves out, at a small size and without their limits, so that they keep working.
  measurements:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.95.0-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: >-
          cargo test --locked --package e2e --test wide -- --ignored --test-threads=1
          start:: cluster::times:: cost::a_million cost::a_lone

  planted-bugs:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask planted

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: cargo install --locked cargo-deny && cargo xtask deny

  # CI tests an image with the debug binary. This is the one that the Dockerfile builds.
  release-image:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker build --tag ottla . && docker save --output "$RUNNER_TEMP/ottla.tar" ottla
      - name: Run the compose files with it
        run: |
          docker run --rm --privileged --init --cgroupns=host --volume /tmp --volume "$PWD:/ottla" --workdir /ottla \
            --volume "$RUNNER_TEMP/ottla.tar:/ottla.tar:ro" --env OTTLA_IMAGE=/ottla.tar \
            rust:1.95.0-bookworm cargo xtask test --yes compose::
