"""Explains Python's own errors about the values of a method, in the words of the app's language."""

from __future__ import annotations

import re

from grail.contract.call import Call
from grail.display.user_input import nearest
from grail.errors import InvalidInput
from grail.zk import location

_PUBLIC = {"Call": "tx", "Bytes": "Bytes32", "Key": "OracleKey", "Entries": "Map", "Truth": "bool"}
_PUBLIC |= {"Unsigned": "U64", "Quotient": "U64", "RoundedUp": "U64", "Signed": "I64"}
_INTERNAL = re.compile(
    r"'(?:Plain(Call|Owner|Token|Key|PublicKey|Seal|Hash|Bytes|Text|Entries)"
    r"|(Unsigned|Quotient|RoundedUp|Signed|Truth))'"
)

_TIME = "an app counts time in blocks: write tx.height"
_HABITS = {"timestamp": _TIME, "time": _TIME, "now": _TIME, "block": _TIME, "number": _TIME}
_HABITS |= {
    "origin": "write tx.sender",
    "value": "take an amount, and call tx.pay_in(SATS, amount)",
}
"""What to write in place of the attributes that Solidity has."""


def explain(error: Exception) -> None:
    """Raise `InvalidInput` with the app's line, if the error is about one of an app's values."""
    said = _INTERNAL.sub(lambda m: repr(_PUBLIC.get(name := m[1] or m[2], name)), str(error))
    if said == str(error):
        return
    hint = "see docs/apps.md for the Python that works"
    if isinstance(error, AttributeError) and isinstance(error.obj, Call) and error.name:
        known = [name for name in dir(Call) if not name.startswith("_")]
        said = f"tx has no {error.name}"
        hint = _HABITS.get(error.name) or nearest(error.name, known) or "see help(grail.Call)"
    elif "not supported between" in said:
        hint = "only numbers have an order: compare other values with == and !="
    at = location.place(*location.raised_at(error))
    raise InvalidInput(f"{at}: {said}", hint=hint).with_traceback(error.__traceback__) from None
