"""Reads `PriceOf` annotations, and keeps them among an app's `Declarations`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.datatypes.abi.composites import PriceType
from grail.contract.datatypes.abi.scalars import APP, TOKEN
from grail.contract.language.price_of import PriceOf
from grail.errors import InvalidInput
from grail.wallet.amount_formatter import PRICE_PREFIX, SHARES, Declarations

EXAMPLE = 'price: Annotated[Price, grail.PriceOf("collateral", "asset")]'

# The last word of a declaration, after the base and the quote.
_UNSIGNED = "unsigned"
_SIGNED = "signed"
_SIGNED_WITH_TOKEN = "signed-with-token"  # noqa: S105 -- not a password


class Pair(NamedTuple):
    """The stored names of the fields with a price's two tokens."""

    base: str
    quote: str


class DeclaredPrice(NamedTuple):
    """A `PriceOf`. It `is_signed` on a `Price` parameter, and only gives a number's unit else."""

    pair: Pair
    is_signed: bool
    names_token: bool


def to_field_name(name: str) -> str:
    """Return the stored name of a field: `reserves[1]` is stored as `reserves_1`."""
    return re.sub(r"\[(\d+)\]$", r"_\1", name) if isinstance(name, str) else name


def read_pair(hint: Any, description: Description, location: str) -> Pair | None:
    """Return the pair that a type declares, or None. Raises `InvalidInput` for a wrong name."""
    annotation = _find_annotation(hint, location)
    return None if annotation is None else _check_pair(annotation, description, location)


def _find_annotation(hint: Any, location: str) -> PriceOf | None:
    metadata = get_args(hint)[1:] if get_origin(hint) is Annotated else ()
    if any(item is PriceOf for item in metadata):
        raise InvalidInput(
            f"{location}: PriceOf does not specify its tokens", hint=f"write {EXAMPLE}"
        )
    return next((item for item in reversed(metadata) if isinstance(item, PriceOf)), None)


def _check_pair(annotation: PriceOf, description: Description, location: str) -> Pair:
    main_utxo = description.main_utxo
    fields = zip(dict(main_utxo.fields), main_utxo.types, strict=True)
    names = [*(name for name, type_ in fields if type_ in (TOKEN, APP)), SHARES, SATS]
    pair = Pair(to_field_name(annotation.base), to_field_name(annotation.quote))
    if pair.base == pair.quote or not all(name in names for name in pair):
        raise InvalidInput(
            f"{location}: got PriceOf({annotation.base!r:.40}, {annotation.quote!r:.40}), "
            "expected the names of two different fields that are tokens",
            hint=f"choose from {', '.join(map(repr, names))}",
        )
    return pair


def iter_price_annotations(
    method: Method, hints: Mapping[str, Any], location: str
) -> Iterator[tuple[str, PriceOf]]:
    """Yield each annotated name of a method. The items of a tuple are `name_0`, `name_1`, .."""
    for name, hint in hints.items():
        if annotation := _find_annotation(hint, f"{location}: {name}"):
            yield name, annotation
        elif get_origin(hint) is tuple and name not in method.types:
            items = {f"{name}_{index}": item for index, item in enumerate(get_args(hint))}
            yield from iter_price_annotations(method, items, location)


def declare_price(
    annotation: PriceOf, description: Description, method: Method, name: str, location: str
) -> Declarations:
    """Return the declaration of a method's parameter or result. Raises `InvalidInput`."""
    pair = _check_pair(annotation, description, f"{location}: {name}")
    use = _UNSIGNED
    if isinstance(method.types.get(name), PriceType):
        use = _SIGNED_WITH_TOKEN if annotation.names_token else _SIGNED
    return {f"{PRICE_PREFIX}{method.name}.{name}": f"{pair.base} {pair.quote} {use}"}


def declare_number_price(path: str, pair: Pair) -> Declarations:
    """Return the declaration of a number that is a price, such as a coin's field."""
    return {PRICE_PREFIX + path: f"{pair.base} {pair.quote} {_UNSIGNED}"}


def has_number_price(declarations: Declarations, path: str) -> bool:
    """Whether a number at this path, or inside it, declares a price. Signed prices do not count."""
    key = PRICE_PREFIX + path
    prefixes = f"{key}.", f"{key}["
    return any(
        (other == key or other.startswith(prefixes)) and (words or "").endswith(f" {_UNSIGNED}")
        for other, words in declarations.items()
    )


def find_declared_price(declarations: Declarations, path: str) -> DeclaredPrice | None:
    """Return what a path such as `borrow.price` declares, or None."""
    match (declarations.get(PRICE_PREFIX + path) or "").split():
        case base, quote, use:
            is_signed = use in (_SIGNED, _SIGNED_WITH_TOKEN)
            return DeclaredPrice(Pair(base, quote), is_signed, use == _SIGNED_WITH_TOKEN)
    return None


def list_signed_prices(declarations: Declarations) -> list[DeclaredPrice]:
    """Return the different prices that an app's methods take."""
    paths = (key.removeprefix(PRICE_PREFIX) for key in declarations if key.startswith(PRICE_PREFIX))
    prices = (find_declared_price(declarations, path) for path in paths)
    return [*dict.fromkeys(price for price in prices if price and price.is_signed)]
