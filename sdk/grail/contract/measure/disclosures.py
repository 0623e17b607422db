"""`grail.disclosures`: what the transaction of each action shows of its arguments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import get_hinted_coin_classes
from grail.contract.checks.privacy.dataflow import (
    HIDES,
    SHOWS,
    Dataflow,
    Visibility,
    get_parameter_name,
)
from grail.contract.checks.privacy.forks import find_varying_lists, iter_forks
from grail.contract.execution.traced.call import TracedCall
from grail.contract.pipeline.pooled_compiler import compile_to_trace
from grail.contract.pooled_app import PooledApp
from grail.display import Listed
from grail.errors import InvalidInput
from grail.markup import Html, card, tag
from grail.protocol.charms.fact_list import Name
from grail.user_input.short_repr import format_input
from grail.zk import location

_LIMITS = """\
This report cannot judge:
- a hash of few possible values, which anybody can find by guessing
- what an accepted call implies, such as that an argument equals a public field
- the caller's coins and the address that is paid, which may link a call to a wallet
- timing: when a call is made, and which calls are near it"""

_TONES = {SHOWS: "warn", "reveals": "warn", HIDES: "good"}


class Disclosure(NamedTuple):
    """One public use of an argument. `where` is a part of the transaction, such as a field.

    `visibility` is "shows" if that part depends on the argument directly, "hashes" if through
    `grail.hash`, and "reveals" if through `grail.reveal`. An argument without a public use has one
    row with "hides".
    """

    action: str
    argument: str
    visibility: Visibility
    where: str


class Disclosures(Listed[Disclosure]):
    """A list of `Disclosure` rows. It prints as a table, with what it cannot judge."""

    _may_omit_rows = False

    def __init__(self, title: str, rows: Iterable[Disclosure]) -> None:
        super().__init__(title, Disclosure._fields, tuple, rows)

    def __reduce__(self) -> tuple[Any, ...]:
        return Disclosures, (self._said[0], [*self])

    def _render_card(self) -> Iterator[Html]:
        title, *notes = self._title().removesuffix(_LIMITS).splitlines()
        yield card.heading(title[0].upper() + title[1:])
        rows = [
            (
                tag("code", row.action),
                tag("code", row.argument),
                card.badge(row.visibility, _TONES.get(row.visibility, "")),
                row.where,
            )
            for row in self
        ]
        yield card.pad(card.table(["Action", "Argument", "Visibility", "Where"], rows))
        yield card.pad(*(tag("div", note) for note in notes))
        limits = [tag("li", tag("small", line)) for line in _LIMITS.split("\n- ")[1:]]
        yield card.section("Not checked", tag("ul", *limits), count=len(limits), is_open=True)


def disclosures(app: object) -> Disclosures:
    """Return what a transaction shows of each argument of each action. No network is needed.

    `app` is a class, an instance of one, or a deployed app whose class is known.

    Each row has `action`, `argument`, `visibility` and `where`. The visibility is "shows",
    "hashes", "reveals" or "hides". The report cannot judge a hash of few possible values, what an
    accepted call implies, the caller's coins, or timing.

    Raises `InvalidInput` if the class does not compile, as when it shows a `Private` argument.
    """
    app = _get_app_class(app)
    runs = compile_to_trace(app).runs
    rows = [row for calls in runs.values() for row in _iter_rows(app, calls)]
    signed_actions = [
        action for action, calls in runs.items() if any(Name.SIGNER in call.known for call in calls)
    ]
    lines = [
        f"disclosures of arguments in {app.__name__}",
        "Each call shows its action, the app's new state, its writes, events and payments.",
    ]
    if signed_actions:
        lines.append(f"tx.sender shows the caller of: {', '.join(signed_actions)}.")
    return Disclosures("\n".join([*lines, _LIMITS]), rows)


def _get_app_class(app: object) -> type[PooledApp]:
    if isinstance(app, PooledApp):
        return type(app)
    if get_class := getattr(type(app), "_get_class", None):  # a handle, from a higher layer
        app = get_class(app)
    if not (isinstance(app, type) and issubclass(app, PooledApp)):
        raise InvalidInput(
            f"got {format_input(app, 60)}, expected a class of an app",
            hint="pass a class, or an app that was deployed from one: grail.disclosures(Poll)",
        )
    return app


def _iter_rows(app: type[PooledApp], calls: Sequence[TracedCall]) -> Iterator[Disclosure]:
    types = dict(iter_parameters(calls[0].method, app))
    flows = [Dataflow.from_parameters(call, types) for call in calls]
    parts = [(output.label, sources) for flow in flows for output, sources in flow.outputs]
    for fork in iter_forks(flows):
        label = f"the circuit, by {location.format_location(*fork.line)}"
        parts.append((label, fork.sources))
    uses: dict[str, set[tuple[Visibility, str]]] = {name: set() for name in types}
    for label, sources in parts:
        for source in sources:
            uses[get_parameter_name(source.input)].add((source.visibility, label))
    for name in find_varying_lists(calls, types):
        uses[name].add((SHOWS, "the circuit, by its length"))
    for name, type_ in types.items():
        if get_hinted_coin_classes(type_) or get_hinted_escrows(type_):
            uses[name].add((SHOWS, "the transaction's inputs"))
        for visibility, where in sorted(uses[name]) or [(HIDES, "")]:
            yield Disclosure(calls[0].method_name, name, visibility, where)
