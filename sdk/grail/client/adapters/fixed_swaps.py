"""Rejects a deploy whose exchange could never serve the app, because it trades other tokens."""
# ruff: noqa: SLF001 -- the public names of a run belong to the app's author

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from functools import lru_cache
from typing import Any

from grail.contract.app_class.swaps import TRADE_SIGNATURE
from grail.contract.app_class.utxo_classes import get_fields, get_own_tokens, get_stored_value
from grail.contract.datatypes.abi.scalars import EXCHANGE, TOKEN
from grail.contract.execution.plain.summary import summarize_class
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.interfaces import OpenApps
from grail.contract.pipeline.pooled_compiler import trace_quietly
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import IN, Fact, Name

type FieldPair = tuple[str, str]


def check_exchange_tokens(
    app: Any, fields: Mapping[str, int], field: str, name: str, traded: Mapping[int, str]
) -> None:
    """Raise `InvalidInput` if the exchange in a field trades none of the pairs that the app swaps.

    `fields` has the deploy's values, and `traded` the names of the exchange's tokens by number.
    """
    pairs = _find_fixed_swaps(app, summarize_class(app)).get(field)
    if pairs and not any(fields[give] in traded and fields[get] in traded for give, get in pairs):
        give, get = min(pairs)
        *others, last = traded.values()
        raise InvalidInput(
            f"{name} trades {', '.join(others)} and {last}, but {app.__name__} swaps the tokens in "
            f"its fields {give} and {get} there",
            hint="pass an exchange of those tokens; in lists, check the order of the items",
        )


@lru_cache(maxsize=64)
def _find_fixed_swaps(app: Any, _version: object) -> dict[str, Collection[FieldPair]]:
    """Return the token fields of all swaps, for each exchange field for which they are certain.

    They are not if an action assigns that field, or chooses an exchange or a token at run time.
    """
    if (traced := trace_quietly(app)) is None:
        return {}  # the deploy's other checks report why
    runs = [run for runs in traced.runs.values() for run in runs]
    return _collect_pairs(app, [run for run in runs if not run._deploys])


def _collect_pairs(app: Any, runs: Collection[TracedCall]) -> dict[str, Collection[FieldPair]]:
    types = {name: type_.ABI for name, type_ in get_fields(app).items()}
    names = [
        name for name in types.keys() - get_own_tokens(app) if types[name] in (EXCHANGE, TOKEN)
    ]
    pairs = defaultdict[str, set[FieldPair]](set)
    uncertain = set[str]()
    for run in runs:
        before = _map_wires_to_fields(run, names)
        after = {name: _get_wires(get_stored_value(run.main_utxo, name).field) for name in names}
        uncertain |= {name for name in names if before.get(after[name]) != name}
        for call in run.others.invoked if isinstance(run.others, OpenApps) else ():
            if call.data.signature != TRADE_SIGNATURE:
                continue
            if (exchange := before.get(_get_wires(call.app))) is None:
                return {}
            match [before.get(_get_wires(token)) for token, _ in call.flows]:
                case [str(give), str(get)]:
                    pairs[exchange].add((give, get))
                case _:
                    uncertain.add(exchange)
    return {name: each for name, each in pairs.items() if name not in uncertain}


def _map_wires_to_fields(run: TracedCall, names: Collection[str]) -> dict[object, str]:
    facts = {
        name: Fact(Name.STATE, (IN, 0, 0, run._layout.main_kind.index(name))) for name in names
    }
    return {
        _get_wires(run._known[fact]): name for name, fact in facts.items() if fact in run._known
    }


def _get_wires(value: Any) -> object:
    return frozenset(value.terms.items())
