"""An app as data: what its methods do to the state, and which calls they reject.

With this description, wallets can use an app without its Python code. A method without branches has
one execution path, and each `if` may add another. Each path has a witness program and constraints.
The program computes the circuit's variables (wires) from the caller's arguments and from *facts*,
which are numbers read from the transaction. The constraints decide whether the call is allowed. The
app's new state is read from the wires.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from grail.contract.app_class.any_token.amounts import HoldsLayout
from grail.contract.app_class.call import DEPLOY
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.compiled.claims import Claim
from grail.contract.compiled.execution_paths import (
    ExecutionPath,
    FactKey,
    FailingPath,
    OtherAppResolver,
    Outcome,
    TokenOf,
)
from grail.contract.datatypes.abi import parsing
from grail.contract.datatypes.abi.author_classes import NO_CLASSES, AuthorClasses
from grail.contract.datatypes.abi.composites import NOTE_PART, GuardedCoinsType
from grail.contract.datatypes.abi.scalars import Internal
from grail.contract.datatypes.abi.types import AbiType, Scalar
from grail.contract.datatypes.maps.journal import Journal, MapShape
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.own_tokens import identity
from grail.contract.language.failed_operation import (
    TOO_MANY_SHARES,
)
from grail.contract.language.trades import Trades
from grail.display.amounts import Denomination
from grail.errors import InvalidInput, RefusalKind, Unsatisfied
from grail.protocol.charms.fact_list import OWN, AppRef
from grail.runtime.copying import Immutable
from grail.zk.location import make_unsatisfied_error
from grail.zk.refusal_kinds import insert_field_name

# Importers find every part of a description here.

SATS = "sats"


@dataclass(frozen=True)
class Method:
    """An action or a view method of an app."""

    name: str
    is_action: bool
    about: str
    parameters: Mapping[str, str]
    counts: Mapping[str, AppRef]
    """Maps the name of an amount to its token, or to "sats" for bitcoin."""
    paths: tuple[ExecutionPath | FailingPath, ...]
    defaults: Mapping[str, int] = field(default_factory=dict)
    """The default values of parameters."""
    scope: parsing.AppTypeNames = field(
        default=parsing.NO_SCOPE, repr=False, compare=False, kw_only=True
    )
    """The app's own names, which the texts in `parameters` may use. The description sets it."""
    private: tuple[str, ...] = field(default=(), repr=False, kw_only=True)
    """The names of the parameters that are declared `Private`."""

    def __setstate__(self, state: Mapping[str, Any]) -> None:
        names = {"ways": "paths"}  # in pickles of 0.14 and earlier
        vars(self).update({names.get(name, name): value for name, value in state.items()})

    @cached_property
    def types(self) -> Mapping[str, AbiType]:
        """The type of each parameter."""
        parts: dict[str, list[str]] = {}
        for path in self.paths:
            for input_name in getattr(path, "inputs", ()):
                if isinstance(input_name, str) and "." in input_name:
                    parameter, _, part = input_name.partition(".")
                    parts.setdefault(parameter, []).append(part)
        return {
            name: parsing.parse_parameter_type(text, self.scope, parts.get(name, ()))
            for name, text in self.parameters.items()
        }

    def is_about(self, kind: int) -> bool:
        """Whether this is a view method whose only parameter is a guarded coin of this kind."""
        kinds = [
            type_.kinds if isinstance(type_, GuardedCoinsType) else ()
            for type_ in self.types.values()
        ]
        return kinds == [(kind,)] and not self.is_action

    def find_counted_token(self, name: str) -> AppRef | None:
        """Return the token of an amount, if the execution paths pay it in that token only.

        For `if x: tx.pay_in(a, n)` and `else: tx.pay_in(b, n)`, `counts` has only one of the two.
        The compiler cannot correct that, because `counts` is part of the app's id. If the branches
        were merged, no output has the number as a term, and its token is unknown.
        """
        token = self.counts.get(name)
        if token is None or not name.isidentifier():  # a holding, such as "usd in the pool"
            return token
        paths = (path for path in self.paths if isinstance(path, ExecutionPath))
        moved = {ref for path in paths for ref in path.find_tokens_moved_by(name)}
        return token if moved == {token} else None

    def __getstate__(self) -> dict[str, Any]:
        """Leave out `types`, so that no pickle depends on their classes."""
        return {name: value for name, value in vars(self).items() if name != "types"}

    def follow(
        self,
        facts: Mapping[FactKey, int],
        private: Mapping[str, int],
        shown: Callable[[AppRef], Denomination | None] = lambda _: None,
        trees: Sequence[Tree] = (),
        coins: Sequence[CoinClass] = (),
        *,
        others: OtherAppResolver | None = None,
        has_decimals: bool = False,
        correct_token: Callable[[str, Denomination], Denomination | None] = lambda _, token: token,
        reword: Callable[[str], str] = str,
    ) -> Outcome:
        """Run the method with these facts and arguments, and with the `trees` of the app's maps.

        `shown` returns a token's name for errors, and `coins` has the names of fields. Raises
        `Unsatisfied` with the line that refuses. If the app `has_decimals`, the wrong token would
        also scale a number, so errors name a token only if it is certain. `correct_token` gets a
        number's name and its inferred token, which a declaration may contradict. `reword` returns
        what users read for a rule's message, or for the label of another app's call.
        """

        def get_unit(name: str) -> Denomination | None:
            token = self.find_counted_token(name) if has_decimals else self.counts.get(name)
            inferred = None if token is None else shown(token)
            return inferred and correct_token(name, inferred)

        def get_shares_unit(name: str) -> Denomination | None:
            # The method may also pay out the number that it burns.
            return get_unit(name) and shown(OWN)

        def annotate_error(error: Unsatisfied, rule: Claim | FailingPath) -> Unsatisfied:
            error.ending = self.name, path.answers, rule.first if isinstance(rule, Claim) else None
            error.stated = rule.message, rule.file, rule.line
            return error

        secrets = [
            name.partition(".")[0] for name in private if name.endswith((".salt", NOTE_PART))
        ]
        # a price may have a salt too
        secrets = [name for name in secrets if f"{name}.at" not in private]
        if others is None and (predicted := self._predict_path(facts, private, trees)) is not None:
            outcome, failed = predicted.run(facts, private, trees)
            if failed is None or failed >= predicted.own:
                return outcome
        decisions: tuple[bool, ...] = ()
        last_branch: tuple[ExecutionPath, Claim, Sequence[int], bool] | None = None
        while True:
            path = self._find_path_by_prefix(decisions)
            if isinstance(path, FailingPath):
                if last_branch is None:
                    raise annotate_error(
                        make_unsatisfied_error(path.message, path.file, path.line, {}), path
                    )
                branch_path, claim, wires, holds = last_branch
                claim = self._mask_operands(claim)
                error = claim.refusal(wires, path.message, get_unit, holds=holds, secrets=secrets)
                raise annotate_error(branch_path.add_call_stack(error, claim.first, reword), path)
            outcome, failed = path.run(facts, private, trees, others)
            if failed is None or failed >= path.own:
                return outcome
            claim = path.find_claim(failed)
            wires = outcome.wires
            if failed not in path.branch_constraints:
                unit = get_shares_unit if claim.message == TOO_MANY_SHARES else get_unit
                message = _format_overflow_message(claim, path, coins) or reword(claim.message)
                error = self._mask_operands(claim).refusal(wires, message, unit, secrets=secrets)
                raise annotate_error(path.add_call_stack(error, failed, reword), claim)
            index = path.branch_constraints.index(failed)
            if index < len(decisions):  # a malicious description could loop for ever
                raise InvalidInput(f"{self.name}: the app's description contradicts itself")
            decision = not path.answers[index]
            decisions = (*path.answers[:index], decision)
            last_branch = (path, claim, wires, decision)

    def _mask_operands(self, claim: Claim) -> Claim:
        """Remove a rule's values if any of them may be computed from a private argument."""
        return replace(claim, sides=()) if self.private else claim

    @cached_property
    def routes(self) -> tuple[tuple[int, ...], ...]:
        """The app fields that lead to each app that any execution path calls or reads."""
        paths = (path for path in self.paths if isinstance(path, ExecutionPath))
        return tuple(dict.fromkeys(use.route for path in paths for use in path.links.uses))

    @cached_property
    def has_requests(self) -> bool:
        """Whether any execution path calls through an interface or deploys, at any depth."""
        return any(path.links.requests for path in self.paths if isinstance(path, ExecutionPath))

    @cached_property
    def sketch(self) -> Method:
        """The method with each path's `sketch`. It is fast, but accepts some invalid calls."""
        paths = tuple(path if isinstance(path, FailingPath) else path.sketch for path in self.paths)
        is_same = all(new is old for new, old in zip(paths, self.paths, strict=True))
        return self if is_same else replace(self, paths=paths)

    def _predict_path(
        self, facts: Mapping[FactKey, int], private: Mapping[str, int], trees: Sequence[Tree]
    ) -> ExecutionPath | None:
        """Return the path that the sketch takes, unless `follow` would try it first anyway."""
        if len(self.paths) > 1 and self.sketch is not self:
            with suppress(Unsatisfied):
                predicted = self.sketch.follow(facts, private, trees=trees)
                path = self._find_path_by_prefix(predicted.way.answers)
                if isinstance(path, ExecutionPath) and path is not self._find_path_by_prefix(()):
                    return path
        return None

    def _find_path_by_prefix(self, decisions: tuple[bool, ...]) -> ExecutionPath | FailingPath:
        """Return an execution path whose first branches have these results.

        A path that ends in a refusal is returned only if there is no other path. The later branches
        of the path are a guess, which `follow` checks by running it.
        """
        candidates = [path for path in self.paths if path.answers[: len(decisions)] == decisions]
        if not candidates:
            raise InvalidInput(f"{self.name}: the app's description is missing an execution path")
        return next((path for path in candidates if isinstance(path, ExecutionPath)), candidates[0])


@dataclass(frozen=True, slots=True)
class CoinClass:
    """A class of guarded coins: its name, and its fields with their types on chain.

    `means` has each field's type in the app's Python code, such as `Number`, `Owner` or `Token`.
    """

    name: str
    fields: tuple[tuple[str, str], ...]
    means: tuple[str, ...]

    @property
    def types(self) -> tuple[Scalar, ...]:
        """The type of each field."""
        return parsing.parse_field_types(self.means)

    @property
    def lists(self) -> tuple[str, ...]:
        """For each field, the list whose item it is, such as `votes` for `votes_0`; or else ""."""
        return parsing.parse_field_list_names(self.means)

    def format_fields(
        self, values: Iterable[Any], show: Callable[[Scalar, Any], Any]
    ) -> dict[str, Any]:
        """Apply `show` to a coin's fields, and return them by name, with list items joined."""
        decoded: dict[str, Any] = {}
        for (name, _), type_, list_name, value in zip(
            self.fields, self.types, self.lists, values, strict=True
        ):
            if isinstance(type_, Internal):
                continue
            if list_name:
                decoded.setdefault(list_name, []).append(show(type_, value))
            else:
                decoded[name] = show(type_, value)
        return decoded


@dataclass(frozen=True)
class Description(Immutable):
    """An app as wallets need it: its coins, its methods and its circuits.

    Coin 0 is the app's main coin, called its pool. `escrow` describes the escrows that users may
    leave for the app, such as orders. Its fields are the terms of an escrow, in order.
    """

    name: str
    coins: tuple[CoinClass, ...]
    escrow: CoinClass | None
    tokens: tuple[AppRef, ...]
    methods: Mapping[str, Method]
    compiled: CompiledApp = field(repr=False)
    journal: Journal | None = field(default=None, repr=False)
    """The app's maps and events, if it has any."""
    python: Any = field(default=None, repr=False, compare=False, kw_only=True)
    """The `PlainApp` of the app's class, if the user has given the class."""
    apps: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """The fields that name other apps, each with the name of that app's class."""
    app_rules: Mapping[str, bytes] = field(default_factory=dict, repr=False, kw_only=True)
    """For each of these fields, the SHA-256 of that class's description."""
    children: tuple[tuple[str, bytes], ...] = field(default=(), repr=False, kw_only=True)
    """The classes that the app deploys: each one's name, and the SHA-256 of its description."""
    trades: Trades | None = field(default=None, repr=False, kw_only=True)
    """How the app trades, if it is an exchange."""

    def __post_init__(self) -> None:
        coins = tuple(coin.name for coin in self.coins[1:])
        escrow = self.escrow
        scope = parsing.AppTypeNames(coins, escrow.name if escrow else None, tuple(self.apps))
        methods: Any = copy(self.methods)  # of the same class: coverage marks it with an origin
        for name, method in methods.items():
            if method.scope != scope and name != DEPLOY:  # a deploy takes no coins
                methods[name] = replace(method, scope=scope)
        vars(self)["methods"] = methods

    @property
    def main_utxo(self) -> CoinClass:
        """The class of the app's main UTXO."""
        return self.coins[0]

    def __setstate__(self, state: Mapping[str, Any]) -> None:
        vars(self).update(state)
        self.__post_init__()  # a pickle's methods may have no scope

    @property
    def maps(self) -> tuple[MapShape, ...]:
        """The app's maps and sets."""
        return () if self.journal is None else self.journal.maps

    @property
    def author_classes(self) -> AuthorClasses:
        """The author's enums and record classes, if the user has given the app's class."""
        return NO_CLASSES if self.python is None else self.python.author_classes

    @cached_property
    def amounts(self) -> HoldsLayout:
        """The position of each token among the amounts of each class of coins."""
        return HoldsLayout.of(coin.means for coin in self.coins)

    @cached_property
    def identity(self) -> Mapping[str, int]:
        """The indexes of the main UTXO's hidden fields for the app's own address and token."""
        return {
            name: index
            for index, (name, _) in enumerate(self.main_utxo.fields)
            if name in identity.FIELDS
        }

    @property
    def holds_own(self) -> bool:
        """Whether the app refers to its own token, so that its main UTXO can hold it."""
        return identity.TOKEN in self.identity

    @cached_property
    def any_token(self) -> bool:
        """Whether a compiled app has coins of any token."""
        paths = (
            path
            for method in self.methods.values()
            for path in method.paths
            if isinstance(path, ExecutionPath)
        )
        return any(
            isinstance(ref, TokenOf)
            for path in paths
            for coin in path.coins
            for ref, _ in coin.units
        )

    @cached_property
    def offers(self) -> Mapping[str, Method]:
        """The actions that other apps can call through an interface, by their signatures."""
        paths = (
            (method, path)
            for method in self.methods.values()
            for path in method.paths
            if isinstance(path, ExecutionPath)
        )
        return {path.links.offers: method for method, path in paths if path.links.offers}

    def get_method(self, name: str) -> Method:
        """Return the method with this name. Raises `InvalidInput` if there is none."""
        if name not in self.methods:
            actions = [method.name for method in self.methods.values() if method.is_action]
            raise InvalidInput(
                f"{self.name} has no {name}", hint=f"available: {', '.join(actions)}"
            )
        return self.methods[name]

    def answer_types(self) -> dict[str, list[str]]:
        """Return the `answer_type` of each method's execution paths."""
        return {
            name: [getattr(path, "answer_type", "") for path in method.paths]
            for name, method in self.methods.items()
        }

    def with_answer_types(self, types: Mapping[str, Sequence[str]]) -> Description:
        """Add types that the serialized description lacks, because they would change the app's id.

        Raises `KeyError` or `ValueError` if the types are those of another app.
        """

        def add_result_type(
            path: ExecutionPath | FailingPath, type_: str
        ) -> ExecutionPath | FailingPath:
            if isinstance(path, FailingPath) or path.answer_type:
                return path
            return replace(path, answer_type=type_)

        methods = {}
        for name, method in self.methods.items():
            pairs = zip(method.paths, types[name], strict=True)
            paths = tuple(add_result_type(path, type_) for path, type_ in pairs)
            methods[name] = replace(method, paths=paths)
        return replace(self, methods=methods)


def _format_overflow_message(claim: Claim, path: ExecutionPath, coins: Sequence[CoinClass]) -> str:
    """Return a failed range check's message with its field's name, or an empty string."""
    if claim.kind is not RefusalKind.OVERFLOW or not claim.sides:
        return ""
    for coin in path.coins:
        names = coins[coin.kind].fields if coin.kind < len(coins) else ()
        for (name, _), terms in zip(names, coin.fields, strict=False):
            if dict(terms) == dict(claim.sides[0][2]):
                return insert_field_name(claim.message, name)
    return ""
