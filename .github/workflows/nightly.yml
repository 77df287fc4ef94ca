name: Full checks
on:
  schedule: [{ cron: "17 2 * * *" }]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "parts=$(bash .ci/full --list | jq --raw-input --null-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"
  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The checks use Debian 12's packages, ptrace and namespaces.
    container: { image: "rust:1.95-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
      - run: bash .ci/full ${{ matrix.part }}
  fresh-seeds:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
      - run: cargo install --locked --path cli
      - uses: ./.github/actions/sweep
        with:
          scenarios: scenarios/raft/swarm.toml scenarios/percolator/swarm.toml scenarios/sql/swarm.toml scenarios/engines/swarm.toml
          seeds: 200@${{ github.run_id }}
