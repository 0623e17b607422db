"""Writes the callees of a counterexample: apps that do just what the failing calls need."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from textwrap import indent
from typing import Any, Protocol

from grail.contract.app_class.interfaces.signatures import ActionSignature, get_interface_actions
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.execution.plain.around import InterfaceCall, InterfaceReply
from grail.contract.language.public_names import EXPORTED_TYPE_NAMES, get_public_type_name
from grail.verification.paths import Unreadable


class ValueWriter(Protocol):
    """Formats classes and values for a program, and defines the variables that they need."""

    def format_class(self, kind: type) -> str:
        """Return the program's name for a class."""

    def format_value(self, type_: Any, number: int) -> str:
        """Return the expression for a stored number."""

    def token(self, number: int) -> str:
        """Return the variable of a token."""

    def wallet(self, number: int) -> str:
        """Return the variable of a wallet."""


class CalleeWriter:
    """Writes the class and the deploy of one callee, which answers its `calls` in their order."""

    def __init__(self, writer: ValueWriter, token: int, calls: Sequence[InterfaceCall]) -> None:
        """`token` is the callee's own. Raises `Unreadable` for a reply that no class can write."""
        self._writer = writer
        self._own_token = token
        self._calls = calls
        self.stock = Counter[int | None]()
        """What it pays in all its calls, by token. None stands for sats."""
        for call in calls:
            for moved, gain in call.reply.gets.items():
                if gain and moved != token:
                    self.stock[moved] += max(gain, 0)

    def format_class(self, name: str, interfaces: Sequence[type]) -> str:
        """Return the source of the class."""
        bases = ", ".join(["grail.PooledApp", *map(self._writer.format_class, interfaces)])
        fields = [f"{field}: grail.Token" for field in self._list_token_fields()]
        counts = Counter(call.request.signature.name for call in self._calls)
        fields += [f"{action}_calls: grail.U64 = 0" for action in counts if counts[action] > 1]
        members = ["\n".join(fields)] if fields else []
        if stock := [
            self._format_payment(token, -units) for token, units in self.stock.items() if units
        ]:
            members.append(_format_block("def start(self, tx):", stock))
        signatures: dict[str, ActionSignature] = {}
        for interface in interfaces:
            signatures |= get_interface_actions(interface)
        members += map(self._format_action, signatures.values())
        return _format_block(f"class {name}({bases}):", ["\n\n".join(members) or "pass"]) + "\n"

    def format_instance(self, name: str) -> str:
        """Return the expression that a wallet deploys."""
        fields = (f"{field}={field}" for field in self._list_token_fields())
        return f"{name}({', '.join(fields)})"

    def _list_token_fields(self) -> list[str]:
        return [self._writer.token(token) for token in self.stock if token is not None]

    def _format_action(self, signature: ActionSignature) -> str:
        parameters = (f"{n}: {self._format_type(t)}" for n, t in signature.parameters.items())
        head = f"def {signature.name}({', '.join(['self', 'tx', *parameters])}):"
        calls = [call for call in self._calls if call.request.signature.name == signature.name]
        idle_reply = InterfaceReply([0] * len(signature.results), {})
        *earlier_replies, last_reply = [call.reply for call in calls] or [idle_reply]
        body = [f"self.{signature.name}_calls += 1"] if earlier_replies else []
        for number, reply in enumerate(earlier_replies, 1):
            condition = f"if self.{signature.name}_calls == {number}:"
            body.append(_format_block(condition, self._format_reply(signature, reply)))
        body += self._format_reply(signature, last_reply)
        return f"@grail.action\n{_format_block(head, body)}"

    def _format_reply(self, signature: ActionSignature, reply: InterfaceReply) -> list[str]:
        if any(issubclass(type_, AppId) for type_ in signature.results):
            raise Unreadable("a callee that returns an app")
        lines = [self._format_payment(token, gain) for token, gain in reply.gets.items() if gain]
        results = map(self._writer.format_value, signature.results, reply.results)
        return [*lines, f"return {', '.join(results)}".rstrip()]

    def _format_payment(self, token: int | None, gain: int) -> str:
        """Return the statement by which the callee's sender gains this much, or loses it."""
        if token == self._own_token:
            return f"tx.{'mint' if gain > 0 else 'burn'}({abs(gain):_})"
        name = "grail.SATS" if token is None else f"self.{self._writer.token(token)}"
        return f"tx.{'pay_out' if gain > 0 else 'pay_in'}({name}, {abs(gain):_})"

    def _format_type(self, type_: Any) -> str:
        if issubclass(type_, AppId):
            return self._writer.format_class(type_.OF)
        if issubclass(type_, Choice):
            return self._writer.format_class(type_.ENUM)
        name = get_public_type_name(type_)
        if name in {"bool", "str"}:
            return name
        if name not in EXPORTED_TYPE_NAMES:
            raise Unreadable(f"a callee with a parameter of the type {name}")
        return f"grail.{name}"


def _format_block(head: str, lines: Sequence[str]) -> str:
    return "\n".join([head, *(indent(line, "    ") for line in lines)])
