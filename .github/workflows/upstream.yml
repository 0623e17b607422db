# Each week, finds what has broken without a commit: Debian replaces a locked package, or a dependency or Python has a new release.
# Nothing is cached, because a cache would hide a file that can no longer be fetched.
name: upstream
on:
  schedule:
    - cron: "41 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  eif:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100.1-trixie
      options: --privileged --init  # the build's sandbox makes namespaces
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: install what make begins with
        run: |
          apt-get update
          apt-get install -y --no-install-recommends python3 make
      - run: make eif
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: stable
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.x"
          check-latest: true
      - run: rustup toolchain install stable --profile minimal
      - run: make newest
