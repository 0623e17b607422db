"""Describes the coins and methods of a class without its circuits, which the compiler adds."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from grail.contract.abi.composites import Coins, Escrows, ForeignCoin
from grail.contract.abi.parsing import field_text
from grail.contract.abi.scalars import IDENTITY, JOURNAL, U64
from grail.contract.bytes32.halves import HIGH, wide_places
from grail.contract.call import DEPLOY, STATE
from grail.contract.declarations.chosen_tokens import Chosen
from grail.contract.declarations.stored_names import stored_name
from grail.contract.description import SATS as SATS_REF
from grail.contract.description import (
    CoinClass,
    Description,
    ExecutionPath,
    FailingPath,
    Method,
)
from grail.contract.description_checks.sales import stated_by, with_trades
from grail.contract.escrow import escrow_class, escrows_of
from grail.contract.held import (
    Held,
    Layout,
    Pooled,
    Sats,
    actions_of,
    apps_of,
    coin_field,
    coins_of,
    defaults_of,
    fields_of,
    given_defaults,
    maps_of,
    own_tokens_of,
    parameters,
    questions_of,
    several_of,
)
from grail.contract.maps import removing
from grail.contract.maps.declared import Map, Set
from grail.contract.maps.journal import Journal
from grail.contract.own_tokens import identity
from grail.contract.traced.call import TracedCall


def outline(layout: Layout) -> Description:
    """Describe an app's coins and the parameters of its methods, without compiling anything.

    The result has no execution paths and no circuits. It serves to read arguments and show coins.
    """
    app, left = layout.app, escrow_class(layout.app)
    actions = {DEPLOY: app.start, **actions_of(app)}
    methods = {
        name: replace(describe_method(layout, method, name, []), is_action=name in actions)
        for name, method in {**actions, STATE: state_question, **questions_of(app)}.items()
    }
    coins = tuple(
        CoinClass(each.__name__, kind.fields[:count], field_types(each, kind.fields[:count]))
        for each, kind in zip(layout.classes, layout.kinds, strict=True)
        for count in [len(fields_of(each))]  # plain Python has each `Bytes32` in one field
    )
    terms = () if left is None else tuple((name, "u64") for name in fields_of(left))
    escrow = None if left is None else CoinClass(left.__name__, terms, (U64.name,) * len(terms))
    journal = Journal(tuple(each.shape for each in removing.maps_in(layout).values()), (), 0)
    no_circuits: Any = None
    found = Description(app.__name__, coins, escrow, layout.tokens, methods, no_circuits, journal)
    return with_trades(replace(found, apps=apps_named(app)), stated_by(app), app)


# Every app's description has this docstring, so changing it would change the ids of all apps.
def state_question() -> None:
    """The state of now, and no question about it."""


def describe_method(
    layout: Layout,
    method: Callable[..., Any],
    name: str,
    ways: list[ExecutionPath | FailingPath],
    calls: Sequence[TracedCall] = (),
) -> Method:
    """Describe a method as data. For an action, `calls` has one run per execution path."""
    is_action = bool(calls)
    given: dict[str, Any] = {}
    if name == DEPLOY:
        fields, defaults = fields_of(layout.app), defaults_of(layout.app)
        fixed = {*defaults, *own_tokens_of(layout.app)}
        given = {name: type_ for name, type_ in fields.items() if name not in fixed}
        for map_name, of in maps_of(layout.app).items():
            if of.is_given:  # the wallet computes the root and the size from the entries
                given = {name: type_ for name, type_ in given.items() if name not in of.fields}
                given[map_name] = Set if of.shape.is_set else Map
    if name != STATE:
        given |= dict(parameters(method, layout.app))
    shown = {name: type_name(type_, layout.app) for name, type_ in given.items()}
    counts = {
        name: SATS_REF if isinstance(ref, Sats) else ref
        for call in calls
        for name, ref in call.counts.items()
        if not isinstance(ref, Chosen)
    }
    left_out = {} if name == STATE else given_defaults(method, given)
    about = inspect.getdoc(method) or ""
    return Method(name, is_action, about, shown, counts, tuple(ways), left_out)


def field_types(held: type[Held], fields: Sequence[tuple[str, str]]) -> tuple[str, ...]:
    """Return each field's type name. For an item of the list `votes`, it is `Number[votes]`."""
    part = {name: of for of, several in several_of(held).items() for name in several.names}
    own = [field_text(stored_name(t), part.get(name, "")) for name, t in fields_of(held).items()]
    own += [HIGH] * len(wide_places(own))
    own += [(IDENTITY if n in identity.FIELDS else JOURNAL).name for n, _ in fields[len(own) :]]
    return tuple(own[: len(fields)])


def type_name(hint: Any, app: type[Pooled]) -> str:
    """Return the name of a parameter's type, such as `Loan, Loan` for a tuple of coins.

    A coin of another app has the name of the app field first: `box.Locker`.
    """
    if of := coin_field(app, hint):
        return ForeignCoin(of, hint.__name__).name
    if escrows := escrows_of(hint):
        return Escrows(escrows[0].__name__, is_list=hint is not escrows[0]).name
    coins = coins_of(hint)
    return Coins(tuple(coin.__name__ for coin in coins)).name if coins else stored_name(hint)


def apps_named(app: type[Pooled]) -> dict[str, str]:
    """Return the name of the class of each app field."""
    return {name: other.__name__ for name, other in apps_of(app).items()}
