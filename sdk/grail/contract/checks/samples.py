"""Sample calls of an app's methods: any state and any arguments, among made-up other apps."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from itertools import count
from typing import Any, NamedTuple

from grail.contract import values
from grail.contract.call import DEPLOY
from grail.contract.checks.draws import FIRST_ID, FIRST_TOKEN, Draws, Genes, NoSample
from grail.contract.declarations.app_values import AppId
from grail.contract.declarations.list_parameters import Items, ListType
from grail.contract.description import ExecutionPath, Method
from grail.contract.escrow import escrows_of
from grail.contract.forms.enums import Choice, Flags
from grail.contract.forms.packed import Packed
from grail.contract.held import FIELD_CLASSES, coin_field, coins_of, own_tokens_of
from grail.contract.language.edition import Correction
from grail.contract.maps.declared import Declared
from grail.contract.maps.hashes import NOTE_PART, Hash, Note
from grail.contract.maps.journal import ID_BITS, Numbers
from grail.contract.own_tokens.fields import supply_field
from grail.contract.plain.app import PlainApp
from grail.contract.plain.around import Around, Found, Replier, Reply, Request
from grail.contract.plain.brought import PlainPrice
from grail.contract.plain.coins import ESCROW, Coin, Kind, mark_of
from grail.contract.plain.messages import PlainSigned
from grail.contract.price import Price
from grail.contract.reflection.instructions import summary
from grail.contract.secret import SEALED, Secret
from grail.contract.signed.keys import PublicKey, key_number, storable_key
from grail.contract.signed.parameter import MessageType
from grail.contract.traced.other_apps import Compiled
from grail.crypto.babyjub import SigningKey
from grail.crypto.poseidon import poseidon
from grail.protocol.charms.fact_list import Name

_SMALL_MAP = 7
_MOST_ORDERS = 8
_MANY_OWNERS = range(FIRST_ID - 7, FIRST_ID + 1)

Route = tuple[int, ...]


@cache
def _key(number: int) -> SigningKey:
    return storable_key(number.to_bytes(32))


@cache
def _key_numbers() -> Numbers:
    return tuple(key_number(_key(each).public) for each in (0, 0, 0, 1))


@lru_cache(256)
def _secret(number: int) -> tuple[dict[str, int], int]:
    """Return the inputs of a secret, and its seal."""
    inputs = ({"number": number, "salt": salt} for salt in count())
    sealed = ((each, poseidon([SEALED, *each.values()])) for each in inputs)
    return next(each for each in sealed if not each[1] >> ID_BITS)


class _Price(PlainPrice):
    """The trial of an action verifies no signature. So its samples have none: their `s` is 0."""

    def check_signature(self, key: int, token: int) -> None:
        if self.parts["s"]:
            super().check_signature(key, token)


class _Message(PlainSigned):
    __slots__ = ()

    def _verify(self, key: int) -> None:
        if self._inputs[self._shape.inputs[-1]]:
            super()._verify(key)


class SampledApp:
    """The app that is checked, or one that its fields lead to, with a made-up token and address."""

    def __init__(
        self, of: Compiled, route: Route = (), numbers: Iterator[int] | None = None
    ) -> None:
        self.plain = PlainApp(of.layout.app, prices=_Price, messages=_Message)
        self.described = described = of.description
        self.any_token = of.layout.any_token
        self.plain.divisions.described = described
        self.route, numbers = route, numbers or count(1)
        self.owner = FIRST_ID + (number := next(numbers))
        self.token = FIRST_TOKEN + (number << 16)
        self.apps: dict[str, SampledApp] = {}
        for name, other in of.others.items():
            below = *route, self.plain.kinds[0].names.index(name)
            self.apps[name] = SampledApp(other, below, numbers)
        ways = (way for each in described.methods.values() for way in each.ways)
        self.collects = any(Name.RECEIVED in getattr(way, "reads", ()) for way in ways)

    def all(self) -> Iterator[SampledApp]:
        """Yield this app, and the apps of its fields at all depths."""
        yield self
        for each in self.apps.values():
            yield from each.all()


@dataclass
class Strangers:
    """Stands in for children, and for the apps that a sample calls through an interface."""

    reply: Callable[[int, Request], Reply] = field(repr=False)
    calls: list[tuple[int, Request, Reply]] = field(default_factory=list, repr=False)
    children: dict[str, Found] = field(default_factory=dict, repr=False)

    def find(self, token: int, /) -> Replier:
        """Return a callee. No circuit knows which apps exist, so every one does."""

        def answer(request: Request) -> Reply:
            self.calls.append((token, request, self.reply(len(self.calls), request)))
            return self.calls[-1][-1]

        return answer

    def child(self, app: PlainApp, /) -> Found:
        """Return a new app."""
        number = 16 + len(self.children)
        around = Around(FIRST_TOKEN - number, FIRST_ID - number, {}, {}, self)
        new = Found(app, None, [{} for _ in app.maps], (0, 0), around)
        return self.children.setdefault(app.layout.app.__name__, new)


class Sample(NamedTuple):
    """The inputs of `PlainApp.run`. `arguments` of a deployment also has the pool's open fields."""

    pool: Coin
    arguments: Mapping[str, Any]
    maps: Sequence[Mapping[Numbers, Numbers]]
    height: int
    sender: int
    around: Around


class _Names(NamedTuple):
    """The tokens and the owners among which the values of one app are drawn."""

    app: SampledApp
    of_pool: Sequence[int]
    tokens: Sequence[int]
    owners: Sequence[int]


class Samples:
    """Makes up the calls of one method."""

    def __init__(self, app: SampledApp, method: Method) -> None:
        self._app, self._method, self._deploys = app, method, method.name == DEPLOY
        functions = (function for each in app.all() for function in each.plain.code.functions)
        written = [n for each in functions for n in summary(each.__code__).constants]
        if Correction.CAUGHT_ERRORS.applies:  # an earlier edition must still compile its callees
            enums = (enum for each in app.all() for enum in each.plain.layout.code.enums)
            written += [member._value_ for enum in enums for member in enum.__members__.values()]
        self.draws = Draws([*written, *app.plain.rules.constants.values()])
        self._names: dict[Route, _Names] = {}
        self._unused: dict[Route, Found] = {}
        self._height = 0

    def call(self, kept: Genes | None = None) -> Sample:
        """Return a sample that has the `kept` values. Raises `NoSample`."""
        app, plain, draws = self._app, self._app.plain, self.draws
        draws.begin(kept or {})
        height = self._height = draws.among("height", (2, 1_000, 2 * 10**6))
        _, pool, maps, _, around, _ = self._found(app, None, Strangers(self._reply))
        types = plain.methods[self._method.name].types
        arguments = {name: self._argument(name, hint) for name, hint in types.items()}
        if self._deploys:
            fields = zip(plain.kinds[0].names, pool.fields, strict=True)
            arguments |= {name: n for name, n in fields if name not in plain.kinds[0].defaults}
            pool = plain.first_pool(arguments, height)
            maps = [m if of.of.is_given else {} for m, of in zip(maps, plain.maps, strict=True)]
        sender = draws.among("sender", self._names[()].owners)
        return Sample(pool, arguments, maps, height, sender, around)

    # ---- apps

    def _found(self, app: SampledApp, caller: _Names | None, beyond: Strangers) -> Found:
        if app.route in self._unused:
            return self._unused[app.route]
        plain, names = app.plain, self._names_of(app, caller)
        self._names[app.route] = names
        pool, apps = self._coin(app.route, plain.kinds[0], names), {}
        maps = [self._entries((app.route, each.name), each.of, names) for each in plain.maps]
        for name, other in app.apps.items():
            if name in own_tokens_of(plain.layout.app):
                supply = pool.fields[plain.kinds[0].names.index(supply_field(name))]
                apps[name] = _minter(other, {"owner": app.owner, "shares": supply})
            else:
                apps[name] = self._found(other, names, beyond)
        tokens = (0, app.token, *names.of_pool) if app.collects and not self._deploys else ()
        amounts = self._row((app.route, "@waiting"), [values.Number] * len(tokens), names)
        waiting = {token: [n] for token, n in zip(tokens, amounts, strict=True)}
        found = Found(
            plain, pool, maps, (0, 0), Around(app.token, app.owner, waiting, apps, beyond)
        )
        if app.route and app.route not in self._method.routes:
            self._unused[app.route] = found
        return found

    def _names_of(self, app: SampledApp, caller: _Names | None) -> _Names:
        """A pool's tokens differ. Those of a callee are mostly its caller's."""
        kind, of_pool = app.plain.kinds[0], list[int]()
        for at in app.plain.token_fields:
            if other := app.apps.get(kind.names[at]):
                of_pool.append(other.token)
                continue
            free = sorted({*caller.tokens} - {app.token, *of_pool}, key=_by_use) if caller else []
            free.append(app.token + 1 + at)
            of_pool.append(self.draws.among((app.route, "@token", at), free[:1] * 6 + free))
        tokens = [*of_pool, *[app.token] * app.described.holds_own]
        tokens += [FIRST_TOKEN - 1, FIRST_TOKEN - 2] * app.any_token
        first, second = (caller.app.owner, FIRST_ID) if caller else (FIRST_ID, app.owner)
        return _Names(
            app,
            of_pool,
            tokens * 3 + [FIRST_TOKEN - 1],
            (first, first, first, first, second, FIRST_ID - 1),
        )

    def _reply(self, number: int, request: Request) -> Reply:
        """A callee mostly keeps its bounds."""
        gets = {
            token: least + self.draws.among(("@gets", number, at), (0, 0, 0, 1, 100, -1))
            for at, (token, least) in enumerate(request.least.items())
        }
        name = "@reply", number, request.signature.text
        return Reply(self._row(name, request.signature.results, self._names[()]), gets)

    def _entries(self, name: Hashable, of: Declared, names: _Names) -> dict[Numbers, Numbers]:
        """Return up to three entries. The smallest maps are sometimes full."""
        entries, room = dict[Numbers, Numbers](), of.shape.capacity
        for at in range(self.draws.among(name, (1, 3, 3, 3 * room if room <= _SMALL_MAP else 3))):
            if len(entries) < room:
                many = names._replace(owners=[FIRST_ID - 99 - at]) if at >= 3 else names
                key = self._row((name, at, "key"), of.keys, many)
                entries[key] = self._row((name, at), of.values, names)
        return entries

    def _coin(self, name: Hashable, kind: Kind, names: _Names) -> Coin:
        plain, described = names.app.plain, names.app.described
        classes = kind.classes.values()
        fields = [
            0 if each is values.Token and not kind.number else self._value((name, at), each, names)
            for at, each in enumerate(classes)
        ]
        if kind.number == 0:  # its last call is not in the future
            for at, token in zip(plain.token_fields, names.of_pool, strict=True):
                fields[at] = token
            at = kind.names.index("last_block")
            fields[at] = min(fields[at], self._height)
        shares, *holds = self._row((name, "@holds"), [values.Number] * plain.amounts.width, names)
        if kind.number == ESCROW:
            mark = mark_of(self.draws.among((name, "@owner"), names.owners))
            return Coin(ESCROW, (mark, *fields[1:]), (0, *holds))
        coin = Coin(kind.number, tuple(fields), (shares * described.holds_own, *holds))
        others = {
            token: self.draws.value((name, "@other", at), values.Number)
            for at, token in enumerate(plain.amounts.named(*coin[:2]) * described.any_token)
            if token not in (0, names.app.token, *names.of_pool)
        }
        return coin._replace(holds=plain.amounts.holding(coin, others)) if others else coin

    # ---- arguments

    def _argument(self, name: str, hint: Any) -> Any:
        names, among, key = self._names[()], self.draws.among, ("@argument", name)
        if hint in FIELD_CLASSES:
            return self._value(key, FIELD_CLASSES[hint], names)
        if isinstance(hint, ListType):
            rows = range(among(key, hint.lengths))
            return Items(tuple(self._row((key, at), hint.parts, names) for at in rows))
        if isinstance(hint, MessageType):
            return self._message(hint, self._row(key, hint.parts, names))
        if (left := escrows_of(hint)) and (kind := self._app.plain.escrow):
            most = max(len(w.payouts) for w in self._method.ways if isinstance(w, ExecutionPath))
            counts = [n for n in (1, 1, 2, 2, *range(1, 1 + _MOST_ORDERS)) if n <= most]
            orders = [self._coin((key, at), kind, names) for at in range(among(key, counts))]
            return orders[0] if hint is left[0] else orders
        if several := coins_of(hint):
            if of := self._app.apps and coin_field(self._app.plain.layout.app, hint):
                names = self._names[self._app.apps[of].route]
            kinds = (names.app.plain.kinds[names.app.plain.layout.number(n)] for n in several)
            coins = [self._coin((key, at), kind, names) for at, kind in enumerate(kinds)]
            return coins[0] if hint in several else coins
        return self._brought(key, hint)

    def _brought(self, name: Hashable, hint: type) -> dict[str, int]:
        among, number = self.draws.among, values.Number
        if issubclass(hint, Price):
            value = self.draws.value(name, number)
            parts = {
                **dict.fromkeys(("value", "one"), value),
                "other": value + among((name, "apart"), (0, 0, 0, 0, 1, -1)) * bool(value),
                "at": max(self._height - among((name, "age"), (0, 0, 0, 0, 1, 10**6, -1)), 0),
                "s": int(not self._method.is_action),
            }
            return {part: parts.get(part, 0) for part in hint.PARTS}
        if issubclass(hint, Secret):
            return _secret(self._sealed())[0]
        if issubclass(hint, Note):
            return {NOTE_PART: among(name, (1, 2))}
        raise NoSample(f"no sample of a {hint.__name__} can be made up")

    def _sealed(self) -> int:
        """Return the number of all secrets of the sample."""
        known = self.draws.genes.get("secret")
        return known[1] if known else self.draws.value("secret", values.Number)

    def _message(self, of: MessageType, fields: Numbers) -> dict[str, int]:
        signature = 0, 0, 0, 0, 0
        if not self._method.is_action:  # signed for the app 0 on the network 0
            public, signed = _key(0).public, _key(0).sign(of.shape.digest((0, 0), fields))
            signature = public.x, public.y, signed.r8.x, signed.r8.y, signed.s
        return dict(zip(of.shape.inputs, (*fields, *signature), strict=True))

    def _row(self, name: Hashable, classes: Iterable[Any], names: _Names) -> Numbers:
        return tuple([self._value((name, at), each, names) for at, each in enumerate(classes)])

    def _value(self, name: Hashable, class_: Any, names: _Names) -> int:
        draws = self.draws
        if class_ is values.Number:
            return draws.value(name, class_)
        if class_ is values.Token:
            return draws.among(name, names.tokens)
        if issubclass(class_, Flags):
            return sum(draws.among((name, n.name), (0, n.value, n.value)) for n in class_.ENUM)
        if issubclass(class_, Choice):
            return draws.among(name, class_.stored_numbers())
        if issubclass(class_, Packed):
            parts = self._row(name, class_.PARTS.values(), names)
            return int(class_.ABI.joined(parts)) if class_.RECORD or parts[0] else 0
        may_be_empty = class_ is Hash or issubclass(class_, AppId)
        if may_be_empty and not self._deploys and draws.among((name, "empty"), (0,) * 7 + (1,)):
            return 0
        if class_ is values.Owner:
            return draws.among(name, _MANY_OWNERS if self._deploys else (*names.owners, 0))
        if class_ is PublicKey:
            return draws.among(name, _key_numbers())
        if class_ is values.Seal:
            return _secret(self._sealed() + draws.among(name, (0, 0, 0, 1)))[1]
        return draws.value(name, class_)


def _by_use(token: int) -> tuple[bool, bool, int]:
    """Sort the plain tokens of pools before those that no pool names, and the apps' own ones."""
    return token % (1 << 16) == 0, token < FIRST_TOKEN, token


def _minter(app: SampledApp, fields: Mapping[str, int]) -> Found:
    pool = Coin(0, tuple(fields.get(name, 0) for name in app.plain.kinds[0].names), (0, 0))
    return Found(app.plain, pool, (), (0, 0), Around(app.token, app.owner, {}, {}))
