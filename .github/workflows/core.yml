# The campaigns of the operators' core at a small size, each night with another seed.
name: core
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  core:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      options: --privileged --init  # the enclaves' sandbox makes namespaces, and devnets leave orphans
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: cache the crate, the Bitcoin node and keys
        uses: actions/cache@v6
        with:
          path: |
            ~/.cache/grail-pro
            /usr/local/cargo/registry
            sdk/native/target
          key: core-${{ hashFiles('uv.lock', '**/Cargo.lock') }}
          restore-keys: test-
      - name: install what make begins with
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends make
      # Without a seed, an unchanged commit would remove the same guards each night.
      - run: make core SEED=${{ github.run_id }}
        env:
          REQUIRE: setup
