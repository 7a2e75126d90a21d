name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.100.1-bookworm
      # The wide tests make network namespaces, mount small disks and run Docker's engine, whose files cannot lie on an overlay.
      options: --privileged --init --cgroupns=host --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: Swatinem/rust-cache@v2
      - uses: ./.github/actions/toolchains
      - uses: actions/cache@v4
        with:
          path: |
            target/clients
            target/kafka
            target/suites
          key: clients-${{ hashFiles('tests/clients/**', 'tests/suites/**', 'tests/testkit/src/**') }}
      - run: .ci/run

  # The wide tests download programs for x86-64.
  arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked --no-fail-fast
      - run: cargo test --locked --no-fail-fast --package sim --package smoke
