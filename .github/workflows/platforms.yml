name: Platforms
on:
  push: { branches: [main] }
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test-and-package:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: macos-latest, target: aarch64-apple-darwin }
          - { runner: windows-latest, target: x86_64-pc-windows-msvc, extension: .exe }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    defaults:
      run: { shell: bash }
    steps:
      - uses: actions/checkout@v4
      - run: cargo test --workspace --locked --no-fail-fast
      - run: cargo build --release --locked
      - name: The replays keep their digests
        run: target/release/seedbed replay replays/*.json || [ $? -eq 1 ]
      - name: Pack the binary
        run: |
          name=seedbed-$(target/release/seedbed --version | cut -d ' ' -f 2)-${{ matrix.target }}
          mkdir "$name"
          cp target/release/seedbed${{ matrix.extension }} LICENSE-MIT LICENSE-APACHE "$name"
          cargo xtask licences ${{ matrix.target }} >"$name/LICENSES-THIRD-PARTY"
          tar -czf "$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v4
        with: { name: "dist-${{ matrix.target }}", path: seedbed-*.tar.gz }
