name: tests
on: [push, pull_request]
permissions:
  contents: read
env:
  # The URL of Grail Pro: a wheel's, or git+https://...@COMMIT for its repository. Set the variable
  # at Settings > Secrets and variables > Actions > Variables.
  GRAIL_PRO: ${{ vars.GRAIL_PRO }}
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - name: cache packages, circuits and keys
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/pip
            ~/.cache/grail-pro
          key: test-${{ hashFiles('fund.py') }}-${{ vars.GRAIL_PRO }}
          restore-keys: test-
      - name: install
        run: pip install "grail-pro[test,verify] @ ${GRAIL_PRO:?set this variable to the URL of Grail Pro}"
      - name: types
        run: mypy --strict .
      - name: tests and coverage
        run: pytest --grail-coverage-fail-under=100 --grail-coverage-lcov=lcov.info
      - name: costs
        run: grail app costs fund.py:Fund --check
      - name: audit
        run: grail app audit fund.py:Fund
      - name: proofs
        run: grail app verify fund.py:Fund
      - name: notebook
        run: jupyter execute fund.ipynb
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: coverage
          path: lcov.info
  devnet:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - name: cache packages, circuits, keys and the Bitcoin node
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/pip
            ~/.cache/grail-pro
          key: devnet-${{ hashFiles('fund.py') }}-${{ vars.GRAIL_PRO }}
          restore-keys: devnet-
      - name: install
        run: pip install "grail-pro[test] @ ${GRAIL_PRO:?set this variable to the URL of Grail Pro}"
      - name: tests with real proofs, operators and a Bitcoin node
        run: pytest --grail-network=devnet
