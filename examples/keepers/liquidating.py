"""Liquidates the loans of a bank. Its wallet needs the bank's asset, to repay them.

    grail keep liquidating.py bank=BANK prices=price.json --wallet zoe

The oracles' feed writes the file after each block: `json.dumps(dict(oracles.sign(bank, value)))`.
"""

import json
from pathlib import Path

import grail
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending

MOST_FEE = 5_000
"""Sats. A liquidation earns about 4 % of the collateral: fit this to the bank's smallest loan."""


def setup(keeper: grail.Keeper, net: grail.Connection, bank: str, prices: str) -> None:
    """Watch the bank with the name or id `bank`, at the signed price in the file `prices`."""
    # The SDK has two lending apps, and only `Bank` asks its suppliers for a price.
    is_bank = "price" in net.app(bank).action("supply").method.parameters
    app = net.app(bank, Bank if is_bank else Lending)

    @keeper.on_block
    def liquidate() -> None:
        price = json.loads(Path(prices).read_bytes())
        for loan in app.positions:
            with keeper.reporting():  # a rival may be faster, or this loan too large for us
                # None means that no collateral is left. Such a loan blocks `supply` until closed.
                if loan.liquidated_at is None or price["value"] <= loan.liquidated_at:
                    # A bank with a known defect takes a payment only with its preview.
                    preview = app.preview(keeper.wallet, app.liquidate(loan, price))
                    keeper.wallet.use(preview, fee_limit=MOST_FEE)
