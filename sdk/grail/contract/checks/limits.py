"""Checks a class against the protocol's limits before its circuits are made.

The protocol checks the same limits on the finished bundle, but it knows no names and no lines.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from grail.contract.app_class.any_token.rejections import make_escrow_error
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import (
    Held,
    MainUtxo,
    get_field_defaults,
    get_fields,
    get_list_fields,
    get_stored_types,
    list_coin_classes,
)
from grail.contract.circuits.action_spec import ActionSpec
from grail.contract.datatypes.bytes32.halves import list_high_field_names
from grail.contract.datatypes.declarations.methods import locate_method
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.other_apps import CompiledClass
from grail.contract.language.over_limit import OverLimit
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


def check_classes(app: type[MainUtxo]) -> None:
    """Raise `InvalidInput` for too many coins or fields, and for a default that does not fit."""
    coins = list_coin_classes(app)
    if len(coins) >= MAX_KINDS:
        raise OverLimit(
            f"{app.__name__} has {len(coins)} classes of coins, expected at most {MAX_KINDS - 1}",
            hint="merge similar classes, with a field that distinguishes their coins",
        )
    for utxo_class in (app, *coins):
        check_fields(utxo_class)


def check_fields(utxo_class: type[Held]) -> None:
    """As `check_classes`, for the fields of one class."""
    _check_field_count(utxo_class)
    _check_field_names(utxo_class)
    if issubclass(utxo_class, MainUtxo):
        _check_field_defaults(utxo_class)


def _check_field_count(utxo_class: type[Held]) -> None:
    list_lengths = {
        name: len(list_field.start) for name, list_field in get_list_fields(utxo_class).items()
    }
    longest = max(list_lengths.values(), default=0)
    # a list of millions of items is refused before each item gets a name
    count = len(get_stored_types(utxo_class)) if longest <= MAX_FIELDS else None
    if count is None or count > MAX_FIELDS:
        count_text = "too many" if count is None else f"{count}"
        sdk_field_count = 3 if issubclass(utxo_class, MainUtxo) else 1
        parts = [f"{name} takes {length:,}" for name, length in list_lengths.items()]
        raise OverLimit(
            f"{utxo_class.__name__} has {count_text} fields, expected at most {MAX_FIELDS}: "
            + ", ".join([*parts, f"the SDK uses {sdk_field_count}"]),
            hint="move some data to guarded coins. Each list item counts as one field; a Bytes32 "
            "counts as two, as does every 32 bytes of a long text",
        )


def _check_field_names(utxo_class: type[Held]) -> None:
    for name, type_ in get_fields(utxo_class).items():
        # A long value takes several stored fields, whose longer names must fit too.
        suffixes = list_high_field_names("", getattr(type_, "COUNT", 1))
        max_length = MAX_NAME - max(map(len, suffixes), default=0)
        if len(name) > max_length:
            raise InvalidInput(
                f"{utxo_class.__name__}.{name} has {len(name)} characters, "
                f"expected at most {max_length}",
                hint="choose a shorter name",
            )


def _check_field_defaults(utxo_class: type[MainUtxo]) -> None:
    fields = get_fields(utxo_class)
    for name, value in get_field_defaults(utxo_class).items():
        try:
            fields[name].assigned(value)
        except (InvalidInput, Unsatisfied) as exc:
            hint = exc.hint or "choose a default that fits the type, or a type such as U128"
            problem = location.format_without_location(exc)
            raise InvalidInput(f"{utxo_class.__name__}.{name}: {problem}", hint=hint) from None


def check_identity_capacity(layout: Layout) -> None:
    """Raise `InvalidInput` if the app's address and token exceed the main UTXO's field limit."""
    count = len(layout.main_kind.fields)
    if layout.journal:
        count -= len(layout.journal.fields)
    if layout.identity and count > MAX_FIELDS:
        raise OverLimit(
            f"{layout.app.__name__} has {count} fields, expected at most {MAX_FIELDS}: "
            f"the SDK uses one for its {' and one for its '.join(layout.identity)}",
            hint="move some data to guarded coins",
        )


def check_execution_paths(
    app: type[MainUtxo],
    actions: Mapping[str, Callable[..., object]],
    runs: Mapping[str, Sequence[TracedCall]],
) -> None:
    """Raise `InvalidInput` for an action that does too much, and for too many execution paths."""
    for name, calls in runs.items():
        for call in calls:
            if call.answered and (call.tokens.named or call.tokens.gained):
                raise make_escrow_error(f"{locate_method(actions[name])}: {name}")
            for subject, count, limit in (
                ("payments to others", len(call.paid), MAX_PAYS),
                ("coins as parameters", call.taken.total() - 1, MAX_PORTS - 1),
                ("open coins at its end", len(call.live) - 1, MAX_PORTS - 1),
            ):
                if count > limit:
                    raise OverLimit(
                        f"{locate_method(actions[name])}: {name} has {count} {subject}, "
                        f"expected at most {limit}",
                        hint="split the work into several calls",
                    )
    check_path_count(app, {name: len(calls) for name, calls in runs.items()})


def check_path_count(app: type[MainUtxo], counts: Mapping[str, int]) -> None:
    """Raise `InvalidInput` if an app's actions have too many execution paths together."""
    path_count = sum(counts.values())
    if path_count > MAX_ACTIONS:
        largest_action = max(counts, key=counts.__getitem__)
        raise OverLimit(
            f"{app.__name__} has {path_count} execution paths in its actions, expected at most "
            f"{MAX_ACTIONS}: {largest_action} has {counts[largest_action]}",
            hint="split the app in two, or allow fewer lengths of lists. An `if` adds a path only "
            "for what forks, such as tx.open (docs/reference/limits.md)",
        )


def check_read_permissions(
    actions: Mapping[str, Callable[..., object]],
    runs: Mapping[str, Sequence[TracedCall]],
    other_apps: Mapping[str, CompiledClass],
) -> None:
    """Raise `InvalidInput` if an action only reads an app that does not allow such reads."""
    for name, calls in runs.items():
        read_fields: list[str] = []
        for call in calls:
            if call.others:
                read_fields.extend(call.others.list_read_only_fields())
        for field in read_fields:
            other = other_apps[field].description
            if not other.compiled.bundle.may_be_read:
                raise InvalidInput(
                    f"{locate_method(actions[name])}: {name} reads {field}, "
                    f"but {other.name} does not let "
                    "apps read it. Each read uses one of its few slots in a block, so third "
                    "parties could delay its users",
                    hint=f"if that does no harm, write `apps_may_read = True` in {other.name}",
                )


def check_action(method: Callable[..., object], spec: ActionSpec) -> None:
    """Raise `InvalidInput` if one execution path reads too many values, or has too long a name."""
    name = method.__name__
    value_count = sum(width(fact, spec) for fact in spec.facts)
    if value_count > MAX_FACTS:
        raise OverLimit(
            f"{locate_method(method)}: {name} reads and writes {value_count} values, "
            f"expected at most {MAX_FACTS}",
            hint="take fewer coins in one call, or give the coins fewer fields and tokens",
        )
    if len(spec.name) > MAX_NAME:
        max_length = MAX_NAME - len(spec.name) + len(name)
        raise InvalidInput(
            f"{locate_method(method)}: {name} has {len(name)} characters, "
            f"expected at most {max_length}",
            hint="choose a shorter name",
        )
