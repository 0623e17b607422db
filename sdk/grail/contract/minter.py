"""`OwnToken`, and the app that mints such a token.

Never edit the minter's class, not even a docstring: its hash is in the id of each app that uses it.
"""

from __future__ import annotations

from grail.contract.app_class.call import Call
from grail.contract.datatypes.own_tokens.fields import Minted
from grail.contract.datatypes.values import U64, Owner, where
from grail.contract.pooled_app import PooledApp, action


class OwnTokenMinter(PooledApp):
    """Mints and burns one token for the app that owns it."""

    owner: Owner

    @action
    def set_supply(self, tx: Call, supply: U64) -> None:
        """Mint or burn until this many units exist. Only the app that owns the token may."""
        tx.require(tx.sender == self.owner, "only the token's app may mint and burn it")
        before = self.shares
        most = where(supply > before, supply, before)
        tx.mint(most - before, allow_zero=True)
        tx.burn(most - supply, allow_zero=True)


class OwnToken(Minted):
    """Declares a further token that only this app can mint: `option: Token = grail.OwnToken()`.

    Actions use `tx.mint(n, token=self.option)` and `tx.burn(n, token=self.option)`. The field
    `option_supply` counts its units. The deploy creates the token, so nobody gives it a value.
    """

    minter = OwnTokenMinter
