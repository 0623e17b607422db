# Each nightly test once at its smallest size, and the container tests, each night with another seed.
name: smoke
on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  smoke:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.100-bookworm
      options: --privileged --init  # the enclaves' sandbox makes namespaces, and devnets leave orphans
      volumes:
        - /engine  # the files of a container engine cannot lie on an overlay file system
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0  # some tests install earlier releases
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
          key: smoke-${{ hashFiles('uv.lock', '**/Cargo.lock') }}
          restore-keys: test-
      - uses: actions/setup-node@v7  # for snarkjs and ESLint; Debian's is too old for ESLint
        with:
          node-version: 26
      - name: install what make begins with
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends make curl iproute2
      # The seed also chooses each function's case, so consecutive nights run different ones.
      - run: make smoke SEED=${{ github.run_number }}
        env:
          ENGINE_WORK: /engine
          REQUIRE: setup,snarkjs,eslint,chromium,tools,history,engine
