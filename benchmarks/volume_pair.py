"""The gallery's Uniswap with a map, for `simulate.py`."""

from uniswap_v2 import Pair

from grail import U64, Call, Map, Owner, Token, action


class VolumePair(Pair):
    """A pair that counts what each trader has sold."""

    volume: Map[Owner, U64] = Map()

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        """Sell exactly this amount for the other token."""
        self.volume[tx.sender] += amount
        super().sell(tx, token, amount)
