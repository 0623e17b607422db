"""Simulates an app and its users in plain numbers, without a network, proofs or keys.

The app's methods run on `PlainApp`, so they compute the same numbers as the circuits. Users have
unlimited tokens and sats, but only those shares (units of the app's own token) that they got from
the app.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from operator import add
from typing import Any, NamedTuple, Self

from grail.contract import source
from grail.contract.abi.scalars import get_scalar
from grail.contract.audit.messages import SIGNER, MessageArgument, SimulatedSigned
from grail.contract.bytes32.traced import Bytes32, constant_number
from grail.contract.call import DEPLOY, STATE
from grail.contract.declarations.list_parameters import Items, ListType
from grail.contract.escrow import escrows_of
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import Packed
from grail.contract.held import (
    SATS,
    FieldClass,
    Pooled,
    coins_of,
    fields_of,
    find_app_field_for_coin,
)
from grail.contract.language.texts import MAX_LONG_TEXT
from grail.contract.maps.hashes import Note
from grail.contract.maps.journal import EventShape, Numbers
from grail.contract.plain import refusal
from grail.contract.plain.app import PlainApp
from grail.contract.plain.around import CallContext, PendingPayments
from grail.contract.plain.brought import PlainPrice
from grail.contract.plain.call import PlainCall
from grail.contract.plain.coins import ESCROW
from grail.contract.plain.coins import Coin as Coin  # noqa: PLC0414 -- exports it
from grail.contract.plain.maps import Content, get_map_reads, get_map_writes
from grail.contract.plain.messages import is_used_message
from grail.contract.plain.stored import apply_map_writes
from grail.contract.pooled_compiler import trace_if_needed
from grail.contract.price import UNIT, WRONG_ORACLE, Price
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.secret import Secret
from grail.contract.signed.keys import PublicKey
from grail.contract.signed.parameter import MessageType
from grail.contract.values import (
    BIAS,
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
    text_number,
)
from grail.errors import InvalidInput, RefusalKind
from grail.zk import location
from grail.zk.refusal_kinds import classify_rule_message

PEOPLE = ("alice", "bob", "carol", "dave")
"""The users of the app. alice deploys the app."""

OTHER_TOKENS = ("GOLD", "SALT", "IRON")
"""The tokens that users bring to an app with coins of any token."""

UNTRUSTED_KEY = 99
"""The key of an oracle or a signer that the simulated app does not trust."""


class NamedId(int):
    """An integer that stands for an owner, a token or a key, and prints as its name."""

    name: str

    def __new__(cls, number: int, name: str) -> Self:
        """Create an id that compares like its number."""
        instance = super().__new__(cls, number)
        instance.name = name
        return instance

    def __repr__(self) -> str:
        return self.name

    __str__ = __repr__


class NamedValue(NamedId):
    """The stored number of a member, a record or an `X | None`. Invariants see `decoded`."""

    decoded: object


class AppOwner(NamedId):
    """An app as an owner."""


APP = AppOwner(150, "the app")
"""The audited app as an owner."""

OWN_TOKEN = NamedId(200, "shares")


class NamedText(NamedId):
    """The number of a text. It equals the text too, so that invariants can compare with a `str`."""

    text: str

    def __new__(cls, text: str) -> Self:
        """Raises `InvalidInput` for a text that is too long."""
        instance = super().__new__(cls, text_number(text, MAX_LONG_TEXT), repr(text))
        instance.text = text
        return instance

    def __eq__(self, other: object) -> bool:
        return self.text == other if isinstance(other, str) else int(self) == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self.text)


class NamedBytes(NamedId):
    """The number of a `Bytes32`. It equals its bytes too, and its name is their Python."""

    def __bytes__(self) -> bytes:
        return self.to_bytes(32)

    def __eq__(self, other: object) -> bool:
        return (bytes(self) if isinstance(other, bytes) else int(self)) == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(bytes(self))


def _hash_chain(byte: int) -> Iterator[NamedBytes]:
    raw = bytes([byte]) * 32
    name = f"bytes([{byte}] * 32)"
    for _ in range(3):
        yield NamedBytes(int.from_bytes(raw), name)
        raw = hashlib.sha256(raw).digest()
        name = f"grail.sha256({name})"


HASH_CHAINS = tuple(tuple(_hash_chain(byte)) for byte in (0, 1, 255))
"""The values of type `Bytes32` that users choose: a preimage, its hash, and the hash of that."""

_NAMED_BYTES = {int(each): each for chain in HASH_CHAINS for each in chain}


def decode_named_bytes(number: int) -> NamedBytes:
    """Return the `Bytes32` for a stored number."""
    value = _NAMED_BYTES.get(number)
    return NamedBytes(number, f'bytes.fromhex("{number:064x}")') if value is None else value


OWNERS = tuple(NamedId(101 + i, name) for i, name in enumerate(PEOPLE))

KEYS = tuple(NamedId(401 + i, f"{name}'s key") for i, name in enumerate(PEOPLE))
"""The key with which each of `OWNERS` signs messages."""


def get_owner_name(number: int) -> str:
    """Return the name of an owner, or "nobody" for a number that is not in `OWNERS`."""
    return next((owner.name for owner in OWNERS if owner == number), "nobody")


class NumberedNote(Note):
    """A note that simulated users choose. It prints as its number."""

    def __repr__(self) -> str:
        return f"note {self.secret}"


@dataclass(frozen=True, slots=True)
class InitialEntries:
    """The entries that the deployer gives to a map. `text` shows them in a report."""

    content: Content
    text: str


@dataclass(frozen=True, slots=True)
class PriceArgument:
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
class OtherCoinRef:
    """Identifies a coin of the app in a field."""

    field: str
    ref: CoinRef


class OtherDeployment(NamedId):
    """The value of a field that names an app: that app's token, its chain and its deployment."""

    chain: AuditChain
    step: StepInput


class OtherState(NamedTuple):
    """The app in a field."""

    chain: AuditChain
    state: AuditState


@dataclass(frozen=True, slots=True)
class EscrowArgument:
    """An escrow that a user leaves for an action, such as an order.

    `holds` has amounts in the order of `Coin.holds`. `numbers` are the fields of the escrow.
    `placed_by` has placed it in the name of its `owner`, if that was not the owner himself.
    """

    owner: NamedId
    holds: tuple[int, ...]
    numbers: tuple[int, ...]
    placed_by: NamedId | None = None


Value = (
    int
    | PriceArgument
    | MessageArgument
    | Secret
    | Note
    | InitialEntries
    | CoinRef
    | OtherCoinRef
    | EscrowArgument
    | tuple[Any, ...]
    | list[Any]
)
"""An argument. A list parameter has a list; several coins or escrows are a tuple."""


# Nobody changes a `StepInput`, a `AuditState` or a `StepResult`. A frozen class would be four times slower to make.


@dataclass(slots=True)
class StepInput:
    """One step: somebody calls an action. If `action` is empty, time passes and prices change.

    The app sees a height that is `late` blocks older than the newest height. While time passes,
    other apps may pay the app `incoming`, in the order of `Coin.holds`.
    """

    sender: NamedId | None
    action: str = ""
    args: Mapping[str, Value] = field(default_factory=dict)
    blocks: int = 0
    prices: Mapping[str, int] = field(default_factory=dict)
    late: int = 0
    incoming: Numbers = ()


@dataclass(slots=True, eq=False)
class AuditState:
    """The app at one point in time. `pool` is its main coin. States are compared by identity.

    `net_flows` has what each person has got from the app so far, minus what that person has paid. The
    numbers are in the order of `Coin.holds`. If the pool has owners, `traded` has the part of `net_flows`
    from trades, which are calls whose sender both pays and gets. `messages` has the signed messages
    that have had an effect, once for each time.
    """

    height: int
    pool: Coin
    coins: tuple[Coin, ...] = ()
    net_flows: Mapping[int, Numbers] = field(default_factory=dict)
    prices: Mapping[str, int] = field(default_factory=dict)
    maps: Sequence[Content] = ()
    traded: Mapping[int, Numbers] = field(default_factory=dict)
    messages: tuple[MessageArgument, ...] = ()
    others: Mapping[str, OtherState] = field(default_factory=dict)
    waiting: PendingPayments = field(default_factory=dict)
    in_a_row: Mapping[int, Numbers] | None = field(default=None, init=False)
    """By the last sender, what he has got since a block has passed or somebody else has called."""
    seen: tuple[AuditChain, AuditState] | None = field(default=None, init=False, repr=False)
    """The last result of `AuditChain.get_visible_state`."""
    view: Any = field(default=None, init=False, repr=False)
    """The last result of `views.get_state_view`."""

    def at(self, height: int, prices: Mapping[str, int] | None = None) -> AuditState:
        """Return the same state at another height, and perhaps with other prices."""
        prices = self.prices if prices is None else prices
        rest = self.maps, self.traded, self.messages, self.others, self.waiting
        return AuditState(height, self.pool, self.coins, self.net_flows, prices, *rest)

    def other(self, name: str) -> OtherState:
        """Return the app in a field, at this state's height."""
        chain, state = self.others[name]
        return OtherState(chain, state if state.height == self.height else state.at(self.height))


@dataclass(slots=True)
class SearchNode:
    """A state, and the steps that led to it."""

    state: AuditState
    step: StepInput
    before: SearchNode | None
    mark: tuple[object, ...] = ()
    """A summary of the node: which actions were called, which deadlines have passed, and the
    app's boolean fields. The search stores one node for each summary."""
    depth: int = 0

    def list_steps(self) -> list[StepInput]:
        """Return all steps, beginning with the deployment."""
        return [*(self.before.list_steps() if self.before else ()), self.step]

    def list_states(self) -> list[AuditState]:
        """Return the state after each step."""
        return [*(self.before.list_states() if self.before else ()), self.state]


def iter_coin_refs(step: StepInput) -> Iterator[CoinRef]:
    """Yield the references to the coins that a step takes, in order."""
    for value in step.args.values():
        if isinstance(value, CoinRef):
            yield value
        elif isinstance(value, tuple):
            yield from (item for item in value if isinstance(item, CoinRef))


def list_escrows(step: StepInput) -> list[EscrowArgument]:
    """Return the escrows that a step takes, in order."""
    values = (v if isinstance(v, tuple) else (v,) for v in step.args.values())
    return [item for value in values for item in value if isinstance(item, EscrowArgument)]


class StepRejected(Exception):
    """The app refuses a call. `sides` are the two numbers of the comparison that failed, if any."""

    def __init__(
        self, message: str, file: str = "", line: int = 0, sides: Sequence[int] = ()
    ) -> None:
        self.message = message
        self.file = file
        self.line = line
        self.sides = sides

    def __str__(self) -> str:
        return str(location.unsatisfied(self.message, self.file, self.line, {}).args[0])

    @property
    def difference(self) -> int | None:
        """The left side of the failed comparison minus its right side."""
        return self.sides[0] - self.sides[1] if len(self.sides) == 2 else None

    @property
    def distance(self) -> float:
        """How far the failed comparison is from holding: from 0 to 1, which also means unknown."""
        difference = self.difference
        size = 0 if difference is None else abs(self.sides[0]) + abs(self.sides[1])
        return abs(difference or 0) / size if size else 1.0

    @property
    def is_overflow(self) -> bool:
        """Whether a number was too large for its field, or for the circuit."""
        return classify_rule_message(self.message) is RefusalKind.OVERFLOW


@dataclass(slots=True)
class StepResult:
    """The result of a step: the new state, and what each person got.

    `paid` has the payment to the owner of each escrow, in the order of the escrows. All amounts are
    in the order of `Coin.holds`. `found_in_map` says whether the call found a key in a map. `taken`
    and `left` are the guarded coins that the call took, and those that it left. `messages` are the
    signed messages that it read.

    Only a `ChainOfApps` sets the rest. `sent` has each payment's owner, token and units. If the
    step called another app, `other` is its result there, and `other_flows` has what the sender got.
    """

    state: AuditState
    gets: Mapping[int, Numbers]
    paid: tuple[Numbers, ...] = ()
    events: Sequence[tuple[EventShape, Numbers]] = ()
    found_in_map: bool = False
    taken: Sequence[Coin] = ()
    left: Sequence[Coin] = ()
    messages: Sequence[MessageArgument] = ()
    sent: Sequence[tuple[int, int, int]] = ()
    other: StepResult | None = None
    other_flows: Numbers = ()


class _SimulatedPrice(PlainPrice):
    """A simulated price: it carries its signer's key instead of a signature."""

    def check_signature(self, key: int, _: int) -> None:
        if key != self.parts["key"]:
            raise refusal.Refusal(WRONG_ORACLE)


Reader = Callable[[Any, Any, int], Any]
"""Makes an argument of `PlainApp.run` from a step's value, the state and the app's height."""


class AuditChain:
    """A simulated chain with one app, on which steps are executed."""

    first_block = 1_000
    others: Mapping[str, Sequence[AuditChain]] = {}
    """For each field that names an app, the chains on which that app may be deployed."""
    shares: NamedId | None = None
    """For the app in a field, its own token."""
    generator: Any = None
    """For the app in a field, its `Players`. They are slow to make."""

    def __init__(
        self,
        app: type[Pooled],
        original: AuditChain | None = None,
        tokens: Sequence[NamedId] | None = None,
        own_token: NamedId = OWN_TOKEN,
    ) -> None:
        """If the app is a copy that lacks a rule, `original` is the chain of the original."""
        trace_if_needed(app)
        self.app = app
        self.plain = PlainApp(app, prices=_SimulatedPrice, messages=SimulatedSigned)
        if original is not None:  # it would be slow to trace each copy
            self.plain.divisions = original.plain.divisions
        self.layout = self.plain.layout
        self.token = own_token
        self.owner = APP
        if own_token is not OWN_TOKEN:
            self.owner = AppOwner(10_000 + own_token, own_token.name)
        self.plain.own_token, self.plain.own_address = int(self.token), int(self.owner)
        self.types = [fields_of(each) for each in self.layout.classes]
        self.names = [list(each) for each in self.types]
        own = [name for name, type_ in self.types[0].items() if type_ is Token]
        count = len(own)
        own += [name for name in OTHER_TOKENS if self.layout.any_token]
        self.tokens = tuple(NamedId(201 + i, name) for i, name in enumerate(own))
        if tokens is not None:  # the app in another app's field
            self.tokens = tuple(tokens)
        self.plain.more_tokens = tuple(map(int, self.tokens[count:]))
        self.units = ("shares", *(token.name for token in self.tokens), "sats")
        """What each number of `Coin.holds` counts."""
        keys = [name for name, type_ in self.types[0].items() if type_ is OracleKey]
        if not keys and any(OracleKey in each.values() for each in self.types):
            keys = ["an oracle", "another oracle"]  # each coin names its own
        self.keys = tuple(NamedId(301 + i, name) for i, name in enumerate(keys))
        ids = {Owner: OWNERS, Token: self.tokens, OracleKey: self.keys, PublicKey: KEYS}
        self.id_types: Mapping[int, type] = {each: type_ for type_ in ids for each in ids[type_]}
        self.places = self.plain.build_token_slots([*map(int, self.tokens[:count])])
        self.zero_amounts = (0,) * len(self.units)
        self.view_calls = 0
        """How often invariants have run the app's own code: a view method, or an action."""
        self.views: dict[int, Any] = {}
        """The subclass of `View` for each kind of coin."""
        self.named = {each: each for each in self.id_types}
        self.named |= {self.owner: self.owner, self.token: self.token}
        self._place_of = {token: at for at, token in enumerate([self.token, *self.tokens, SATS])}
        self._serials = [each.index("serial") if "serial" in each else 0 for each in self.names]
        self._owners, self._signed = (
            self._find_field_indexes(Owner),
            self._find_field_indexes(Signed),
        )
        self._has_before = sum("before" in vars(base) for base in app.__mro__) > 1
        self._readers = {
            name: [(each, self._make_reader(hint)) for each, hint in method.types.items()]
            for name, method in self.plain.methods.items()
        }

    def _find_field_indexes(self, type_: type) -> list[list[int]]:
        return [
            [index for index, t in enumerate(fields.values()) if t is type_]
            for fields in self.types
        ]

    @cached_property
    def used_names(self) -> set[str]:
        """The names that the app's actions, view methods and hooks use, at any depth."""
        methods = {*self.plain.methods, *source.APP_HOOKS}
        called = self.layout.code.find_called_functions(*methods)
        return methods.union(*(summarize_bytecode(each.__code__).names for each in called))

    def get_parameters(self, method: Callable[..., object]) -> Mapping[str, type]:
        """Return the parameters of an action or of `start`, with their types."""
        return self.plain.methods[DEPLOY if method.__name__ == "start" else method.__name__].types

    def types_of(self, action: str) -> Mapping[str, type]:
        """Return the parameters of an action, also of one like `pair.sell`, with their types."""
        name, _, rest = action.partition(".")
        return self.others[name][0].types_of(rest) if rest else self.plain.methods[name].types

    def build_context(self, _: AuditState) -> CallContext | None:
        """Return what the app finds beside its own coins."""
        return None

    def get_number_type(self, step: StepInput, name: str) -> type[Number]:
        """Return the type of a step's argument if it is `U128` or `I64`, else `Number`."""
        type_ = self.types_of(step.action).get(name) or self.types[0].get(name)
        return type_ if type_ is Wide or type_ is Signed else Number

    def decode_fields(self, coin: Coin) -> list[int]:
        """Return a coin's fields as the app's methods see them: an `I64` may be negative."""
        fields = [*coin.fields]
        for index in self._signed[coin.kind]:
            fields[index] -= BIAS
        return fields

    def get_coin(self, state: AuditState, ref: CoinRef) -> Coin:
        """Return the coin that a reference names. Raises `StepRejected` if there is none."""
        kind = ref.kind
        index = self._serials[ref.kind]
        for coin in state.coins:
            if coin.kind == kind and coin.fields[index] == ref.serial:
                return coin
        raise StepRejected(f"there is no {self.layout.classes[ref.kind].__name__} {ref.serial}")

    def get_serial(self, coin: Coin) -> int:
        """Return a coin's serial number."""
        return coin.fields[self._serials[coin.kind]]

    def list_owners(self, coin: Coin) -> list[NamedId]:
        """Return the users who are in a coin's fields of type `Owner`."""
        if self.layout.forms:
            numbers = [*_find_owners(self.types[coin.kind].values(), coin.fields)]
            return [*filter(numbers.__contains__, OWNERS)]
        if not (places := self._owners[coin.kind]):
            return []
        numbers = [*map(coin.fields.__getitem__, places)]
        return [*filter(numbers.__contains__, OWNERS)]

    def get_visible_state(self, state: AuditState) -> AuditState:
        """Return the state that users see in this block, after the app's `before()` has run."""
        if not self._has_before:
            return state
        if state.seen is None or state.seen[0] is not self:
            try:
                context, maps = self.build_context(state), state.maps
                tx = self.plain.run(
                    STATE, state.pool, (), maps, height=state.height, around=context
                )
            except (refusal.Refusal, InvalidInput):
                return state  # nobody can use the app now: show the stored state
            seen = state.at(state.height)
            seen.pool, seen.maps = tx.after[0], state.maps and _apply_map_writes(state.maps, tx)
            state.seen = self, seen
        return state.seen[1]

    def get_token_index(self, token: object) -> int:
        """Return a token's index in `Coin.holds`. Raises `InvalidInput` for an unknown token."""
        try:
            return self._place_of[token]
        except (KeyError, TypeError):
            raise InvalidInput(f"{token!r:.60} is not a token of {self.app.__name__}") from None

    def decode_value(self, type_: FieldClass, number: int) -> Any:
        """Return a field's value. An owner, a token or a key is returned as `NamedId`."""
        if type_ is Number:
            return number
        if type_ is Condition:
            return bool(number)
        if type_ is Signed:
            return number - BIAS
        if type_ is Bytes32:
            return decode_named_bytes(number)
        if issubclass(type_, Choice):
            return type_.member_at(number)
        if issubclass(type_, Packed):
            parts = [*map(self.decode_value, type_.PARTS.values(), type_.ABI.numbers(number))]
            return type_.record(parts) if type_.RECORD else parts[1] if parts[0] else None
        if issubclass(type_, Text):
            return NamedText(get_scalar(type_.__name__).to_python(number))
        return self.named.get(number, number) if issubclass(type_, Id) else number

    def encode_value(self, type_: Any, value: Any) -> int:
        """The reverse of `decode_value`."""
        if isinstance(value, NamedValue) or not issubclass(type_, Choice | Packed):
            return int(value) + BIAS * (type_ is Signed)
        if issubclass(type_, Choice):
            return int(type_.number_of(value))
        parts = type_.parts_of(value)
        return (
            int(type_.ABI.joined(map(self.encode_value, type_.PARTS.values(), parts)))
            if parts
            else 0
        )

    # ---- one step

    def execute(self, step: StepInput, state: AuditState | None) -> StepResult:
        """Execute a step. Raises `StepRejected` if the app forbids it or the sender lacks shares."""
        if step.sender is None:
            assert state is not None
            return StepResult(state.at(state.height + step.blocks, step.prices), {})
        state = state or self.build_initial_state(step)
        height = state.height - step.late
        arguments = self.encode_arguments(step, state)
        context = self.build_context(state)
        try:
            tx = self.plain.run(
                step.action,
                state.pool,
                arguments,
                state.maps,
                height=height,
                sender=step.sender,
                around=context,
            )
        except refusal.Refusal as exc:
            sides = exc.compared[::2] if exc.compared else exc.values.values()
            raise StepRejected(exc.message, *exc.place, [*map(int, sides)]) from None
        except InvalidInput as exc:  # a misuse
            raise StepRejected(str(exc)) from exc
        except (AttributeError, TypeError) as exc:
            if "None" not in str(exc):
                raise
            raise StepRejected(str(exc)) from exc  # the rule that is left out was a test for None
        return self._settle_call(step, step.sender, state, tx)

    def build_initial_state(self, step: StepInput) -> AuditState:
        """Return the state in which a deployment runs `start`."""
        arguments: Mapping[str, Any] = step.args
        fields = {
            name: int(arguments[name]) + BIAS * (type_ is Signed)
            for name, type_ in self.types[0].items()
            if name in arguments
        }
        maps = [
            arguments[app_map.name].content if app_map.of.is_given else {}
            for app_map in self.plain.maps
        ]
        return AuditState(
            self.first_block, self.plain.build_initial_utxo(fields, self.first_block), maps=maps
        )

    def encode_arguments(self, step: StepInput, state: AuditState) -> list[Any]:
        """Return a step's arguments in the form of `PlainApp.run`. Raises `StepRejected`."""
        values = step.args
        height = state.height - step.late
        if state.coins and len(coins := [*iter_coin_refs(step)]) > 1 and len({*coins}) < len(coins):
            raise StepRejected("one coin is given twice")
        return [read(values[name], state, height) for name, read in self._readers[step.action]]

    def _make_list_reader(self, list_type: ListType) -> Reader:
        parts = [
            self._make_reader(bool if type_ is Condition else type_) for type_ in list_type.parts
        ]

        def read(items: Sequence[Any], state: AuditState, height: int) -> Items:
            if len(items) not in list_type.lengths:  # an invariant may ask about any list
                raise StepRejected(f"a list must have {list_type.length_text}")
            rows = (zip(parts, list_type.split_item(item), strict=True) for item in items)
            return Items(tuple(tuple(part(n, state, height) for part, n in row) for row in rows))

        return read

    def _make_message_reader(self, message_type: MessageType) -> Reader:
        parts = [
            self._make_reader(bool if type_ is Condition else type_) for type_ in message_type.parts
        ]

        def read(message: MessageArgument, state: AuditState, height: int) -> dict[str, int]:
            fields = zip(message_type.shape.names, parts, message.values, strict=True)
            return {name: part(n, state, height) for name, part, n in fields} | {
                SIGNER: message.key
            }

        return read

    def _make_reader(self, hint: Any) -> Reader:
        if isinstance(hint, MessageType):
            return self._make_message_reader(hint)
        if isinstance(hint, ListType):
            return self._make_list_reader(hint)
        if escrow_types := escrows_of(hint):
            if hint is escrow_types[0]:
                return lambda escrow, *_: _encode_escrow(escrow)
            return lambda items, *_: [*map(_encode_escrow, items)]
        if kinds := coins_of(hint):
            if find_app_field_for_coin(self.app, kinds[0]):
                return lambda coin, state, _: _get_other_coin(state, coin)
            if hint in kinds:
                return lambda ref, state, _: self.get_coin(state, ref)
            return lambda items, state, _: [self.get_coin(state, ref) for ref in items]
        if issubclass(hint, Price):
            return _encode_price
        if issubclass(hint, Secret | Note):
            return lambda parts, *_: parts
        if issubclass(hint, Choice | Packed):
            return lambda value, *_: self.encode_value(hint, value)
        if hint is Bytes32:
            return lambda value, *_: constant_number(
                bytes(value) if isinstance(value, NamedBytes) else value
            )
        if hint is bool:
            return _make_number_reader(range(2))
        if hint is int or issubclass(hint, Number):
            return _make_number_reader(getattr(hint, "RANGE", Number.RANGE))
        return lambda value, *_: int(value)

    def _settle_call(
        self, step: StepInput, sender: NamedId, state: AuditState, tx: PlainCall
    ) -> StepResult:
        """Return a run's result. The sender gets or pays whatever balances inputs and outputs."""
        if tx.moved is not None and not any(each.callee.new for each in tx.called):
            raise StepRejected("the call moves a token that the audit's users do not have")
        sender_flows = tuple(tx.gets())
        if tx.moved is not None:  # a child's shares, which nobody uses later
            sender_flows = (*sender_flows[: len(self.units) - 1], sender_flows[-1])
        gets: dict[int, Numbers] = {sender: sender_flows}
        paid: tuple[Numbers, ...] = ()
        for to, place, amount in tx.paid:
            if not to:
                raise StepRejected("the action would pay NOBODY, who has no address")
            self._add_flows(
                gets, to, [amount * (index == place) for index in range(len(sender_flows))]
            )
        if tx.escrows:
            paid = tuple(each.holds for each in tx.payouts)
            for escrow, payout in zip(list_escrows(step), paid, strict=True):
                self._add_flows(gets, escrow.owner, [*map(int.__sub__, payout, escrow.holds)])
        net_flows = {**state.net_flows}
        traded = state.traded
        coins = state.coins
        for who, numbers in gets.items():
            net_flows[who] = tuple(map(add, net_flows.get(who, self.zero_amounts), numbers))
        if net_flows[sender][0] < 0 and not isinstance(
            sender, AppOwner
        ):  # an app holds what it pays
            raise StepRejected(f"{sender} has too few shares")
        if self._owners[0] and min(gets[sender]) < 0 < max(gets[sender]):
            self._add_flows(traded := {**traded}, sender, gets[sender])
        main_utxo, *outputs = tx.after
        taken = tx.before[1:]
        if outputs or taken:
            spent = [*map(id, taken)]
            outputs.sort(key=lambda coin: coin.kind)
            coins = (*(coin for coin in coins if id(coin) not in spent), *outputs)
        for place, token in enumerate(self.tokens if coins else (), 1):
            grows = sender_flows[place] < 0 or paid
            if grows and sum(coin.holds[place] for coin in (main_utxo, *coins)) > MAX_AMOUNT:
                raise StepRejected(f"no token has so many units: {token} would exceed 2^64 - 1")
        maps = state.maps
        found_in_map = False
        if maps:
            maps = _apply_map_writes(maps, tx)
            found_in_map = any(any(get_map_reads(each).values()) for each in tx.maps)
        used: Any = [
            step.args[name] for name, each in tx.arguments.items() if is_used_message(each)
        ]
        after = AuditState(
            state.height, main_utxo, coins, net_flows, state.prices, maps, traded, state.messages
        )
        after.others, after.waiting = state.others, state.waiting
        earlier = state.in_a_row and state.in_a_row.get(sender)
        after.in_a_row = {
            sender: tuple(map(add, earlier, gets[sender])) if earlier else gets[sender]
        }
        if used and (
            any(map(any, gets.values()))
            or self._snapshot_storage(state) != self._snapshot_storage(after)
        ):
            after.messages = (*state.messages, *used)
            after.seen = None
        return StepResult(after, gets, paid, tx.events, found_in_map, taken, outputs, used)

    def _snapshot_storage(self, state: AuditState) -> object:
        """Return what the app stores, without what each call changes."""
        now = self.get_visible_state(state)
        fields = zip(self.names[0], now.pool.fields, strict=True)
        return [n for name, n in fields if name != "last_block"], sorted(now.coins), [*now.maps]

    def _add_flows(self, sums: dict[int, Numbers], owner: int, amounts: Sequence[int]) -> None:
        sums[owner] = tuple(map(add, sums.get(owner, self.zero_amounts), amounts))


def _apply_map_writes(maps: Sequence[Content], tx: PlainCall) -> Sequence[Content]:
    """Return the maps after a call. A map that it has not written stays the same object."""
    if not any(writes := [*map(get_map_writes, tx.maps)]):
        return maps
    return [
        apply_map_writes(old, new) if new else old for old, new in zip(maps, writes, strict=True)
    ]


def _get_other_coin(state: AuditState, coin: OtherCoinRef) -> Coin:
    chain, other = state.others[coin.field]
    return chain.get_coin(other, coin.ref)


def _encode_escrow(escrow: EscrowArgument) -> Coin:
    return Coin(ESCROW, escrow.numbers, escrow.holds)


def _encode_price(quote: PriceArgument, _: object, height: int) -> dict[str, int]:
    value = quote.value
    signed_height = max(0, height - quote.age)
    return {"value": value, "one": value, "other": value, "at": signed_height, "key": quote.key}


def _make_number_reader(allowed: range) -> Reader:
    minimum = allowed.start
    end = allowed.stop

    def read(value: int, _state: object, _height: int) -> int:
        if not minimum <= value < end:  # an invariant may ask about any number
            raise StepRejected("an argument is out of the range of its type")
        return int(value) - minimum

    return read


def _find_owners(types: Iterable[Any], numbers: Iterable[int]) -> Iterator[int]:
    for type_, number in zip(types, numbers, strict=True):
        if type_ is Owner:
            yield number
        elif issubclass(type_, Packed):
            yield from _find_owners(type_.PARTS.values(), type_.ABI.numbers(number))
