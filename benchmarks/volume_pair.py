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


class LevelPair(Pair):
    """A pair with an ordered map, as an order book has."""

    levels: Map[U64, U64] = Map()

    @action
    def mark(self, _tx: Call, key: U64) -> None:
        """Link a key to the one below it."""
        self.levels[key] = self.levels.up_to(key, 0)
