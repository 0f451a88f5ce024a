# Runs every check without cached results, including those that take too long for each change.
name: Tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run --no-cache --no-skip
          - cargo xtask test --released --no-skip
          - cargo xtask endurance
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1.100-bookworm
      # The tests of power loss mount file systems, and killed processes need a parent that reaps them.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version-file: clients/go/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          environment-name: tools
          create-args: python=3.15 openjdk=25 maven
      - name: Install the linters, and use that Java and Python
        run: |
          rustup component add clippy rustfmt
          rustup target add wasm32-unknown-unknown
          # conda-forge's Maven is older than the build requires, so it fetches the current one.
          PATH="$MAMBA_ROOT_PREFIX/envs/tools/bin:$PATH" mvn --batch-mode dependency:unpack -DoutputDirectory=/opt -DmarkersDirectory=/tmp \
            -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin
          printf '%s\n' "$MAMBA_ROOT_PREFIX/envs/tools/bin" /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}
