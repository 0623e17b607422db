"""The words that people use in the headers of tables."""

from __future__ import annotations

import re

INDEX_NAMES = {"", "Unnamed: 0"}
"""The names of pandas' index in a CSV file, and in a frame that was read from one."""

OWNER_WORDS = {"address", "addr", "wallet", "owner", "account", "recipient", "receiver", "holder"}
OWNER_WORDS |= {"member", "winner", "signer", "voter", "payee", "user", "who", "name", "to", "key"}
KEY_WORDS = {"key", "id", "no", "nr", "number", "index", "serial", "seat", "tick", "code", "label"}
VALUE_WORDS = {"value", "amount", "price", "balance", "unit", "sat", "weight", "share", "quantity"}
VALUE_WORDS |= {"qty", "count", "vote", "token", "reward", "cost", "fee", "score", "point"}
VALUE_WORDS |= {"prize", "payout"}
"""Words that headers use for owners, for other keys, and for values; without a plural's s."""

COUNTER_WORDS = KEY_WORDS | {"row", "line", "rank", "place", "position", "date", "year", "phone"}
"""Words for which a guess of amounts is refused. A further word would refuse users' files."""

NON_AMOUNT_WORDS = COUNTER_WORDS | {
    "percent",
    "percentage",
    "pct",
    "block",
    "time",
    "timestamp",
    "decimal",
}
"""Words that headers use for numbers that are seldom amounts. They choose among columns."""


def split_words(cell: str) -> set[str]:
    """Return the words of a header in lower case, each also without a plural ending."""
    spaced = re.sub("(?<=[a-z])(?=[A-Z])", " ", cell[:100])
    words = re.findall(r"[^\W_]+", spaced.lower())
    return {*words, *(word.removesuffix(suffix) for word in words for suffix in ("s", "es"))}


def normalize_name(name: str) -> str:
    """Remove case, spaces and punctuation from a name."""
    return re.sub(r"[\W_]", "", name.lower())


def is_field_name(cell: str, field_name: str) -> bool:
    """Return whether a header is the name of the map, set or list, or its singular."""
    name = normalize_name(field_name)
    return normalize_name(cell) in {name, name.removesuffix("s"), name.removesuffix("es")} - {""}
