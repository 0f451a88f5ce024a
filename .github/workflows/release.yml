# Tests, builds and verifies a release from its tag. The files become an artifact of the run; nothing is published.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  package:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      # The image's C library determines the oldest systems on which the packages run.
      image: rust:1.100-bookworm
      # `--verify` creates namespaces and mounts /proc.
      options: --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        run: grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          environment-name: tools
          create-args: python=3.15 openjdk=25 maven
      - name: Use that Java and Python
        run: |
          # conda-forge's Maven is older than the build requires, so it fetches the current one.
          PATH="$MAMBA_ROOT_PREFIX/envs/tools/bin:$PATH" mvn --batch-mode dependency:unpack -DoutputDirectory=/opt -DmarkersDirectory=/tmp \
            -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin
          printf '%s\n' "$MAMBA_ROOT_PREFIX/envs/tools/bin" /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - name: Build and verify the packages
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          cargo xtask package --verify --out target/packages
      - uses: actions/upload-artifact@v6
        with:
          name: quorate-${{ github.ref_name }}
          path: target/packages
          if-no-files-found: error
