name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    # The builds come on top of the soak's 45 minutes.
    timeout-minutes: 240
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The soak builds earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: Swatinem/rust-cache@v2
      - uses: actions/cache@v4
        with:
          path: target/released
          key: released-${{ hashFiles('tests/testkit/src/build.rs') }}
      - uses: ./.github/actions/toolchains
      - run: cargo xtask soak --yes
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failed-fuzz-inputs
          path: tests/fuzz/artifacts
          if-no-files-found: ignore

  # The measurements that CI leaves out, at a small size and without their limits, so that they keep working.
  measurements:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: >-
          cargo test --locked --package e2e --test wide -- --ignored --test-threads=1
          start:: cluster::times::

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
      - run: docker build --tag ottla . && docker save --output ottla.tar ottla
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: ottla.tar
          retention-days: 1

  compose:
    needs: release-image
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.100.1-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: image
      - uses: ./.github/actions/toolchains
      - run: OTTLA_IMAGE="$PWD/ottla.tar" cargo xtask test --yes 'compose::'
