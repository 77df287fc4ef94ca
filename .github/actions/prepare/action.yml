name: Prepare
description: Completes Rust's container for the scripts in .ci.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container's user is root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: rustup component add clippy rustfmt
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
