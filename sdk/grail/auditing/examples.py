"""The valid calls that an author gives to `audit(examples=..)`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from grail.auditing.deploy_arguments import convert_list, convert_value
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import get_actions, get_hinted_coin_classes
from grail.contract.audit.named_values import NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import Example, Value
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.maps.hashes import Hash, Note
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Seal
from grail.errors import InvalidInput

ExampleCalls = Sequence[tuple[str, Mapping[str, object]]]
"""Each call as the name of its action and its arguments."""

_FORMAT_HINT = 'write examples=[("bid", {"amount": 500}), ("close", {})]'


def convert_examples(chain: AuditChain, calls: ExampleCalls) -> list[Example]:
    """Return the calls with the audit's values. Raises `InvalidInput` for one that does not fit."""
    if not isinstance(calls, list | tuple):
        raise InvalidInput(
            f"examples: got a value of type {type(calls).__name__}, expected a list",
            hint=_FORMAT_HINT,
        )
    converter = _Converter(chain)
    examples = []
    for index, call in enumerate(calls):
        with prefix_errors(f"examples[{index}]"):
            examples.append(converter.convert_call(call))
    return examples


class _Converter:
    def __init__(self, chain: AuditChain) -> None:
        self._chain = chain

    def convert_call(self, call: object) -> Example:
        match call:
            case (str() as action, Mapping() as arguments):
                return Example(action, self._convert_arguments(action, arguments))
        raise InvalidInput("expected an action's name and a dict of arguments", hint=_FORMAT_HINT)

    def _convert_arguments(self, action: str, arguments: Mapping[str, object]) -> dict[str, Value]:
        app = self._chain.app
        if action not in get_actions(app):
            raise InvalidInput(
                f"{app.__name__} has no action {action!r:.60}",
                hint=f"it has: {', '.join(get_actions(app))}. Pass deploy arguments with deploy=",
            )
        types = {
            **self._chain.get_parameter_types(action),
            **self._chain.get_parameter_groups(action),
        }
        values = {}
        for name, value in arguments.items():
            if name not in types:
                raise InvalidInput(
                    f"{action} has no parameter {name!r:.60}",
                    hint=f"it takes: {', '.join(types) or 'none'}",
                )
            with prefix_errors(f"{action}: {name}"):
                values[name] = self._convert_value(types[name], value)
        return values

    def _convert_value(self, type_: Any, value: object) -> Value:
        if isinstance(type_, ListType):
            return convert_list(type_, value, self._convert_value)
        if type_ in (Note, Secret) and not isinstance(value, type_):
            raise InvalidInput(
                f"got a value of type {type(value).__name__}, expected a grail.{type_.__name__}",
                hint="pass one, or omit this argument",
            )
        if (
            isinstance(type_, MessageType)
            or get_hinted_coin_classes(type_)
            or get_hinted_escrows(type_)
        ):
            raise InvalidInput(
                "the audit chooses its own coins, escrows and signed messages",
                hint="omit this argument",
            )
        converted = convert_value(self._chain, type_, value)
        if type_ in (Hash, Seal) and isinstance(converted, int):
            # The search would vary a plain integer as an amount.
            return NamedId(converted, f"{type_.__name__.lower()} {converted >> 229:06x}")
        return converted
