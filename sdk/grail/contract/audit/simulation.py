"""Simulates an app and its users in plain numbers, without a network, proofs or keys.

The audit uses this simulation. The app's methods run on constant values of the same classes that
the compiler uses, so they compute the same numbers as the circuits. Users have unlimited tokens and
sats, but only those shares (units of the app's own token) that they got from the app.
"""

from __future__ import annotations

import re
import traceback
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Any, Self, cast
from weakref import WeakKeyDictionary

from grail.contract.audit.plain_maps import Contents, FirstEntries, PlainEntries, PlainRecorder
from grail.contract.call import DEPLOY, STATE
from grail.contract.escrow import escrows_of
from grail.contract.held import (
    CARRIER,
    SATS,
    FieldClass,
    Held,
    Layout,
    Pooled,
    Sats,
    elements_of,
    fields_of,
    maps_of,
    parameters,
    units_of,
)
from grail.contract.maps.declared import Declared
from grail.contract.maps.hashes import Note
from grail.contract.maps.journal import EventShape, Numbers
from grail.contract.price import UNIT, Price
from grail.contract.secret import Secret
from grail.contract.traced.call import RefusedHere, TracedCall
from grail.contract.values import (
    MAX_AMOUNT,
    Condition,
    Id,
    Number,
    OracleKey,
    Owner,
    Signed,
    Text,
    Token,
    Wide,
    as_condition,
    as_number,
    loaded,
    stored,
    text_number,
    text_of,
)
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import Fact, Name
from grail.zk import location
from grail.zk.circuit import Field

PEOPLE = ("alice", "bob", "carol", "dave")
"""The users of the app. alice deploys the app."""

STRANGER = 99
"""The key of an oracle that the simulated app does not trust."""

NOTHING = as_number(0)

OVERFLOW = re.compile(r"the (number|result) does not fit")
"""Matches the messages of the compiler's range checks."""


class Named(int):
    """An integer that stands for an owner, a token or a key, and prints as its name."""

    name: str

    def __new__(cls, number: int, name: str) -> Self:
        """Create an id that compares like its number."""
        made = super().__new__(cls, number)
        made.name = name
        return made

    def __repr__(self) -> str:
        return self.name

    __str__ = __repr__


class PlainText(Named):
    """The number of a text. It equals the text too, so that invariants can compare with a `str`."""

    text: str

    def __new__(cls, text: str) -> Self:
        """Raises `InvalidInput` for a text that is too long."""
        made = super().__new__(cls, text_number(text), repr(text))
        made.text = text
        return made

    def __eq__(self, other: object) -> bool:
        return self.text == other if isinstance(other, str) else int(self) == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self.text)


OWNERS = tuple(Named(101 + i, name) for i, name in enumerate(PEOPLE))


def person(number: int) -> str:
    """Return the name of an owner, or "nobody" for a number that is not in `OWNERS`."""
    return next((each.name for each in OWNERS if each == number), "nobody")


@dataclass(frozen=True, slots=True)
class Quote:
    """A price that a caller provides: its value, its age in blocks, and the key that signed it."""

    value: int
    age: int
    key: int

    def of(self, amount: int) -> int:
        """Return what an amount is worth, rounded down."""
        return amount * self.value // UNIT


@dataclass(frozen=True, slots=True)
class CoinRef:
    """Identifies a coin of the app by the number of its class and its serial number."""

    kind: int
    serial: int


@dataclass(frozen=True, slots=True)
class Left:
    """An escrow that a user leaves for an action, such as an order.

    `holds` has amounts in the order of `Coin.holds`. `numbers` are the fields of the escrow.
    """

    owner: Named
    holds: tuple[int, ...]
    numbers: tuple[int, ...]


Value = int | Quote | Secret | Note | FirstEntries | CoinRef | Left | tuple[CoinRef | Left, ...]


@dataclass(frozen=True, slots=True)
class Deed:
    """One step: somebody calls an action. If `action` is empty, time passes and prices change.

    The app sees a height that is `late` blocks older than the newest height.
    """

    by: Named | None
    action: str = ""
    given: Mapping[str, Value] = field(default_factory=dict)
    blocks: int = 0
    prices: Mapping[str, int] = field(default_factory=dict)
    late: int = 0


@dataclass(frozen=True, slots=True)
class Coin:
    """A coin of the app. `holds` has shares, units of each token, and sats, in this order."""

    kind: int
    fields: tuple[int, ...]
    holds: tuple[int, ...]


@dataclass(frozen=True, eq=False)
class State:
    """The app at one point in time. `pool` is its main coin. States are compared by identity.

    `got` has what each person has got from the app so far, minus what that person has paid. The
    numbers are in the order of `Coin.holds`.
    """

    height: int
    pool: Coin
    coins: tuple[Coin, ...] = ()
    got: Mapping[int, tuple[int, ...]] = field(default_factory=dict)
    prices: Mapping[str, int] = field(default_factory=dict)


def refs(deed: Deed) -> Iterator[CoinRef]:
    """Yield the references to the coins that a deed takes, in order."""
    for value in deed.given.values():
        if isinstance(value, CoinRef):
            yield value
        elif isinstance(value, tuple):
            yield from (each for each in value if isinstance(each, CoinRef))


def escrows(deed: Deed) -> list[Left]:
    """Return the escrows that a deed takes, in order."""
    values = (v if isinstance(v, tuple) else (v,) for v in deed.given.values())
    return [each for value in values for each in value if isinstance(each, Left)]


class Refusal(Exception):
    """The app refuses a call. If a comparison failed, `off` is its left side minus its right."""

    def __init__(self, message: str, file: str = "", line: int = 0, off: int | None = None) -> None:
        super().__init__(message)
        self.message, self.file, self.line, self.off = message, file, line, off

    @property
    def is_overflow(self) -> bool:
        """Whether a number was too large for its field, or for the circuit."""
        return OVERFLOW.search(self.message) is not None


@dataclass(frozen=True, slots=True)
class Done:
    """The result of a deed: the new state, and what each person got.

    `paid` has the payment to the owner of each escrow, in the order of the escrows. All amounts are
    in the order of `Coin.holds`. `has_found` says whether the call found a key in a map.
    """

    state: State
    gets: Mapping[int, tuple[int, ...]]
    paid: tuple[tuple[int, ...], ...] = ()
    events: tuple[tuple[EventShape, Numbers], ...] = ()
    has_found: bool = False


class BroughtPrice(Price):
    """A simulated price: it carries its signer's key instead of a signature."""

    def __init__(self, call: TracedCall, quote: Quote, height: int) -> None:
        at = as_number(max(0, height - quote.age))
        super().__init__(call, as_number(quote.value), at, ())
        self._key = quote.key

    def require_signed(self, key: OracleKey, within: int, of: Token | None = None) -> None:
        """Refuse an old price, and a price that another key signed."""
        super().require_signed(key, within, of)
        if key.field.value != self._key:
            raise Refusal("a price of another oracle", *location.app_line())


class Given:
    """Provides the inputs for one run of a method: its arguments, and facts of the transaction."""

    def __init__(self, chain: Chain, deed: Deed, state: State | None) -> None:
        self.chain, self.deed, self.state = chain, deed, state
        self.height = chain.first_block if state is None else state.height - deed.late

    def fact(self, fact: Fact) -> Field:
        """Return a number that describes this transaction, such as its height or its signer."""
        if fact.number is Name.STATE:  # the app's first state: the deployer gives its fields
            return self.private_field(self.chain.names[0][cast(int, fact.args[3])])
        known = {Name.HEIGHT: self.height, Name.SIGNER: int(self.deed.by or 0)}
        return Field.constant(known.get(fact.number, 1))

    def parts(self, fact: Fact, count: int, _: int = 0) -> Sequence[Field]:
        """Return the fact that lists the deed's escrows, as `AppOnChain._rows` lays it out."""
        assert fact.number is Name.ROWS
        left = escrows(self.deed)
        values = [len(left)]
        for each in left:
            _, *units, sats = each.holds
            values += [1, sats + CARRIER, 0]
            values += [number for n in units for number in (n, 0)]
            values += each.numbers
        assert len(values) == count
        return list(map(Field.constant, values))

    def private_field(self, name: str) -> Field:
        """Return an argument by name. The parts of a `Secret` x are `x.number` and `x.salt`."""
        name, _, part = name.partition(".")
        for map_name, of in maps_of(self.chain.app).items():
            if name in of.fields:
                content = cast(FirstEntries, self.deed.given[map_name]).content
                is_root = name == of.shape.root_field
                return Field.constant(
                    self.chain.contents.number_of(content) if is_root else len(content)
                )
        value = self.deed.given[name]
        if isinstance(value, Secret | Note):
            return Field.constant(value[part])
        number = int(cast(int, value))
        return Field.constant(stored(self.chain.number_type(self.deed, name), number))


class PlainCall(TracedCall):
    """One run of a method on plain numbers."""

    def __init__(self, given: Given) -> None:
        super().__init__(given.chain.layout, given, trial=True)
        self._given = given
        self._refs = list(refs(given.deed))
        self.spent: list[Coin] = []
        self.recorder = self.recorded = PlainRecorder()

    def _entries(self, of: Declared, *, proven: bool) -> PlainEntries:  # noqa: ARG002
        return PlainEntries(of, vars(self.pool), self.recorded, self._given.chain.contents)

    def _take(self, held: type[Held]) -> Held:
        chain, state = self._given.chain, self._given.state
        assert state is not None
        is_pool = issubclass(held, Pooled)
        coin = state.pool if is_pool else chain.coin(state, self._refs.pop(0))
        self.spent.append(coin)
        self.live.append(chain.held(held, coin))
        return self.live[-1]

    def _arguments(self, method: Callable[..., object]) -> dict[str, object]:
        given = self._given.chain.parameters(method)
        return {name: self._argument(name, hint) for name, hint in given.items()}

    def _argument(self, name: str, hint: type) -> object:
        value = self._given.deed.given.get(name)
        if several := escrows_of(hint):
            found = self._answer(several[0], len(escrows(self._given.deed)))
            return found[0] if isinstance(value, Left) else found
        return (
            BroughtPrice(self, value, self._given.height)
            if isinstance(value, Quote)
            else super()._argument(name, hint)
        )

    def require(self, condition: bool, message: str = "does not hold") -> None:
        """Unless the condition holds, raise `Refusal` with the difference of its two sides."""
        found = as_condition(condition)
        if not found.yes.field.value:
            values = {role: each.value for role, each in found.compared.items()}
            raise Refusal(message, *location.app_line(), _distance(values))


def _distance(values: Mapping[str, int] | None) -> int | None:
    numbers = [*map(location.centered, (values or {}).values())]
    return numbers[0] - numbers[1] if len(numbers) == 2 else None


class Chain:
    """A simulated chain with one app. `act(deed, state)` returns `Done`, or raises `Refusal`."""

    first_block = 1_000

    def __init__(self, app: type[Pooled], contents: Contents | None = None) -> None:
        """Two chains that share states must share the `contents` of their maps too."""
        self.app = app
        self.contents = Contents() if contents is None else contents
        self.layout = Layout(app)
        self.types = [fields_of(each) for each in self.layout.classes]
        self.names = [list(each) for each in self.types]
        own = [name for name, type_ in self.types[0].items() if type_ is Token]
        self.tokens = tuple(Named(201 + i, name) for i, name in enumerate(own))
        self.units = ("shares", *own, "sats")
        """What each number of `Coin.holds` counts."""
        keys = [name for name, type_ in self.types[0].items() if type_ is OracleKey]
        self.keys = tuple(Named(301 + i, name) for i, name in enumerate(keys))
        self._tokens: tuple[Any, ...] = (*self.layout.refs, SATS)
        self.asked = 0
        """How often invariants have run the app's own code: a question, or an action."""
        self._known: dict[object, dict[str, type]] = {}
        self._now: WeakKeyDictionary[State, State] = WeakKeyDictionary()

    def parameters(self, method: Callable[..., object]) -> dict[str, type]:
        """Return a method's parameters with their types."""
        name = method.__name__
        if name not in self._known:
            self._known[name] = dict(parameters(method, self.app))
        return self._known[name]

    def number_type(self, deed: Deed, name: str) -> type[Number]:
        """Return the type of a deed's argument if it is `U128` or `I64`, else `Number`."""
        method = self.app.start if deed.action == DEPLOY else getattr(self.app, deed.action)
        type_ = self.parameters(method).get(name) or self.types[0].get(name)
        return type_ if type_ is Wide or type_ is Signed else Number

    def values(self, coin: Coin) -> list[int]:
        """Return a coin's fields as the app's methods see them: an `I64` may be negative."""
        fields = zip(self.types[coin.kind].values(), coin.fields, strict=True)
        return [loaded(Signed, number) if type_ is Signed else number for type_, number in fields]

    def coin(self, state: State, ref: CoinRef) -> Coin:
        """Return the coin that a reference names. Raises `Refusal` if there is none."""
        for coin in state.coins:
            if coin.kind == ref.kind and self.serial(coin) == ref.serial:
                return coin
        raise Refusal(f"there is no {self.layout.classes[ref.kind].__name__} {ref.serial}")

    def serial(self, coin: Coin) -> int:
        """Return a coin's serial number."""
        return coin.fields[self.names[coin.kind].index("serial")]

    def owners(self, coin: Coin) -> list[Named]:
        """Return the users who are in a coin's fields of type `Owner`."""
        types = self.types[coin.kind].values()
        numbers = [n for n, type_ in zip(coin.fields, types, strict=True) if type_ is Owner]
        return [each for each in OWNERS if each in numbers]

    def held(self, held: type[Held], coin: Coin) -> Held:
        """Return a coin as the app's methods see it."""
        found = held.__new__(held)
        for (name, type_), number in zip(self.types[coin.kind].items(), coin.fields, strict=True):
            value = _constant(type_, number)
            if isinstance(value, Token) and not coin.kind:
                value.ref = self.layout.kinds[0].token(name)
            vars(found)[name] = value
        units_of(found).update(
            {ref: _constant(Number, n) for ref, n in zip(self._tokens, coin.holds, strict=True)}
        )
        units_of(found)[SATS] += CARRIER
        return found

    def now(self, state: State) -> State:
        """Return the state that users see in this block, after the app's `before()` has run."""
        if sum("before" in vars(base) for base in self.app.__mro__) == 1:
            return state  # the app does not override the hook
        if state not in self._now:
            call = PlainCall(Given(self, Deed(None), state))
            try:
                call.run(STATE)
                self._now[state] = replace(state, pool=self._read(call.live[0]))
            except (RefusedHere, Unsatisfied, InvalidInput):
                self._now[state] = state  # nobody can use the app now: show the stored state
        return self._now[state]

    def place(self, token: object) -> int:
        """Return a token's index in `Coin.holds`. Raises `InvalidInput` for an unknown token."""
        if isinstance(token, Sats):
            return len(self.units) - 1
        if not isinstance(token, int) or token not in self.tokens:
            raise InvalidInput(f"{token!r:.60} is not a token of {self.app.__name__}")
        return 1 + self.tokens.index(token)

    def shown(self, type_: FieldClass, number: int) -> int:
        """Return a field's value. An owner, a token or a key is returned as `Named`."""
        if type_ is Condition:
            return bool(number)
        if type_ is Signed:
            return loaded(Signed, number)
        if type_ is Text:
            return PlainText(text_of(number))
        known = (*OWNERS, *self.tokens, *self.keys) if issubclass(type_, Id) else ()
        return next((each for each in known if each == number), number)

    def act(self, deed: Deed, state: State | None) -> Done:
        """Carry out a deed. Raises `Refusal` if the app forbids it, or the sender lacks shares."""
        if not deed.action:
            assert state is not None
            height = state.height + deed.blocks
            return Done(replace(state, height=height, prices=deed.prices), {})
        call = PlainCall(Given(self, deed, state))
        try:
            call.run(deed.action)
            coins = [self._read(coin) for coin in call.live]
        except RefusedHere as exc:
            raise Refusal(exc.message, exc.file, exc.line) from None
        except Unsatisfied as exc:
            raise Refusal(str(exc), exc.file, exc.line, _distance(exc.values)) from None
        except AssertionError as exc:
            frame, line = list(traceback.walk_tb(exc.__traceback__))[-1]
            raise Refusal(str(exc), frame.f_code.co_filename, line) from None
        except InvalidInput as exc:  # a number that does not fit, or a misuse
            raise Refusal(str(exc)) from exc
        return self._settled(deed, state, call, coins)

    def _read(self, coin: Held) -> Coin:
        kind = self.layout.number(type(coin))
        return Coin(kind, tuple(each.value for each in elements_of(coin)), self._holds(coin))

    def _holds(self, coin: Held) -> tuple[int, ...]:
        *units, sats = (units_of(coin).get(ref, NOTHING).element.value for ref in self._tokens)
        return (*units, sats - CARRIER)

    def _settled(
        self, deed: Deed, state: State | None, call: PlainCall, coins: Sequence[Coin]
    ) -> Done:
        """Return a run's result. The sender gets or pays whatever balances inputs and outputs."""
        assert deed.by is not None
        gets: dict[int, list[int]] = defaultdict(lambda: [0] * len(self._tokens))
        mine = gets[deed.by]
        for coin, sign in [*((c, 1) for c in call.spent), *((c, -1) for c in coins)]:
            for i, number in enumerate(coin.holds):
                mine[i] += sign * number
        for to, units in call.paid:
            if not to.field.value:
                raise Refusal("the action would pay NOBODY, who has no address")
            for ref, paid in units.items():
                i = self._tokens.index(ref)
                gets[to.field.value][i] += paid.element.value
                mine[i] -= paid.element.value
        answered = tuple(map(self._holds, call.answered))
        for left, back in zip(escrows(deed), answered, strict=True):
            for i, given in enumerate(left.holds):
                gets[left.owner][i] += back[i] - given
                mine[i] += given - back[i]
        mine[0] += as_number(call.minted).element.value - as_number(call.burned).element.value
        before = {} if state is None else state.got
        got = dict(before)
        for who, numbers in gets.items():
            had = before.get(who, (0,) * len(numbers))
            got[who] = tuple(a + b for a, b in zip(had, numbers, strict=True))
        if got[deed.by][0] < 0:
            raise Refusal(f"{deed.by} has too few shares")
        pool, *others = sorted(coins, key=lambda coin: coin.kind)
        if state is None:
            after = State(self.first_block, pool, tuple(others), got)
        else:
            spent = set(map(id, call.spent))
            stay = [coin for coin in state.coins if id(coin) not in spent]
            after = replace(state, pool=pool, coins=(*stay, *others), got=got)
        for place, token in enumerate(self.tokens, 1):
            if sum(coin.holds[place] for coin in (after.pool, *after.coins)) > MAX_AMOUNT:
                raise Refusal(f"no token has so many units: {token} would exceed 2^64 - 1")
        flows = {who: tuple(numbers) for who, numbers in gets.items()}
        return Done(after, flows, answered, tuple(call.recorded.events), call.recorded.has_found)


def _constant(type_: FieldClass, number: int) -> Any:
    return _number(number) if type_ is Number else type_.read(Field.constant(number))


@lru_cache(1 << 14)
def _number(number: int) -> Number:
    """Return a constant. It is cached, because the same few numbers are used again and again."""
    return as_number(number)
