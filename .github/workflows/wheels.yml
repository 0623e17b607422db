# Wheels that need no Rust. Each fits Python 3.13 and newer, and is tried on the oldest and the newest.
name: wheels
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  wheel:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      CIBW_BUILD: cp313-* cp315-*
      CIBW_SKIP: "*-musllinux_* *-win32"
      CIBW_BEFORE_ALL_LINUX: curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain 1.100.1
      CIBW_ENVIRONMENT_LINUX: PATH=$HOME/.cargo/bin:$PATH
      CIBW_ENVIRONMENT_MACOS: MACOSX_DEPLOYMENT_TARGET=11.0
      CIBW_TEST_COMMAND: python {project}/examples/demo.py --local
      CIBW_TEST_COMMAND_WINDOWS: python {project}/.ci/readme_example.py
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: rustup toolchain install 1.100.1 --profile minimal
      - run: python -m pip install "cibuildwheel>=4.4,<5"
      - run: python -m cibuildwheel --output-dir dist
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.os }}
          path: dist/*.whl
  # Gives each wheel a URL, which a project's requirements.txt can name.
  # It also runs after a system has failed: only wheels that passed their tests were uploaded.
  release:
    if: ${{ !cancelled() && github.ref_type == 'tag' }}
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: wheel-*
          merge-multiple: true
          path: dist
      - name: attach the wheels to the tag's release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if ! compgen -G 'dist/*.whl'; then
            echo "::error::No wheel passed its tests, so nothing was attached."
            exit 1
          fi
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" dist/*.whl --clobber
          else
            gh release create "$GITHUB_REF_NAME" dist/*.whl --verify-tag --notes "See CHANGELOG.md."
          fi
