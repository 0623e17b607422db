"""Calls through an interface. The callee may return and move anything within the call's bounds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.interfaces.rules import TransferBound
from grail.contract.app_class.interfaces.signatures import ActionSignature, get_interface_actions
from grail.contract.app_class.other_apps.rules import bind_arguments
from grail.contract.app_class.utxo_classes import SATS
from grail.contract.datatypes.values import Token
from grail.verification import numbers, stored
from grail.verification.containers import SymbolicDict, as_container
from grail.verification.model import Model
from grail.verification.paths import Unreadable, current, require_fact
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.stored import AMOUNTS
from grail.verification.values import Builtin, Modelled, SymbolicId, make_id_term

_SIGNED_AMOUNTS = range(-AMOUNTS[-1], AMOUNTS.stop)


class ReplyVariables(NamedTuple):
    """The unknowns of one call: what its caller gains of each bound's token, and each result."""

    gains: Terms
    results: Sequence[Terms]

    @classmethod
    def from_signature(cls, name: str, signature: ActionSignature, count: int) -> ReplyVariables:
        """Return the unknowns of a call with `count` bounds. Their names begin with `name`."""
        gains = (t.variable(f"{name} gain {index}", _SIGNED_AMOUNTS) for index in range(count))
        results = [
            stored.make_variables(type_, f"{name} result {index}")
            for index, type_ in enumerate(signature.results)
        ]
        return cls(tuple(gains), results)


def make_call_name(position: int, prefix: str = "") -> str:
    """Return the name of an action's call at this position among its calls."""
    return f"{prefix}tx.call {position}"


class SymbolicInterfaceCall(Modelled):
    """An action of an app value with its arguments. `execute` gives it its bounds and its reply."""

    WHAT = "a call of another app"

    tokens: Sequence[object]
    reply: ReplyVariables

    def __init__(
        self, app: SymbolicId, signature: ActionSignature, arguments: Sequence[object]
    ) -> None:
        self.app = app
        self.signature = signature
        self._arguments = arguments

    def execute(self, model: Model, name: str, bounds: Sequence[TransferBound]) -> Any:
        """Require a reply within the bounds, and return its result."""
        for impossible_callee in (0, model.chain.token):
            require_fact(t.not_(t.equal(self.app.term, t.integer(impossible_callee))))
        # The callee is unknown, so all that matters is that the arguments fit their types.
        stored.encode_row(self.signature.parameters.values(), self._arguments)
        self.tokens = [bound.token for bound in bounds]
        self.reply = ReplyVariables.from_signature(name, self.signature, len(bounds))
        for index, (bound, gain) in enumerate(zip(bounds, self.reply.gains, strict=True)):
            limit = numbers.fit_to_range(AMOUNTS, bound.amount).term
            require_fact(t.at_most(t.neg(limit) if bound.is_maximum else limit, gain))
            for earlier_token in self.tokens[:index]:
                require_fact(t.not_(_are_tokens_equal(earlier_token, bound.token)))
        results = map(stored.decode_value, self.signature.results, self.reply.results)
        return self.signature.result(list(results))

    def iter_labels(self, names: Mapping[Term, str]) -> Iterator[tuple[Term, str]]:
        """Yield each unknown of the reply with its name for a report. `names` has the fields'."""

        def name_term(term: Term, default: str) -> str:
            return names.get(term, str(term.data) if term.op == "variable" else default)

        callee = name_term(self.app.term, self.app.type.OF.__name__)
        label = f"{callee}.{self.signature.name}(...)"
        for token, gain in zip(self.tokens, self.reply.gains, strict=True):
            if token is SATS:
                asset = "SATS"
            elif make_id_term(Token, token) is self.app.term:
                asset = f"{callee}.token"
            else:
                asset = name_term(make_id_term(Token, token), "a token")
            yield gain, f"{label} gives, of {asset}"
        results = [term for row in self.reply.results for term in row]
        for index, result in enumerate(results):
            yield result, f"{label}[{index}]" if len(results) > 1 else label


def _are_tokens_equal(first: object, second: object) -> Term:
    if first is SATS or second is SATS:
        return t.boolean(first is second)
    return t.equal(make_id_term(Token, first), make_id_term(Token, second))


def get_app_attribute(app: SymbolicId, name: str) -> SymbolicId | Builtin:
    """Return the own token of an app value, or an action that is ready for its arguments."""
    if name in {"token", "own_token"}:
        return SymbolicId(app.term, Token)
    declared = app.type.OF
    signature = get_interface_actions(declared).get(name)
    if signature is None or current().in_invariant:
        raise Unreadable(f"`.{name}` of another app")

    def bind_call(*args: object, **kwargs: object) -> SymbolicInterfaceCall:
        arguments = bind_arguments(declared, name, args, kwargs).values()
        return SymbolicInterfaceCall(app, signature, [value for _, value in arguments])

    return Builtin(bind_call)


def read_bounds(pay: object, get: object) -> list[TransferBound]:
    """Read the arguments `pay` and `get` of `tx.call`. Raises `Unreadable`."""
    bounds = []
    for amounts, is_maximum in (pay, True), (get, False):
        if amounts is None:
            continue
        if not isinstance(pairs := as_container(amounts), SymbolicDict):
            raise Unreadable("these bounds of tx.call")
        bounds += [TransferBound(token, amount, is_maximum) for token, amount in pairs.items()]
    return bounds
