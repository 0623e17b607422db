"""The words that people use in the headers of lists."""

from __future__ import annotations

import re

from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.scalars import BOOL
from grail.user_input.tables.table import normalize_name, split_words

OWNER_WORDS = {"address", "addr", "wallet", "owner", "account", "recipient", "receiver", "holder"}
OWNER_WORDS |= {"member", "winner", "signer", "voter", "payee", "user", "who", "name", "to", "key"}
KEY_WORDS = {"key", "id", "no", "nr", "number", "index", "serial", "seat", "tick", "code", "label"}
AMOUNT_WORDS = {"amount", "value", "unit", "quantity", "qty", "token", "sat", "balance"}
VALUE_WORDS = AMOUNT_WORDS | {"price", "weight", "share", "count", "vote", "reward", "cost", "fee"}
VALUE_WORDS |= {"score", "point", "prize", "payout"}
"""Words that headers use for owners, for other keys, and for values; without a plural's s."""

NON_AMOUNT_WORDS = KEY_WORDS | {"row", "line", "rank", "place", "position", "phone", "block"}
NON_AMOUNT_WORDS |= {"date", "year", "time", "timestamp", "percent", "percentage", "pct", "decimal"}
"""Words that headers use for numbers that are seldom amounts."""

_HEADER_WORDS = OWNER_WORDS | KEY_WORDS | VALUE_WORDS

_ENUM_WORDS = {"type", "kind", "status", "state", "category", "class", "tier", "level", "role"}


def list_words(name: str) -> set[str]:
    """Return the words of a header, each also without a plural ending."""
    return {word.removesuffix(ending) for word in split_words(name) for ending in ("", "s", "es")}


def is_list_name(name: str, schema: RowSchema) -> bool:
    """Whether a header is the name of the map, set or list, or its singular."""
    plural = normalize_name(schema.name)
    spellings = {plural, plural.removesuffix("s"), plural.removesuffix("es")} - {""}
    return normalize_name(name) in spellings


def is_usual_name(schema: RowSchema, name: str) -> bool:
    """Whether a header is a field's name, or exactly one of the usual words."""
    normalized = normalize_name(name)
    is_known = normalized in _HEADER_WORDS or normalized in schema.record_names
    return is_known or is_list_name(name, schema)


def has_header_word(schema: RowSchema, name: str) -> bool:
    """Whether a cell has a word that headers use. A wallet's name such as user7 has none."""
    enums = [column.value_type for column in schema.columns]
    enum_words = {w for e in enums if isinstance(e, EnumType) for w in list_words(e.written)}
    known_words = _HEADER_WORDS | (enum_words and enum_words | _ENUM_WORDS)
    words = (word for word in re.split(r"[\W_]", name[:100]) if word.isalpha())
    return is_usual_name(schema, name) or bool(known_words & list_words(" ".join(words)))


def is_amount_name(name: str) -> bool:
    """Whether a header suggests amounts, and nothing else. `token_id` does not."""
    words = list_words(name)
    return bool(words & VALUE_WORDS - {"token"}) and not words & NON_AMOUNT_WORDS


def is_similar_name(field: EntryField, name: str) -> bool:
    """Whether a header is a longer form of a field's name, a synonym, or the name of its enum."""
    type_ = field.value_type
    if isinstance(type_, EnumType) and normalize_name(name) == normalize_name(type_.written):
        return True
    field_words = set(split_words(field.label))
    if not field_words:
        return False
    if type_ is BOOL:  # a further word may change the meaning, as in `not_claimed`
        verbs = {"is", "has", "was", "already"}
        return field_words - verbs == set(split_words(name)) - verbs
    words = list_words(name)
    is_synonym = list_words(field.label) & AMOUNT_WORDS and words & AMOUNT_WORDS
    return field_words <= words or bool(is_synonym and not words & NON_AMOUNT_WORDS)
