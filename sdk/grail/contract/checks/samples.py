"""Generates sample calls of an app's methods: random state, arguments and mock apps."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from itertools import count
from typing import Any, NamedTuple

from grail.contract import values
from grail.contract.call import DEPLOY
from grail.contract.checks.draws import FIRST_ID, FIRST_TOKEN, Genes, NoSample, ValueGenerator
from grail.contract.declarations.app_values import AppId
from grail.contract.declarations.list_parameters import Items, ListType
from grail.contract.description import ExecutionPath, Method
from grail.contract.escrow import escrows_of
from grail.contract.forms.enums import Choice, Flags
from grail.contract.forms.packed import Packed
from grail.contract.held import FIELD_CLASSES, coins_of, find_app_field_for_coin, get_own_tokens
from grail.contract.language.edition import Correction
from grail.contract.maps.declared import Declared
from grail.contract.maps.hashes import NOTE_PART, Hash, Note
from grail.contract.maps.journal import ID_BITS, Numbers
from grail.contract.own_tokens.fields import make_supply_field_name
from grail.contract.plain.app import PlainApp
from grail.contract.plain.around import (
    CallContext,
    CalleeStub,
    InterfaceReply,
    InterfaceRequest,
    ResolvedApp,
)
from grail.contract.plain.brought import PlainPrice
from grail.contract.plain.coins import ESCROW, Coin, Kind, compute_escrow_mark
from grail.contract.plain.messages import PlainSigned
from grail.contract.price import Price
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.secret import SEALED, Secret
from grail.contract.signed.keys import PublicKey, derive_storable_key, hash_public_key
from grail.contract.signed.parameter import MessageType
from grail.contract.traced.other_apps import CompiledClass
from grail.crypto.babyjub import SigningKey
from grail.crypto.poseidon import poseidon
from grail.protocol.charms.fact_list import Name

_SMALL_MAP_CAPACITY = 7
_MAX_ORDERS = 8
_MANY_OWNERS = range(FIRST_ID - 7, FIRST_ID + 1)

Route = tuple[int, ...]


@cache
def _derive_signing_key(seed: int) -> SigningKey:
    return derive_storable_key(seed.to_bytes(32))


@cache
def _list_encoded_public_keys() -> Numbers:
    return tuple(hash_public_key(_derive_signing_key(seed).public) for seed in (0, 0, 0, 1))


@lru_cache(256)
def _make_sealed_secret(number: int) -> tuple[dict[str, int], int]:
    """Return the inputs of a secret, and its seal."""
    inputs = ({"number": number, "salt": salt} for salt in count())
    candidates = ((parts, poseidon([SEALED, *parts.values()])) for parts in inputs)
    return next(candidate for candidate in candidates if not candidate[1] >> ID_BITS)


class _Price(PlainPrice):
    """A sample price, unsigned if `s` is 0. An action's trial circuit verifies no signature."""

    def check_signature(self, key: int, token: int) -> None:
        if self.parts["s"]:
            super().check_signature(key, token)


class _SampleMessage(PlainSigned):
    __slots__ = ()

    def _verify_signature(self, key: int) -> None:
        if self._inputs[self._shape.inputs[-1]]:
            super()._verify_signature(key)


class SampledApp:
    """The app that is checked, or one that its fields lead to, with a made-up token and address."""

    def __init__(
        self, compiled: CompiledClass, route: Route = (), app_counter: Iterator[int] | None = None
    ) -> None:
        self.plain = PlainApp(compiled.layout.app, prices=_Price, messages=_SampleMessage)
        self.description = description = compiled.description
        self.any_token = compiled.layout.any_token
        self.plain.divisions.described = description
        self.route = route
        app_counter = app_counter or count(1)
        self.owner = FIRST_ID + (number := next(app_counter))
        self.token = FIRST_TOKEN + (number << 16)
        self.apps: dict[str, SampledApp] = {}
        for name, other in compiled.others.items():
            callee_route = *route, self.plain.kinds[0].names.index(name)
            self.apps[name] = SampledApp(other, callee_route, app_counter)
        paths = (path for method in description.methods.values() for path in method.ways)
        self.collects_payments = any(Name.RECEIVED in getattr(path, "reads", ()) for path in paths)

    def all(self) -> Iterator[SampledApp]:
        """Yield this app, and the apps of its fields at all depths."""
        yield self
        for app in self.apps.values():
            yield from app.all()


@dataclass
class MockAppResolver:
    """Stands in for children, and for the apps that a sample calls through an interface."""

    reply: Callable[[int, InterfaceRequest], InterfaceReply] = field(repr=False)
    calls: list[tuple[int, InterfaceRequest, InterfaceReply]] = field(
        default_factory=list, repr=False
    )
    children: dict[str, ResolvedApp] = field(default_factory=dict, repr=False)

    def find(self, token: int, /) -> CalleeStub:
        """Return a mock callee for any token, because a circuit cannot know which apps exist."""

        def answer_request(request: InterfaceRequest) -> InterfaceReply:
            self.calls.append((token, request, self.reply(len(self.calls), request)))
            return self.calls[-1][-1]

        return answer_request

    def child(self, app: PlainApp, /) -> ResolvedApp:
        """Return a new app."""
        number = 16 + len(self.children)
        context = CallContext(FIRST_TOKEN - number, FIRST_ID - number, {}, {}, self)
        child_app = ResolvedApp(app, None, [{} for _ in app.maps], (0, 0), context)
        return self.children.setdefault(app.layout.app.__name__, child_app)


class Sample(NamedTuple):
    """The inputs of `PlainApp.run`. For a deploy, `arguments` includes fields without defaults."""

    pool: Coin
    arguments: Mapping[str, Any]
    maps: Sequence[Mapping[Numbers, Numbers]]
    height: int
    sender: int
    context: CallContext


class _IdChoices(NamedTuple):
    """The tokens and the owners among which the values of one app are drawn."""

    app: SampledApp
    main_utxo_tokens: Sequence[int]
    tokens: Sequence[int]
    owners: Sequence[int]


class SampleGenerator:
    """Generates the sample calls of one method."""

    def __init__(self, app: SampledApp, method: Method) -> None:
        self._app = app
        self._method = method
        self._is_deploy = method.name == DEPLOY
        functions = (
            function for sampled_app in app.all() for function in sampled_app.plain.code.functions
        )
        constants = [
            n for function in functions for n in summarize_bytecode(function.__code__).constants
        ]
        if Correction.CAUGHT_ERRORS.applies:  # an earlier edition must still compile its callees
            enums = (
                enum for sampled_app in app.all() for enum in sampled_app.plain.layout.code.enums
            )
            constants += [member._value_ for enum in enums for member in enum.__members__.values()]
        self.draws = ValueGenerator([*constants, *app.plain.rules.constants.values()])
        self._names: dict[Route, _IdChoices] = {}
        self._unused_apps: dict[Route, ResolvedApp] = {}
        self._height = 0

    def call(self, fixed_genes: Genes | None = None) -> Sample:
        """Return a sample that has the values in `fixed_genes`. Raises `NoSample`."""
        app = self._app
        plain = self._app.plain
        draws = self.draws
        draws.begin(fixed_genes or {})
        height = self._height = draws.draw_choice("height", (2, 1_000, 2 * 10**6))
        _, main_utxo, maps, _, context, _ = self._draw_app_state(
            app, None, MockAppResolver(self._draw_reply)
        )
        types = plain.methods[self._method.name].types
        arguments = {name: self._draw_argument(name, hint) for name, hint in types.items()}
        if self._is_deploy:
            fields = zip(plain.kinds[0].names, main_utxo.fields, strict=True)
            arguments |= {name: n for name, n in fields if name not in plain.kinds[0].defaults}
            main_utxo = plain.build_initial_utxo(arguments, height)
            maps = [
                entries if map_field.of.is_given else {}
                for entries, map_field in zip(maps, plain.maps, strict=True)
            ]
        sender = draws.draw_choice("sender", self._names[()].owners)
        return Sample(main_utxo, arguments, maps, height, sender, context)

    # ---- apps

    def _draw_app_state(
        self, app: SampledApp, caller: _IdChoices | None, resolver: MockAppResolver
    ) -> ResolvedApp:
        if app.route in self._unused_apps:
            return self._unused_apps[app.route]
        plain = app.plain
        choices = self._draw_id_choices(app, caller)
        self._names[app.route] = choices
        main_utxo = self._draw_coin(app.route, plain.kinds[0], choices)
        apps = {}
        maps = [
            self._draw_map_entries((app.route, map_field.name), map_field.of, choices)
            for map_field in plain.maps
        ]
        for name, other in app.apps.items():
            if name in get_own_tokens(plain.layout.app):
                supply = main_utxo.fields[plain.kinds[0].names.index(make_supply_field_name(name))]
                apps[name] = _build_minter_state(other, {"owner": app.owner, "shares": supply})
            else:
                apps[name] = self._draw_app_state(other, choices, resolver)
        tokens = (
            (0, app.token, *choices.main_utxo_tokens)
            if app.collects_payments and not self._is_deploy
            else ()
        )
        amounts = self._draw_row((app.route, "@waiting"), [values.Number] * len(tokens), choices)
        pending_payments = {token: [n] for token, n in zip(tokens, amounts, strict=True)}
        resolved_app = ResolvedApp(
            plain,
            main_utxo,
            maps,
            (0, 0),
            CallContext(app.token, app.owner, pending_payments, apps, resolver),
        )
        if app.route and app.route not in self._method.routes:
            self._unused_apps[app.route] = resolved_app
        return resolved_app

    def _draw_id_choices(self, app: SampledApp, caller: _IdChoices | None) -> _IdChoices:
        """Draw distinct tokens for an app, mostly from its caller's, and list its owners."""
        kind = app.plain.kinds[0]
        main_utxo_tokens = list[int]()
        for index in app.plain.token_fields:
            if other := app.apps.get(kind.names[index]):
                main_utxo_tokens.append(other.token)
                continue
            candidates = (
                sorted({*caller.tokens} - {app.token, *main_utxo_tokens}, key=_rank_token)
                if caller
                else []
            )
            candidates.append(app.token + 1 + index)
            main_utxo_tokens.append(
                self.draws.draw_choice(
                    (app.route, "@token", index), candidates[:1] * 6 + candidates
                )
            )
        tokens = [*main_utxo_tokens, *[app.token] * app.description.holds_own]
        tokens += [FIRST_TOKEN - 1, FIRST_TOKEN - 2] * app.any_token
        first, second = (caller.app.owner, FIRST_ID) if caller else (FIRST_ID, app.owner)
        return _IdChoices(
            app,
            main_utxo_tokens,
            tokens * 3 + [FIRST_TOKEN - 1],
            (first, first, first, first, second, FIRST_ID - 1),
        )

    def _draw_reply(self, call_index: int, request: InterfaceRequest) -> InterfaceReply:
        """Draw a mock callee's reply, which usually respects the caller's bounds."""
        received_amounts = {
            token: minimum
            + self.draws.draw_choice(("@gets", call_index, index), (0, 0, 0, 1, 100, -1))
            for index, (token, minimum) in enumerate(request.least.items())
        }
        name = "@reply", call_index, request.signature.text
        return InterfaceReply(
            self._draw_row(name, request.signature.results, self._names[()]), received_amounts
        )

    def _draw_map_entries(
        self, name: Hashable, declaration: Declared, choices: _IdChoices
    ) -> dict[Numbers, Numbers]:
        """Return up to three entries. The smallest maps are sometimes full."""
        entries = dict[Numbers, Numbers]()
        capacity = declaration.shape.capacity
        for index in range(
            self.draws.draw_choice(
                name, (1, 3, 3, 3 * capacity if capacity <= _SMALL_MAP_CAPACITY else 3)
            )
        ):
            if len(entries) < capacity:
                key_choices = (
                    choices._replace(owners=[FIRST_ID - 99 - index]) if index >= 3 else choices
                )
                key = self._draw_row((name, index, "key"), declaration.keys, key_choices)
                entries[key] = self._draw_row((name, index), declaration.values, choices)
        return entries

    def _draw_coin(self, name: Hashable, kind: Kind, choices: _IdChoices) -> Coin:
        plain = choices.app.plain
        description = choices.app.description
        classes = kind.classes.values()
        fields = [
            0
            if class_ is values.Token and not kind.number
            else self._draw_value((name, index), class_, choices)
            for index, class_ in enumerate(classes)
        ]
        if kind.number == 0:  # its last call is not in the future
            for index, token in zip(plain.token_fields, choices.main_utxo_tokens, strict=True):
                fields[index] = token
            index = kind.names.index("last_block")
            fields[index] = min(fields[index], self._height)
        shares, *holdings = self._draw_row(
            (name, "@holds"), [values.Number] * plain.amounts.width, choices
        )
        if kind.number == ESCROW:
            mark = compute_escrow_mark(self.draws.draw_choice((name, "@owner"), choices.owners))
            return Coin(ESCROW, (mark, *fields[1:]), (0, *holdings))
        coin = Coin(kind.number, tuple(fields), (shares * description.holds_own, *holdings))
        other_balances = {
            token: self.draws.value((name, "@other", index), values.Number)
            for index, token in enumerate(plain.amounts.named(*coin[:2]) * description.any_token)
            if token not in (0, choices.app.token, *choices.main_utxo_tokens)
        }
        return (
            coin._replace(holds=plain.amounts.holding(coin, other_balances))
            if other_balances
            else coin
        )

    # ---- arguments

    def _draw_argument(self, name: str, hint: Any) -> Any:
        choices = self._names[()]
        draw_choice = self.draws.draw_choice
        key = ("@argument", name)
        if hint in FIELD_CLASSES:
            return self._draw_value(key, FIELD_CLASSES[hint], choices)
        if isinstance(hint, ListType):
            rows = range(draw_choice(key, hint.lengths))
            return Items(tuple(self._draw_row((key, index), hint.parts, choices) for index in rows))
        if isinstance(hint, MessageType):
            return self._build_message_inputs(hint, self._draw_row(key, hint.parts, choices))
        if (escrow_classes := escrows_of(hint)) and (kind := self._app.plain.escrow):
            max_payouts = max(
                len(path.payouts) for path in self._method.ways if isinstance(path, ExecutionPath)
            )
            counts = [n for n in (1, 1, 2, 2, *range(1, 1 + _MAX_ORDERS)) if n <= max_payouts]
            orders = [
                self._draw_coin((key, index), kind, choices)
                for index in range(draw_choice(key, counts))
            ]
            return orders[0] if hint is escrow_classes[0] else orders
        if coin_classes := coins_of(hint):
            if app_field := self._app.apps and find_app_field_for_coin(
                self._app.plain.layout.app, hint
            ):
                choices = self._names[self._app.apps[app_field].route]
            kinds = (
                choices.app.plain.kinds[choices.app.plain.layout.number(n)] for n in coin_classes
            )
            coins = [
                self._draw_coin((key, index), kind, choices) for index, kind in enumerate(kinds)
            ]
            return coins[0] if hint in coin_classes else coins
        return self._draw_composite_argument(key, hint)

    def _draw_composite_argument(self, name: Hashable, hint: type) -> dict[str, int]:
        draw_choice = self.draws.draw_choice
        number_class = values.Number
        if issubclass(hint, Price):
            value = self.draws.value(name, number_class)
            parts = {
                **dict.fromkeys(("value", "one"), value),
                "other": value + draw_choice((name, "apart"), (0, 0, 0, 0, 1, -1)) * bool(value),
                "at": max(self._height - draw_choice((name, "age"), (0, 0, 0, 0, 1, 10**6, -1)), 0),
                "s": int(not self._method.is_action),
            }
            return {part: parts.get(part, 0) for part in hint.PARTS}
        if issubclass(hint, Secret):
            return _make_sealed_secret(self._draw_secret_number())[0]
        if issubclass(hint, Note):
            return {NOTE_PART: draw_choice(name, (1, 2))}
        raise NoSample(f"no sample of a {hint.__name__} can be made up")

    def _draw_secret_number(self) -> int:
        """Return the number that all secrets of the sample share."""
        gene = self.draws.genes.get("secret")
        return gene[1] if gene else self.draws.value("secret", values.Number)

    def _build_message_inputs(self, message_type: MessageType, fields: Numbers) -> dict[str, int]:
        signature = 0, 0, 0, 0, 0
        if not self._method.is_action:  # signed for the app 0 on the network 0
            public_key = _derive_signing_key(0).public
            eddsa = _derive_signing_key(0).sign(message_type.shape.digest((0, 0), fields))
            signature = public_key.x, public_key.y, eddsa.r8.x, eddsa.r8.y, eddsa.s
        return dict(zip(message_type.shape.inputs, (*fields, *signature), strict=True))

    def _draw_row(self, name: Hashable, classes: Iterable[Any], choices: _IdChoices) -> Numbers:
        return tuple(
            [
                self._draw_value((name, index), class_, choices)
                for index, class_ in enumerate(classes)
            ]
        )

    def _draw_value(self, name: Hashable, class_: Any, choices: _IdChoices) -> int:
        draws = self.draws
        if class_ is values.Number:
            return draws.value(name, class_)
        if class_ is values.Token:
            return draws.draw_choice(name, choices.tokens)
        if issubclass(class_, Flags):
            return sum(
                draws.draw_choice((name, n.name), (0, n.value, n.value)) for n in class_.ENUM
            )
        if issubclass(class_, Choice):
            return draws.draw_choice(name, class_.stored_numbers())
        if issubclass(class_, Packed):
            parts = self._draw_row(name, class_.PARTS.values(), choices)
            return int(class_.ABI.joined(parts)) if class_.RECORD or parts[0] else 0
        may_be_empty = class_ is Hash or issubclass(class_, AppId)
        if (
            may_be_empty
            and not self._is_deploy
            and draws.draw_choice((name, "empty"), (0,) * 7 + (1,))
        ):
            return 0
        if class_ is values.Owner:
            return draws.draw_choice(
                name, _MANY_OWNERS if self._is_deploy else (*choices.owners, 0)
            )
        if class_ is PublicKey:
            return draws.draw_choice(name, _list_encoded_public_keys())
        if class_ is values.Seal:
            return _make_sealed_secret(
                self._draw_secret_number() + draws.draw_choice(name, (0, 0, 0, 1))
            )[1]
        return draws.value(name, class_)


def _rank_token(token: int) -> tuple[bool, bool, int]:
    """Return a sort key: tokens in fields first, then those in no field, then apps' own."""
    return token % (1 << 16) == 0, token < FIRST_TOKEN, token


def _build_minter_state(app: SampledApp, fields: Mapping[str, int]) -> ResolvedApp:
    main_utxo = Coin(0, tuple(fields.get(name, 0) for name in app.plain.kinds[0].names), (0, 0))
    return ResolvedApp(app.plain, main_utxo, (), (0, 0), CallContext(app.token, app.owner, {}, {}))
