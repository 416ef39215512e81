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
      - run: .ci/prepare tests
      - run: .ci/run ${{ matrix.lane }}
