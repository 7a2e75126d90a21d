name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  registry:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    outputs:
      worlds: ${{ steps.lists.outputs.worlds }}
      proofs: ${{ steps.lists.outputs.proofs }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - id: lists
        run: cargo xtask prove --nightly >> "$GITHUB_OUTPUT"

  fresh-seeds:
    needs: registry
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        world: ${{ fromJSON(needs.registry.outputs.worlds) }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - name: Run seeds that no other night has
        env:
          WORLD: ${{ matrix.world }}
        run: |
          cargo xtask prove "$WORLD" --outdate
          cargo xtask prove "$WORLD" --first-case "$((GITHUB_RUN_NUMBER * 1000000))" --minutes 20

  # A tenth of each proof of correctness. The others measure CPU time or latency, which a shared runner cannot.
  proofs:
    needs: registry
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.95.0-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp
    strategy:
      fail-fast: false
      matrix:
        proof: ${{ fromJSON(needs.registry.outputs.proofs) }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The proof of upgrades builds the last release.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v2
      - if: startsWith(matrix.proof, 'fuzz-')
        run: cargo install --locked cargo-fuzz
      - name: Prove
        env:
          PROOF: ${{ matrix.proof }}
        run: cargo xtask prove "$PROOF" --again --yes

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
