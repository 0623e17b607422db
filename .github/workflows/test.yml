# Both tiers of tests, on Debian 12; the quick tier and the compiler's tests on the oldest and the newest Python;
# and the tutorial on Windows, on macOS and in the Docker image.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm  # a newer clippy may refuse unchanged code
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
          key: test-${{ hashFiles('uv.lock', '**/Cargo.lock') }}
          restore-keys: test-
      - uses: actions/setup-node@v7  # for snarkjs and ESLint; Debian's is too old for ESLint
        with:
          node-version: 26
      - name: install what make test begins with
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends make curl
          rustup component add clippy rustfmt
          make setup
      # The external vectors are not part of a clone, so their tests skip.
      - run: make test test-slow
        env:
          REQUIRE: setup,snarkjs,eslint,chromium
  other-pythons:  # the compiler reads bytecode, which each version of Python changes
    strategy:
      fail-fast: false
      matrix:
        python: ["3.13", "3.15"]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      UV_PYTHON: python${{ matrix.python }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: rustup toolchain install 1.100.1 --profile minimal
      - run: make test test-medium
      - run: .venv/bin/python -m pytest -q -m "slow and not nightly" tests/grail/contract/{reflection,checks,execution/{tracer_checks,debug,merging}}
  tutorial:  # installed as the README says
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: rustup toolchain install 1.100.1 --profile minimal
      - run: python -m pip install ".[notebook,test,verify]"
      - run: python .ci/tutorial.py
  tutorial-in-image:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker build -t grail .
      - run: docker run --rm -v "$PWD:/clone:ro" grail python /clone/.ci/tutorial.py
