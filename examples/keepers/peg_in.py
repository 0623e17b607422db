"""Turns each deposit of its wallet into zkBTC, as soon as the deposit is final.

grail keep peg_in.py --wallet erin
"""

import grail


def setup(keeper: grail.Keeper, _net: grail.Connection) -> None:
    """Peg in the deposits of the keeper's wallet."""

    @keeper.on_block
    def peg_in() -> None:
        for deposit in keeper.wallet.deposits():
            if deposit.confirmations >= 6:
                with keeper.reporting():  # anybody can send a deposit that is too small
                    keeper.wallet.peg_in(deposit)
