"""The compiler's corrections, each with the edition that brought it.

A correction gives a class another id, or refuses the class. `net.app(name, Class)` must still
recognise the apps that a release deployed from that class. So it compiles the class once more
inside `use_edition()`, and compares the ids. Nothing that is compiled this way is deployed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum, IntEnum
from typing import NamedTuple


class Edition(IntEnum):
    """The compilers of the releases, from the oldest on."""

    FIRST = 1
    """The first release with apps as one class, commit 0729742."""
    SECOND = 2
    """Release 0.3, commit e46c316b."""
    THIRD = 3
    """Release 0.4, commit cb63ad4e."""
    FOURTH = 4
    """Release 0.5, commit 7af970ec."""
    FIFTH = 5
    """Release 0.6, commit 82f20601."""
    SIXTH = 6
    """Release 0.7, commit 43f0cde6."""
    SEVENTH = 7
    """Release 0.8, commit d5f78fd7."""
    EIGHTH = 8
    """Releases 0.9 and 0.10, up to commit 06f28875."""
    NINTH = 9
    """Release 0.11, commit 32447967."""
    TENTH = 10
    """Releases 0.12 and 0.13, up to commit 5033c4a5."""
    CURRENT = 11


class Variant(NamedTuple):
    """An edition, with the circumstances on which its results wrongly depended."""

    edition: Edition
    forked_flags: tuple[type, ...] = ()
    """The `IntFlag` classes that had been simulated. Release 0.7 did not merge their members."""
    drops_enum_tests: bool = False
    """Whether `number in SomeEnum` was always false, as on Python 3.12.10 and later 3.12."""
    uses_pickled_order: bool = False
    """Whether a class that cloudpickle had copied numbered its actions and coins by name."""
    checks_source: bool = True
    """False if the checks read another text than Python ran, as they could up to release 0.9."""
    inherits_docstrings: bool | None = None
    """Whether a method without a docstring had its base's. None leaves that to `inspect.getdoc`,
    which finds no base for a class that a reload has replaced."""


class Correction(Enum):
    """A change of the compiler's results: the first edition that has it, and what holds since."""

    SYNTAX_CHECK = Edition.SECOND, "Python that cannot work in an app is refused"
    ONE_ROUNDING = Edition.SECOND, "a quotient keeps the value of its first use"
    EMPTY_PLACES = Edition.SECOND, "empty places in a list of orders have no effect"
    LARGE_QUOTIENTS = Edition.THIRD, "a quotient may have any size"
    EXACT_HOLDING = Edition.THIRD, "`tx.open` rounds a quotient down"
    ORDERS_COPY = Edition.THIRD, "reordering a list of orders changes nobody's payment"
    LIST_REFERENCES = Edition.THIRD, "a list field refers to its list, as in Python"
    OUTSIDE_STATE = Edition.THIRD, "reading or changing state outside the app is refused"
    GUARDED_PRINTS = Edition.FOURTH, "what `print` computes is no part of the app"
    FORMATTED_TEXTS = Edition.FOURTH, "only a message may format a value of the app"
    WATCHED_HELPERS = Edition.FOURTH, "no code may ask what a placeholder is, or read a clock"
    ORACLE_TYPES = Edition.FOURTH, "a price is signed by an `OracleKey`, for a `Token`"
    SET_ORDER = Edition.FOURTH, "nothing may depend on the order of a set of texts"
    ONE_SIGN = Edition.FOURTH, "a difference that may be negative is signed on every path"
    FRESH_READS = Edition.FIFTH, "a read of another app sees the earlier calls, or is refused"
    TOKEN_FIELD = Edition.FIFTH, "another app's field `token` is not taken for its shares"
    SAME_EVERYWHERE = Edition.FIFTH, "a class has the id that it has in a plain file"
    MERGED_BRANCHES = Edition.FIFTH, "branches merge if a method has too many execution paths"
    PASSING_TOKENS = Edition.FIFTH, "`any_token=True` counts in a caller without such coins"
    FIXED_PAYMENTS = Edition.SIXTH, "an external action fixes each amount of its payments"
    WHOLE_CLASS = Edition.SIXTH, "all code of a class counts, wherever it stands, and no other"
    SAME_MEANING = Edition.SIXTH, "all methods' circuits do what Python does on sample calls"
    EXACT_MERGING = Edition.SIXTH, "a branch merges only where that keeps Python's meaning"
    CAUGHT_ERRORS = Edition.SEVENTH, "no rule is lost to code that catches a compile error"
    ALL_PRINTS = Edition.SEVENTH, "a `print` behind `super()` or an object is no part of the app"
    LIST_COPIES = Edition.SEVENTH, "`copy.copy` of a list field of records is a new list"
    RECORD_COPIES = Edition.SEVENTH, "copies of stored records keep aliases and use `__copy__`"
    MERGED_IDENTITY = Edition.SEVENTH, "`is` does not test the compiler's copy of a record or list"
    MESSAGE_TESTS = Edition.SEVENTH, "`if` and `match` do not test the wrapper of a signed message"
    DUCK_TYPING = Edition.EIGHTH, "no rule is lost to a caught `AttributeError` or `TypeError`"
    INSTALLED_PACKAGES = Edition.EIGHTH, "all modules of an installed app's package are its code"
    TWO_DEFINITIONS = Edition.NINTH, "no rule is lost to two definitions of one enum"
    PRINTED_RULES = Edition.TENTH, "a rule or a write that a `print` reaches stays in the app"
    FORMATTED_KEYS = Edition.TENTH, "no comparison or lookup uses a formatted value of the app"
    EMPTY_DIVISORS = Edition.CURRENT, "an empty place in a list of orders is not a divisor"

    def __init__(self, since: Edition, _: str) -> None:
        self.since = since

    @property
    def applies(self) -> bool:
        """Whether the edition that is compiling now has this correction."""
        return get_active_edition() >= self.since


_edition: ContextVar[Edition | Variant] = ContextVar("edition", default=Edition.CURRENT)


def get_active_edition() -> Edition:
    """Return the edition that is compiling now."""
    compiler = _edition.get()
    return compiler.edition if isinstance(compiler, Variant) else compiler


def get_variant() -> Variant:
    """Return the variant of the edition that is compiling now."""
    compiler = _edition.get()
    return compiler if isinstance(compiler, Variant) else Variant(compiler)


def list_distinct_editions() -> list[Edition]:
    """Return the editions whose results differ from those of the next, the newest first."""
    return sorted({Edition(correction.since - 1) for correction in Correction}, reverse=True)


@contextmanager
def use_edition(edition: Edition | Variant = Edition.SECOND) -> Iterator[None]:
    """Compile as an earlier release did."""
    token = _edition.set(edition)
    try:
        yield
    finally:
        _edition.reset(token)
