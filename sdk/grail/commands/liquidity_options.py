"""The options of the subcommands of `grail pool` that serve liquidity providers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from grail.commands.amounts import check_amount_or_max
from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.liquidity.terms import LiquidityTerms
    from grail.connection.connection import Connection

PoolClass = Annotated[
    str | None,
    typer.Option(
        "--class", metavar="FILE:CLASS", help="The pool's class. A pool with ranges needs it."
    ),
]
Prices = Annotated[
    tuple[str, str] | None,
    typer.Option(
        metavar="LOW HIGH", help='A range, such as "60000 USD" "70000 USD"; use none for no bound.'
    ),
]
FullRange = Annotated[bool, typer.Option("--full-range", help="Use the full price range.")]
Position = Annotated[
    int | None, typer.Option(min=0, metavar="ID", help="A position from `grail pool liquidity`.")
]
OnlyQuote = Annotated[bool, typer.Option("--quote", help="Show the result, and send nothing.")]
Terms = Annotated[
    str | None,
    typer.Option(
        metavar="TEXT", help="The terms printed by --quote --json, to use instead of amounts."
    ),
]
Slippage = Annotated[
    int | None,
    typer.Option(
        min=0,
        max=10_000,
        metavar="BPS",
        help="How much worse than its quote the result may be, in basis points (100 is 1%).",
    ),
]


def check_part_syntax(text: str | None) -> str | None:
    """As `check_amount_or_max`, for an amount that may be a percentage."""
    if text is not None and text.endswith("%"):
        return text
    return _check_forms(text, "a part such as 50%, max, or a whole number of shares above 0")


def check_deposit_syntax(text: str | None) -> str | None:
    """As `check_amount_or_max`, for an amount that needs no token before it."""
    return _check_forms(text, 'an amount such as "500 USD", max, or whole units above 0')


def _check_forms(text: str | None, expected: str) -> str | None:
    try:
        return check_amount_or_max(text)
    except typer.BadParameter:
        raise typer.BadParameter(f"got {text!r:.80}, expected {expected}") from None


def check_amount_or_terms(
    name: str, amount: str | None, terms: str | None, *, only_quote: bool
) -> None:
    """Raise `InvalidInput` unless a command has the argument `name`, or sends --terms."""
    if amount is None and terms is None:
        raise InvalidInput(f"Missing argument {name!r}.", hint="pass it, or a quote's --terms")
    if terms is not None and only_quote:
        raise InvalidInput("got --terms and --quote, expected one", hint="omit --quote to send")


def read_prices(
    texts: tuple[str, str] | None, is_full: bool
) -> tuple[str | None, ...] | str | None:
    """Return a wallet's `prices` for --prices and --full-range. Raises `InvalidInput`."""
    if texts is None:
        return "full" if is_full else None
    if is_full:
        raise InvalidInput("got --prices and --full-range, expected one", hint="omit one of them")
    return tuple(None if text.lower() == "none" else text for text in texts)


def load_pool_class(class_spec: str | None) -> Any:
    """Load --class, if it is given. Call this first, so that a wrong file needs no network."""
    return None if class_spec is None else load_app_class(class_spec)


def open_pool(net: Connection, which: str, app_class: Any) -> Any:
    """Return a pool for a wallet's call: opened with its class, or else by its name."""
    if app_class is None:
        return which
    with redirect_prints_to_stderr():
        return net.app(which, app_class)


def read_terms(net: Connection, which: str, text: str | None) -> LiquidityTerms | None:
    """Read --terms, which must be of the pool `which`. Raises `InvalidInput`."""
    from grail.client.liquidity.terms import LiquidityTerms  # not needed for `--help`

    if text is None:
        return None
    terms = LiquidityTerms.decode(text)
    if terms.pool != net.contract(which):
        raise InvalidInput(
            f"--terms: the quote is for a different pool, not {which}", hint="quote again"
        )
    return terms
