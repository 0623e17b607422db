"""Reads the lists that a deploy takes, such as `signers=[alice, bob]`.

An app's description has one parameter for each item: `signers_0`, `signers_1`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from grail.contract.call import DEPLOY
from grail.contract.description import Description, Method
from grail.contract.values import NUMBERS
from grail.display.user_input import as_given
from grail.errors import InvalidInput


def given_lists(description: Description) -> dict[str, list[str]]:
    """Return the lists that the deployer gives, each with the parameters of its items."""
    pool, lists = description.coins[0], dict[str, list[str]]()
    for (item, _), means in zip(pool.fields, pool.means, strict=True):
        if item in description.method(DEPLOY).parameters and means.endswith("]"):
            lists.setdefault(means[:-1].partition("[")[2], []).append(item)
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
    type_ = method.parameters[items[0]]
    found = [*value] if isinstance(value, list | tuple) else [] if value is None else [value]
    if isinstance(value, str):
        found = [_typed(word.strip(), type_) for word in value.split(",")]
    if len(found) != len(items):
        got = "is missing" if value is None else f"has {len(found)}: {as_given(value, 60)}"
        raise InvalidInput(
            f"{method.name}: {name} {got}, expected a list of {len(items)}",
            hint=f"write {name}=[.., ..]; in a shell, put commas between the items",
        )
    return found


def _typed(word: str, type_: str) -> object:
    if type_ in NUMBERS and word.removeprefix("-").isdecimal():
        return int(word)
    return {"true": True, "false": False}.get(word.lower(), word) if type_ == "Condition" else word
