"""The rules of a transaction with several steps, which are the same on every network."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from contextlib import suppress
from itertools import count
from typing import Any, Generic, Protocol, TypeVar

from grail.client.together.linked import RESULT, Formula, Linked, Source, evaluate, formula_of
from grail.client.trade_limits import stale
from grail.contract.abi.results import mapped
from grail.contract.abi.scalars import Integer
from grail.contract.description import Method
from grail.contract.other_apps.rules import ONE_ACTION
from grail.display import Renderable
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.wallet.names import Labels

NAME = "together"

MAX_STEPS = 8
"""Maximum number of apps in a transaction. A spell names at most 32 contracts, tokens included."""

OF_THE_WHOLE = ("once", "fee_rate", "fee_limit", "slippage", "patience", "at_least")
"""The options that belong to the transaction, and not to one of its steps."""

UNFINISHED = "may have taken place: its sending was interrupted"
FINISH = "finish it with t.send(), or run the same block again: you pay only once"

OWN_OUTPUT = (
    "what your own order gives, and what an app pays to= you, is a new coin that no step of the "
    "same transaction can spend: hold these units already, or send that step first"
)

R = TypeVar("R")


class NamedApp(Protocol):
    """An app or a market of any network."""

    @property
    def contract(self) -> Contract:
        """The app's id."""

    @property
    def name(self) -> str:
        """The app's name."""


def check_apps(apps: Sequence[NamedApp]) -> None:
    """Raise `InvalidInput` unless the apps of these steps fit into one transaction."""
    for index, app in enumerate(apps):
        if app.contract in [other.contract for other in apps[:index]]:
            raise InvalidInput(
                f"{app.name} is used twice, but a transaction holds one action of an app: it "
                "spends the app's coin once, and one proof covers the change of that coin",
                hint=ONE_ACTION,
            )
    if len(apps) > MAX_STEPS:
        raise InvalidInput(
            f"got {len(apps)} apps for one transaction, expected at most {MAX_STEPS}",
            hint="send the others in a second transaction",
        )


def check_acting(acting: Iterable[tuple[Contract, str]]) -> None:
    """Raise `InvalidInput` if an app is twice among the steps' apps and the apps that they call."""
    seen = set[Contract]()
    for contract, name in acting:
        if contract in seen:
            raise InvalidInput(
                f"{name} would have two actions in one transaction",
                hint=f"a callee can have no other caller, and be no step: {ONE_ACTION}",
            )
        seen.add(contract)


def followed(
    app: str, method: Method, links: Mapping[str, Formula], read: Callable[[Source], int]
) -> dict[str, int]:
    """The present values of linked parameters. Raises `Refused` if one does not fit its type."""
    found = {}
    for name, formula in links.items():
        type_ = method.types[name]
        assert isinstance(type_, Integer)  # only numbers are linked
        with suppress(ZeroDivisionError):
            if (now := evaluate(formula, read)) in type_.range:
                found[name] = now
                continue
        said = f"others were faster, and {name} of {app} {method.name} is now out of its range"
        raise stale(said, "another value", f"{type_.range[0]} to {type_.range[-1]}", "try again")
    return found


class Block(Renderable, Generic[R]):
    """The life of a `with wallet.together()` block: open, and then sent or cancelled."""

    _steps: Sized
    _receipt: R | None = None
    _cancelled = _unfinished = False

    @property
    def receipt(self) -> R:
        """The receipt. Raises `InvalidInput` if the transaction was not sent."""
        if self._receipt is None:
            self._check_finished()
            raise InvalidInput(
                "there is no receipt: this transaction was not sent",
                hint="the end of the `with` block sends it, if it has steps and nothing failed",
            )
        return self._receipt

    @property
    def _is_due(self) -> bool:
        return bool(self._steps) and not (self._receipt or self._cancelled or self._unfinished)

    def cancel(self) -> None:
        """Send nothing at the end of the block. Raises `InvalidInput` if it was sent already."""
        self._check_finished()
        if self._receipt is not None:
            self._check_open()
        self._cancelled = True

    def _check_finished(self) -> None:
        if self._unfinished:
            raise InvalidInput(f"this transaction {UNFINISHED}", hint=FINISH)

    def _check_open(self) -> None:
        if self._receipt is not None or self._cancelled:
            how = "was cancelled" if self._receipt is None else f"was {self._sent()}"
            raise InvalidInput(f"this transaction {how}", hint="begin another: wallet.together()")

    def _check_steps(self) -> None:
        self._check_open()
        if not self._steps:
            raise InvalidInput("this transaction has no steps", hint="add one: t.use(app.action)")

    def _sent(self) -> str:
        return "sent"

    def _state(self) -> str:
        return self._sent() if self._receipt else "cancelled" if self._cancelled else "not sent yet"

    def _links(
        self, method: Method, given: Sequence[object], named: Mapping[str, object]
    ) -> dict[str, Formula]:
        """The formulas of a new step's arguments that follow earlier steps."""
        for name in OF_THE_WHOLE:
            if name in named and name not in method.parameters:
                raise InvalidInput(
                    f"{name}= was given to one step, but it belongs to the whole transaction",
                    hint=f"write wallet.together({name}=..)",
                )
        values = {**dict(zip(method.parameters, given, strict=False)), **named}
        return {
            name: formula
            for name in method.parameters
            if (formula := formula_of(values.get(name), self)) is not None
            and isinstance(method.types[name], Integer)
        }

    def _linked(
        self, gets: Mapping[str, int], returned: Any, labels: Labels
    ) -> tuple[dict[str, int], Any]:
        """A new step's amounts and result, such that later steps follow them."""
        at, parts = len(self._steps), count()

        def linked(value: object) -> object:
            source = Source(at, RESULT, next(parts))
            return Linked(value, source, self) if type(value) is int else value

        returned = mapped(returned, linked)
        amounts: dict[str, int] = {}
        for name, units in gets.items():
            token = labels.known(name) or name  # an id stays valid if the token is renamed
            amounts[name] = Linked(units, Source(at, str(token)), self)
        return amounts, returned
