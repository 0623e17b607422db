"""Checks a class against the protocol's limits before its circuits are made.

The protocol checks the same limits on the finished bundle, but it knows no names and no lines.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from grail.contract.action_spec import ActionSpec
from grail.contract.any_token.refusals import with_escrows
from grail.contract.bytes32.halves import high_fields
from grail.contract.held import (
    Held,
    Layout,
    Pooled,
    coins_in,
    defaults_of,
    fields_of,
    place,
    several_of,
    stored_types,
)
from grail.contract.traced.call import TracedCall
from grail.contract.traced.other_apps import Compiled
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.bundle import (
    MAX_ACTIONS,
    MAX_FACTS,
    MAX_FIELDS,
    MAX_KINDS,
    MAX_NAME,
    MAX_PORTS,
)
from grail.protocol.charms.fact_list import width
from grail.protocol.charms.public_inputs import MAX_PAYS
from grail.zk import location


def check_classes(app: type[Pooled]) -> None:
    """Raise `InvalidInput` for too many coins or fields, and for a default that does not fit."""
    coins = coins_in(app)
    if len(coins) >= MAX_KINDS:
        raise InvalidInput(
            f"{app.__name__} has {len(coins)} classes of coins, expected at most {MAX_KINDS - 1}",
            hint="join similar classes, with a field that tells their coins apart",
        )
    for held in (app, *coins):
        check_fields(held)


def check_fields(held: type[Held]) -> None:
    """As `check_classes`, for the fields of one class."""
    lists = {name: len(several.start) for name, several in several_of(held).items()}
    longest = max(lists.values(), default=0)
    # a list of millions of items is refused before each item gets a name
    count = len(stored_types(held)) if longest <= MAX_FIELDS else None
    if count is None or count > MAX_FIELDS:
        got = "too many" if count is None else f"{count}"
        own = 3 if issubclass(held, Pooled) else 1
        parts = [f"{name} takes {length:,}" for name, length in lists.items()]
        raise InvalidInput(
            f"{held.__name__} has {got} fields, expected at most {MAX_FIELDS}: "
            + ", ".join([*parts, f"the SDK takes {own}"]),
            hint="each item of a list is a field, a Bytes32 two, as are 32 bytes of a long "
            "text; keep more data in guarded coins",
        )
    fields = fields_of(held)
    for name, type_ in fields.items():
        most = MAX_NAME - max(map(len, high_fields("", getattr(type_, "COUNT", 1))), default=0)
        if len(name) > most:
            raise InvalidInput(
                f"{held.__name__}.{name} has {len(name)} characters, expected at most {most}",
                hint="choose a shorter name",
            )
    for name, value in defaults_of(held).items() if issubclass(held, Pooled) else ():
        try:
            fields[name].assigned(value)
        except (InvalidInput, Unsatisfied) as exc:
            hint = exc.hint or "choose a default that fits the type, or a type such as U128"
            what = location.without_place(exc)
            raise InvalidInput(f"{held.__name__}.{name}: {what}", hint=hint) from None


def check_room(layout: Layout) -> None:
    """Raise `InvalidInput` if the pool has no room for its own address and token."""
    count = len(layout.kinds[0].fields) - len(layout.journal.fields if layout.journal else ())
    if layout.identity and count > MAX_FIELDS:
        raise InvalidInput(
            f"{layout.app.__name__} has {count} fields, expected at most {MAX_FIELDS}: "
            f"the SDK takes one for its {' and one for its '.join(layout.identity)}",
            hint="keep more data in guarded coins",
        )


def check_runs(
    app: type[Pooled],
    actions: Mapping[str, Callable[..., object]],
    runs: Mapping[str, Sequence[TracedCall]],
) -> None:
    """Raise `InvalidInput` for an action that does too much, and for too many execution paths."""
    for name, calls in runs.items():
        for call in calls:
            if call.answered and (call.tokens.named or call.tokens.gained):
                raise with_escrows(f"{place(actions[name])}: {name}")
            for what, count, most in (
                ("payments to others", len(call.paid), MAX_PAYS),
                ("coins as parameters", call.taken.total() - 1, MAX_PORTS - 1),
                ("open coins at its end", len(call.live) - 1, MAX_PORTS - 1),
            ):
                if count > most:
                    raise InvalidInput(
                        f"{place(actions[name])}: {name} has {count} {what}, "
                        f"expected at most {most}",
                        hint="do the work in several calls",
                    )
    paths = sum(map(len, runs.values()))
    if paths > MAX_ACTIONS:
        most_paths = max(runs, key=lambda name: len(runs[name]))
        raise InvalidInput(
            f"{app.__name__} has {paths} execution paths in its actions, expected at most "
            f"{MAX_ACTIONS}: {most_paths} has {len(runs[most_paths])}",
            hint="split the app in two, or allow fewer lengths of lists. An `if` adds a path only "
            "for what forks, such as tx.open (docs/limits.md)",
        )


def check_reads(
    actions: Mapping[str, Callable[..., object]],
    runs: Mapping[str, Sequence[TracedCall]],
    others: Mapping[str, Compiled],
) -> None:
    """Raise `InvalidInput` if an action only reads an app whose pool a stranger may not spend."""
    for name, calls in runs.items():
        for field in (each for call in calls if call.others for each in call.others.only_read()):
            other = others[field].description
            if not other.compiled.bundle.may_be_read:
                raise InvalidInput(
                    f"{place(actions[name])}: {name} reads {field}, but {other.name} does not let "
                    "apps read it. Each read takes one of its few places in a block, so strangers "
                    "could keep its users waiting",
                    hint=f"if that does no harm, write `apps_may_read = True` in {other.name}",
                )


def check_action(method: Callable[..., object], spec: ActionSpec) -> None:
    """Raise `InvalidInput` if one execution path reads too many values, or has too long a name."""
    name, values = method.__name__, sum(width(fact, spec) for fact in spec.facts)
    if values > MAX_FACTS:
        raise InvalidInput(
            f"{place(method)}: {name} reads and writes {values} values, "
            f"expected at most {MAX_FACTS}",
            hint="take fewer coins in one call, or give the coins fewer fields and tokens",
        )
    if len(spec.name) > MAX_NAME:
        most = MAX_NAME - len(spec.name) + len(name)
        raise InvalidInput(
            f"{place(method)}: {name} has {len(name)} characters, expected at most {most}",
            hint="choose a shorter name",
        )
