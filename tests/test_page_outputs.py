"""An output block of the manual fails when it is outdated, and one command rewrites it."""

import pytest
from page_outputs import normalize, run_page

PAGE = """\
```python
price = 65_000
```
Some prose.
```text
not an output
```
```python
print(price, "USD")
```

```text
{}```
"""


@pytest.mark.parametrize("stored", ["", "64000 USD\n"])
def test_an_outdated_block_fails_until_it_is_rewritten(stored):
    with run_page("page.md", PAGE.format(stored)) as run, pytest.raises(AssertionError):
        run.check_outputs()
    assert run.render() == PAGE.format("65000 USD\n")
    with run_page("page.md", run.render()) as rewritten:
        rewritten.check_outputs()


def test_ids_and_times_are_not_compared_but_amounts_are():
    assert normalize("txid  0a1b2c3d…  312 ms") == normalize("txid 12345678… 1.2 s")
    assert normalize("100000000 sats") != normalize("200000000 sats")
    assert normalize("0.00100000 BTC") != normalize("0.00200000 BTC")
