name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  # The lanes together are the gate and the rest.
  lane:
    name: ${{ matrix.lane }}
    strategy:
      fail-fast: false
      matrix:
        lane: [lint, everyday, stores, gateway, chaos, manual]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version-file: .python-version
      - run: .ci/prepare tests
      - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: ~/.cache/latchkey
          key: ${{ matrix.lane }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'rust-toolchain.toml', '.python-version', 'xtask/pins/**', 'xtask/src/tools/**', 'crates/latchkey/src/up/envoy.pip.txt') }}
      - run: .ci/run ${{ matrix.lane }}

  # The README may promise a Mac once this job has passed.
  mac:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - run: cargo xtask demo --check
