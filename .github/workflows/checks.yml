name: Checks
on:
  push: { branches: [main] }
  pull_request:
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The checks use Debian 12's packages, ptrace and namespaces.
    container: { image: "rust:1.95-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
      - run: bash .ci/run
