"""Stand-ins for the signatures of a simulation's standing prices.

A simulation would sign a standing price only to verify it at once, which takes as long as the rest
of the call. A *stand-in* is a sum of the same key and the same digest. So an app still rejects a
price of another oracle, token, app or height.

Anybody can compute a stand-in, and only the apps of a simulation accept one. It goes from
`SimulatedPrices.sign` into one call's arguments. An app's log keeps only the price's value, which a
replay signs again. The prices that users hold, from `oracle.sign`, have real signatures.
"""

from __future__ import annotations

from grail.contract.datatypes.signed.keys import is_valid_signature
from grail.contract.execution.price import Oracle
from grail.crypto import babyjub


def _compute_stand_in(digest: int, x: int, y: int) -> int:
    return (digest + x + y) % babyjub.ORDER


class StandInOracle(Oracle):
    """The oracle of a simulated wallet. It has the key of the `Oracle` with the same secret."""

    def _sign_digest(self, key: babyjub.SigningKey, digest: int) -> babyjub.Signature:
        stand_in = _compute_stand_in(digest, key.public.x, key.public.y)
        return babyjub.Signature(babyjub.BASE, stand_in)


def is_signature_or_stand_in(digest: int, x: int, y: int, rx: int, ry: int, s: int) -> bool:  # noqa: PLR0917
    """As `is_valid_signature`, but also accept the result of a `StandInOracle` with this key."""
    if (rx, ry, s) == (babyjub.BASE.x, babyjub.BASE.y, _compute_stand_in(digest, x, y)):
        return True
    return is_valid_signature(digest, x, y, rx, ry, s)
