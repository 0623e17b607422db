name: tests
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: restore packages
        id: packages
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/pip
          key: packages-${{ hashFiles('**/requirements*.txt') }}
      - name: install
        run: pip install -r requirements.txt
      # A git URL takes minutes to compile. Save the wheel now, in case a later step fails.
      - name: save packages
        if: steps.packages.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          path: ~/.cache/pip
          key: ${{ steps.packages.outputs.cache-primary-key }}
      - name: cache circuits and keys
        uses: actions/cache@v6
        with:
          path: ~/.cache/grail-pro
          key: test-${{ hashFiles('**/fund.py', '**/requirements*.txt') }}
          restore-keys: test-
      - name: types
        run: mypy --strict .
      # Only a simulation has net.mint and net.set, so the next step skips tests that use them.
      - name: tests in a simulation
        run: pytest --grail-network=simulate -ra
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
          path: "**/lcov.info"
  devnet:
    needs: test # reuses the wheel that the first job compiled
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: restore packages
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/pip
          key: packages-${{ hashFiles('**/requirements*.txt') }}
      - name: install
        run: pip install -r requirements.txt
      - name: cache circuits, keys and the Bitcoin node
        uses: actions/cache@v6
        with:
          path: ~/.cache/grail-pro
          key: devnet-${{ hashFiles('**/fund.py', '**/requirements*.txt') }}
          restore-keys: devnet-
      - name: tests with real proofs, operators and a Bitcoin node
        run: pytest --grail-network=devnet --grail-keep-failed
      - name: collect the logs of the failed test's devnet
        if: failure()
        continue-on-error: true # there is no devnet if the job failed before a test did
        run: grail devnet logs --lines 10000 > devnet.log
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: devnet-logs
          path: "**/devnet.log"
