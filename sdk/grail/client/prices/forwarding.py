"""Finds the prices that an action passes on to its callees, whose oracles must sign them."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.compiled.input_sources import InputSources
from grail.contract.datatypes.abi.composites import PriceType


class CalleeParameter(NamedTuple):
    """A parameter of an action of the app in the main UTXO's field with this index."""

    field_index: int
    action: str
    name: str


def find_forwarded_prices(method: Method) -> dict[str, list[CalleeParameter]]:
    """Return the callees' parameters that get each price of an action, on any execution path."""
    targets = defaultdict[str, dict[CalleeParameter, None]](dict)
    takes_price = any(isinstance(type_, PriceType) for type_ in method.types.values())
    for path in method.paths if takes_price else ():
        if not isinstance(path, ExecutionPath) or not path.calls:
            continue
        sources = InputSources(path)
        for call in path.calls:
            for callee_input, terms in call.arguments:
                name = str(sources.find_input(terms)).partition(".")[0]
                if isinstance(method.types.get(name), PriceType):
                    callee_name = callee_input.partition(".")[0]
                    targets[name][CalleeParameter(call.route[0], call.method, callee_name)] = None
    return {name: list(parameters) for name, parameters in targets.items()}
