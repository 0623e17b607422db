"""Reads the lists that a deploy takes, such as `signers=[alice, bob]`.

An app's description has one parameter for each item: `signers_0`, `signers_1`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from grail.contract.abi.composites import words
from grail.contract.abi.defined import OptionalType
from grail.contract.abi.types import about
from grail.contract.call import DEPLOY
from grail.contract.description import Description, Method
from grail.display.user_input import as_given
from grail.errors import InvalidInput


def given_lists(description: Description) -> dict[str, list[str]]:
    """Return the lists that the deployer gives, each with the parameters of its items."""
    pool, lists = description.coins[0], dict[str, list[str]]()
    for (item, _), of in zip(pool.fields, pool.lists, strict=True):
        if of and item in description.method(DEPLOY).parameters:
            lists.setdefault(of, []).append(item)
    return lists


def spread(
    description: Description, method: Method, named: Mapping[str, object]
) -> dict[str, object]:
    """Return named arguments with each list replaced by its items. Raises `InvalidInput`."""
    found = dict(named)
    for name, items in given_lists(description).items() if method.name == DEPLOY else ():
        if name in named or not named.keys() & items:
            found |= zip(items, _items(method, name, found.pop(name, None), items), strict=True)
    return found


def _items(method: Method, name: str, value: object, items: Sequence[str]) -> list[object]:
    """Return the items of a list. The shell gives them in one text, between commas."""
    found = [*value] if isinstance(value, list | tuple) else [] if value is None else [value]
    if isinstance(value, str):
        found = [*words(value)] or [""]
    if len(found) != len(items):
        got = "is missing" if value is None else f"has {len(found)}: {as_given(value, 60)}"
        raise InvalidInput(
            f"{method.name}: {name} {got}, expected a list of {len(items)}",
            hint=f"write {name}=[.., ..]; in a shell, put commas between the items",
        )
    with about(method.name, name):
        type_ = method.types[items[0]]
        if isinstance(type_, OptionalType) and not isinstance(value, str):
            type_ = type_.inner  # in Python, a text is never None
        return [type_.from_text(item) if isinstance(item, str) else item for item in found]
