"""What this machine stores about order desks: the user's choices, and how prices were typed."""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import sha256

from grail import codec
from grail.protocol.charms.app import App, Contract
from grail.storage.store import APPS
from grail.wallet.names import Labels


def make_choice_path(exchange: Contract) -> str:
    """Return the file's name in the store."""
    return f"{APPS}/{sha256(bytes(exchange)).hexdigest()}.desk"


def read_remembered_desks(labels: Labels, exchange: Contract) -> list[App]:
    """Return the tokens of the desks, the latest choice first. Their deploys may be undone."""
    choices = labels.store.read(make_choice_path(exchange)) or b""
    return [*filter(None, map(labels.get_known_app, choices.decode(errors="replace").split()))]


def remember_desk(labels: Labels, exchange: Contract, desk: Contract) -> None:
    """Make a desk the latest choice. The earlier ones stay, since they may have open orders."""
    with labels.store.hold_lock():
        tokens = dict.fromkeys([desk.token, *read_remembered_desks(labels, exchange)])
        lines = "\n".join(map(str, tokens))
        labels.store.write(make_choice_path(exchange), lines.encode(), lasting=True)


def make_inverted_price_path(desk: Contract, side: int, terms: Sequence[int]) -> str:
    """Return the name of an empty file that marks an order's price as typed in the first token.

    `terms` are the order's amount, limit and expiry. Unlike its id, they survive a fee replacement.
    """
    return f"{APPS}/{sha256(codec.encode([bytes(desk), side, *terms])).hexdigest()}.inverted"
