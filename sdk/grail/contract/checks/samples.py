"""Sample calls of an app's methods: any state and any arguments, the same in every process."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from random import Random
from typing import Any, NamedTuple

from grail.contract import values
from grail.contract.bytes32.traced import Bytes32
from grail.contract.call import DEPLOY
from grail.contract.declarations.list_parameters import Items, ListType
from grail.contract.held import FIELD_CLASSES, coins_of
from grail.contract.maps.declared import Declared, Root, Size
from grail.contract.maps.hashes import Hash
from grail.contract.maps.journal import Numbers
from grail.contract.plain.app import PlainApp
from grail.contract.plain.coins import Coin, Kind
from grail.contract.reflection.instructions import summary
from grail.contract.signed.keys import PublicKey, key_number, storable_key
from grail.contract.signed.parameter import MessageType
from grail.crypto.babyjub import SigningKey
from grail.errors import InvalidInput

_NUMBERS = (0, 0, 1, 1, 2, 3, 7, 100, 1_000, 12_345, 10**6, 10**9)
_SMALL_MAP = 7
_IDS = (values.Owner, values.OracleKey, values.Seal, Hash)
_FIRST_ID, _FIRST_TOKEN = 1 << 220, 1 << 230


@cache
def _key(number: int) -> SigningKey:
    return storable_key(number.to_bytes(32))


class NoSample(Exception):
    """A method takes something that cannot be made up, such as a price."""


class Sample(NamedTuple):
    """The inputs of `PlainApp.run`. `arguments` of a deployment also has the pool's open fields."""

    pool: Coin
    arguments: Mapping[str, Any]
    maps: Sequence[Mapping[Numbers, Numbers]]
    height: int
    sender: int


class Samples:
    """Makes up calls. It draws from few values, so that comparisons come out both ways."""

    def __init__(self, app: PlainApp, *, any_token: bool = False, holds_own: bool = False) -> None:
        """Gives the app an address, and if it `holds_own` its own token."""
        self._app, self._random = app, Random(0)  # noqa: S311 -- no secret
        written = [n for each in app.code.functions for n in summary(each.__code__).constants]
        limits = {n + d for n in written if type(n) is int and 0 < n < 1 << 40 for d in (-1, 0, 1)}
        self._limits, self._texts = sorted(limits) or [1], [values.text_number("")]
        for text in sorted({each for each in written if isinstance(each, str) and " " not in each}):
            with suppress(InvalidInput):
                self._texts.append(values.text_number(text))
        self._tokens = [_FIRST_TOKEN + at for at, _ in enumerate(app.token_fields)]
        self._others = [_FIRST_TOKEN - 1, _FIRST_TOKEN - 2] if any_token else []
        self._own = [_FIRST_TOKEN - 3] * holds_own
        app.own_address, app.own_token = _FIRST_ID + 1, sum(self._own)

    def call(self, name: str) -> Sample:
        """Return the next sample of a method. Raises `NoSample`."""
        app, height = self._app, self._random.choice((2, 1_000, 2 * 10**6))
        arguments = {n: self._argument(hint) for n, hint in app.methods[name].types.items()}
        pool, kind = self._coin(app.kinds[0], height), app.kinds[0]
        maps = [self._entries(each.of) for each in app.maps]
        if name == DEPLOY:
            if any(each.of.is_given for each in app.maps):
                raise NoSample
            arguments |= {
                field: number
                for field, number in zip(kind.names, pool.fields, strict=True)
                if field not in kind.defaults
            }
            pool, maps = app.first_pool(arguments, height), [{} for _ in maps]
        return Sample(pool, arguments, maps, height, self._value(values.Owner))

    def _entries(self, of: Declared) -> dict[Numbers, Numbers]:
        """Return three entries. The smallest maps are sometimes full."""
        entries: dict[Numbers, Numbers] = {}
        room = of.shape.capacity
        for _ in range(self._random.choice((3, 3, 4 * room)) if room <= _SMALL_MAP else 3):
            if len(entries) < room:
                entries[self._row(of.keys)] = self._row(of.values)
        return entries

    def _argument(self, hint: Any) -> Any:
        if isinstance(hint, ListType):
            length = self._random.choice(hint.lengths)
            return Items(tuple(self._row(hint.parts) for _ in range(length)))
        if isinstance(hint, MessageType):  # signed for the app 0 on the network 0
            key, fields = _key(0), self._row(hint.parts)
            made = key.sign(hint.shape.digest((0, 0), fields))
            numbers = *fields, key.public.x, key.public.y, made.r8.x, made.r8.y, made.s
            return dict(zip(hint.shape.inputs, numbers, strict=True))
        if several := coins_of(hint):
            kinds = [self._app.kinds[self._app.layout.number(each)] for each in several]
            coins = [self._coin(kind, 0) for kind in kinds]
            return coins[0] if hint in several else coins
        return self._value(FIELD_CLASSES.get(hint))

    def _coin(self, kind: Kind, height: int) -> Coin:
        fields = [*self._row(kind.classes.values())]
        if kind.number == 0:  # a pool's tokens differ, and its last call is not in the future
            for at, token in zip(self._app.token_fields, self._tokens, strict=True):
                fields[at] = token
            at = kind.names.index("last_block")
            fields[at] = min(fields[at], height)
        shares = self._value(values.Number) if self._own else 0
        holds = (shares, *self._row([values.Number] * (len(self._tokens) + 1)))
        others = {token: self._value(values.Number) for token in self._others}
        coin = Coin(kind.number, tuple(fields), holds)
        return coin._replace(holds=self._app.amounts.holding(coin, others))

    def _row(self, classes: Any) -> Numbers:
        return tuple(map(self._value, classes))

    def _value(self, class_: object) -> int:
        """Return the stored number of some value of a class."""
        choice = self._random.choice
        if class_ is values.Number or class_ is values.Wide:
            return choice(choice((_NUMBERS, _NUMBERS, self._limits)))
        if class_ is values.Signed:
            return values.BIAS + choice((1, -1)) * self._value(values.Number)
        if class_ is values.Condition:
            return choice((0, 1))
        if class_ is values.Text:
            return choice(self._texts)
        if size := getattr(class_, "SIZE", 0):
            return choice(
                [*(n for n in self._texts if not n >> 8 * size), int.from_bytes(b"x" * size)]
            )
        if class_ is values.Token:
            return choice(self._tokens + self._others + self._own or [_FIRST_TOKEN])
        if class_ is PublicKey:
            return key_number(_key(choice((0, 0, 0, 1))).public)
        if class_ in _IDS:
            return _FIRST_ID + choice((0, 0, 1))
        if class_ is Bytes32:
            return choice((0, 1, 1 << 255, 1 << 255))
        if class_ is Root or class_ is Size:
            return 0
        raise NoSample
