"""`PlainApp`: an app's class, ready to run as plain Python on coins that are given as numbers."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import IntFlag
from functools import cached_property, partial
from itertools import chain
from operator import call
from typing import Any, NamedTuple, cast

from grail.contract import values
from grail.contract.abi.results import leaves, packed, type_text
from grail.contract.any_token.amounts import Amounts
from grail.contract.bytes32.halves import split
from grail.contract.call import DEPLOY, STATE, check_asserts, checked_result
from grail.contract.debug.printing import quits_debugger
from grail.contract.debug.recorded import Recorded
from grail.contract.debug.replay import Replay
from grail.contract.declarations.list_parameters import ListType
from grail.contract.declarations.methods import getter_of
from grail.contract.declarations.stored_names import stored_name
from grail.contract.escrow import Escrow, escrow_class, escrows_of
from grail.contract.forms.packed import Packed, PlainPacked, unpacked, validate_given
from grail.contract.forms.references import release
from grail.contract.held import (
    FIELD_CLASSES,
    Guarded,
    Layout,
    Pooled,
    actions_of,
    apps_of,
    coin_field,
    coins_of,
    is_static,
    parameters,
    questions_of,
)
from grail.contract.interfaces.signatures import children_of, read_into
from grail.contract.interfaces.written_bounds import count_bounds
from grail.contract.maps.removing import maps_in
from grail.contract.other_apps.rules import check_fields
from grail.contract.own_tokens import identity
from grail.contract.plain import brought, edits, interfaces, other_apps
from grail.contract.plain.any_token import AnyPlaces
from grail.contract.plain.around import Around
from grail.contract.plain.call import ANSWERS, PlainCall
from grail.contract.plain.coins import (
    ESCROW,
    Coin,
    Kind,
    Places,
    PlainEscrow,
    PlainHeld,
    PlainPool,
    first_value,
)
from grail.contract.plain.deep_copy import find_duplicates, freeze, list_forms
from grail.contract.plain.divisions import Divisions
from grail.contract.plain.edits import Rules as Rules  # noqa: PLC0414 -- pickles name it here
from grail.contract.plain.field_types import class_of, field_types
from grail.contract.plain.fingerprint import fingerprint
from grail.contract.plain.frozen import Code
from grail.contract.plain.ids import NameOf, unnamed
from grail.contract.plain.maps import Content, MapType, PlainEntries
from grail.contract.plain.messages import PlainSigned
from grail.contract.plain.numbers import defer_arithmetic
from grail.contract.plain.refusal import TOO_MUCH, Refusal, refusal_for
from grail.contract.plain.remembered import Remembered
from grail.contract.signed.parameter import MessageType
from grail.contract.source import library_of
from grail.contract.values import MAX_AMOUNT, in_python
from grail.contract.watching import endless_loops
from grail.contract.watching.mistakes import explain
from grail.protocol.charms.app import script_fe

NO_SENDER = script_fe(b"")
"""What `tx.sender` is in a question."""

_BASES: Mapping[type, type] = {Guarded: PlainHeld, Escrow: PlainEscrow}


class Method(NamedTuple):
    """An action or a question. `own` is the slice of (pool, tx) that its function takes first."""

    function: Callable[..., Any]
    own: slice
    is_action: bool
    types: Mapping[str, Any]
    read: Sequence[Callable[[Any], Any]]


class PlainApp:
    """An app with the rules that its class has now. Later edits of the class do not change it.

    It has no state. `run` takes the app's coins and maps as numbers, and says what they become. An
    argument is its stored number; or `Items`; or a `Coin`, or a sequence of them; or, for a price,
    a message, a secret and a note, its numbers by name.
    """

    own_token = own_address = 0
    """The app's own token, and the app as an owner, if they are known."""
    more_tokens: tuple[int, ...] = ()
    """Tokens that have a place in every coin's `holds`, after those of the pool."""
    action = staticmethod(interfaces.action)
    invoke = staticmethod(interfaces.invoke)
    deploy = staticmethod(interfaces.deploy)
    preimages: brought.Preimages | None = None
    """Where a simulation keeps what the methods have hashed."""

    def __init__(
        self,
        app: type[Pooled] | Rules,
        name_of: NameOf = unnamed,
        prices: type[brought.PlainPrice] = brought.PlainPrice,
        messages: type[PlainSigned] = PlainSigned,
    ) -> None:
        """Owners and tokens print as `name_of` says. `prices` and `messages` check signatures.

        Raises `InvalidInput` for a field or a parameter that no app can have.
        """
        check_asserts()
        then, app = (app, app.app) if isinstance(app, Rules) else (None, app)
        constants = None if then is None else then.constants
        check_fields(app)
        self.apps, self._name_of = apps_of(app), name_of
        own = (each for each in app.__mro__[1:] if each.__module__.startswith("grail.contract."))
        pools: dict[type, type] = {each: PlainPool for each in own if issubclass(each, Pooled)}
        self.layout, self._messages = Layout(app), messages
        read_into(self.layout)
        for enum in self.layout.code.enums:  # also those that only uncopied code reaches
            if issubclass(enum, IntFlag) and not library_of(enum):
                defer_arithmetic(enum)
        self.children = {
            each: PlainApp(each, name_of) for each in children_of(app, self.layout.code)
        }
        """The classes that the app deploys, with the rules that they have now."""
        self.uses_others = bool(self.apps) or self.layout.is_open
        self.bound_counts = count_bounds(self.layout.code.functions) if self.layout.is_open else {}
        same = {each: each for each in self.children}
        self._prices = prices
        left = escrow_class(app)
        maps = maps_in(self.layout).values()
        classes = *self.layout.classes, left, *(of.record for of in maps)
        shallow, frozen = freeze(self.layout, {**_BASES, **pools, **same}, constants, classes)
        self.duplicates = {} if frozen is shallow else find_duplicates(frozen)
        """The classes of which a method can meet both the copy and the original."""
        self.types = field_types(name_of, frozen.copy_of)
        self.kinds = [
            Kind(number, each, frozen.of(each), self.types)
            for number, each in enumerate(self.layout.classes)
        ]
        self.escrow = None if left is None else Kind(ESCROW, left, frozen.of(left), self.types)
        self.maps = [MapType(of, self.types, frozen.of(of.record)) for of in maps]
        self.methods = {DEPLOY: self._method("start", is_action=True)}
        self.methods |= {name: self._method(name, is_action=True) for name in actions_of(app)}
        self.methods |= {name: self._method(name, is_action=False) for name in questions_of(app)}
        getters = {name: getter_of(self.kinds[0].plain, name) for name in dir(app)}
        self.properties = {
            n: Method(get, slice(1), False, {}, ()) for n, get in getters.items() if get
        }
        """Questions that no description has, since they would change the ids of apps."""
        self.code = frozen.code()
        self._digested = self.code if frozen is shallow else shallow.code()
        digest = edits.bytecode_digest(self._digested)
        digest += b"".join(child.rules.code for child in self.children.values())
        endless_loops.count_rounds(frozen.functions)
        self.rules: Rules = Rules(app, frozen.constants, digest, edits.PYTHON)
        if then is not None and then.code != digest:
            has_looks = any(code.has_looks for code in self._codes())
            edits.warn_if_edited(then, self.portable_rules, has_looks=has_looks)
        pool = self.kinds[0]
        self.token_fields = [
            at for at, type_ in enumerate(pool.classes.values()) if type_ is values.Token
        ]
        self.amounts = Amounts.of([stored_name(t) for t in k.classes.values()] for k in self.kinds)
        self._has_before = pool.plain.before is not PlainPool.before
        self._has_wide = self.layout.has_wide
        self.divisions = Divisions(self.layout)
        self._places: dict[tuple[int, ...], Places] = {}
        self._remembered = Remembered(frozen.mutable.values()) if frozen.mutable else None

    def _codes(self) -> Iterator[Code]:
        yield self._digested
        for each in self.children.values():
            yield from each._codes()  # noqa: SLF001 -- the same class

    @cached_property
    def portable_rules(self) -> Rules:
        """The rules for a pickle, which another version of Python may load."""
        return self.rules._replace(syntax=edits.syntax_digest(self._codes()))

    @cached_property
    def fingerprint(self) -> object:
        """Equal for two apps whose methods and constants are. See `plain.fingerprint`."""
        kinds = filter(None, (*self.kinds, self.escrow))
        roots: list[object] = [(each.plain, each.defaults) for each in kinds]
        roots += map(cast(Any, self.types).copy_of, list_forms(self.layout))
        own = fingerprint(roots, self.code, self.layout.classes)
        return own, [child.fingerprint for child in self.children.values()]

    @cached_property
    def others(self) -> Mapping[str, PlainApp]:
        """The classes of the app fields, ready to run. A simulation has deployed ones instead."""
        return {field: PlainApp(app, self._name_of) for field, app in self.apps.items()}

    def _method(self, name: str, *, is_action: bool) -> Method:
        app = self.layout.app
        types = dict(parameters(getattr(app, name), app))
        own = slice(is_static(app, name), 1 + is_action)
        read = [*map(self._reader, types, types.values())]
        function = getattr(self.kinds[0].plain, name)
        return Method(function, own, is_action, types, read)

    def _reader(self, name: str, hint: Any) -> Callable[[Any], Any]:
        if field := coin_field(self.layout.app, hint):
            return partial(other_apps.other_coin, field, name)
        if isinstance(hint, ListType):
            return lambda items: hint.made(items.rows, self._argument)
        if isinstance(hint, type) and issubclass(hint, Packed):
            return partial(self._argument, hint)
        if isinstance(hint, MessageType):
            return partial(self._messages, hint, self.types)
        if left := escrows_of(hint):
            return self._take_escrow if hint is left[0] else partial(_each, list, self._take_escrow)
        if several := coins_of(hint):
            return self._take if hint in several else partial(_each, tuple, self._take)
        if hint in FIELD_CLASSES:
            return self.types[FIELD_CLASSES[hint]].read
        reader: Callable[[Any], Any] = brought.reader_of(hint, self._prices)
        return reader

    def _argument(self, type_: type, number: int) -> Any:
        return unpacked(self.types[type_].read(number), is_argument=True)

    def _validate_fields(self, pool: Coin) -> None:
        kind = self.kinds[0]
        for (name, type_), number in zip(kind.classes.items(), pool.fields, strict=True):
            if issubclass(type_, Packed) and name not in kind.defaults:
                validate_given(PlainPacked(type_, number))

    def _take(self, coin: Coin) -> Any:
        tx = in_python.get()
        found = self.kinds[coin.kind].opened(coin, tx.places)
        tx.before.append(coin)
        tx.live.append(found)
        tx.ever.append(found)
        return found

    def _take_escrow(self, coin: Coin) -> Any:
        assert self.escrow is not None
        tx = in_python.get()
        tx.escrows = [*tx.escrows, coin]
        tx.answered.append(self.escrow.opened(coin, tx.places))
        return tx.answered[-1]

    def places(self, pool: Coin, own: int = 0) -> Places:
        """Return the places of the tokens that a pool names. `own` replaces `own_token`."""
        tokens = own, *map(pool.fields.__getitem__, self.token_fields)
        if (found := self._places.get(tokens)) is None:
            found = self._places[tokens] = self.places_of(tokens[1:], own)
        return found

    def places_of(self, tokens: Sequence[int], own: int = 0) -> Places:
        """Return the places for a pool that names these tokens."""
        own, holds_own = own or self.own_token, self.layout.holds_own
        read = [*map(self.types[values.Token].read, (*tokens, *self.more_tokens))]
        if self.layout.any_token:
            return AnyPlaces(read, self.amounts, own, holds_own=holds_own)
        return Places(read, own if holds_own else None)

    def first_pool(self, given: Mapping[str, int], height: int) -> Coin:
        """Return the pool before `start`. `given` has the stored numbers of its open fields."""
        pool = self.kinds[0]
        fields = {
            name: first_value(type_, pool.defaults[name]) if name in pool.defaults else 0
            for name, (_, type_) in pool.fields.items()
        }
        fields |= {
            name: given[name] for name in pool.names if name not in pool.defaults and name in given
        }
        numbers = tuple({**fields, "last_block": height}.values())
        return Coin(0, numbers, (0,) * (self.amounts.width + len(self.more_tokens)))

    def run(
        self,
        name: str,
        pool: Coin,
        arguments: Sequence[Any] = (),
        maps: Sequence[Content] = (),
        *,
        height: int,
        sender: int = NO_SENDER,
        scope: tuple[int, int] = (0, 0),
        shows: bool = False,
        around: Around | None = None,
    ) -> PlainCall:
        """Run an action or a question; or `DEPLOY` on `first_pool`; or `STATE`, which is `before`.

        Only with `shows` do its prints and breakpoints act. An app with app fields, or for which
        payments wait, needs `around`.

        Raises `Refusal` if the app refuses, and `InvalidInput` for Python that no circuit can do.
        Any other error of the method passes through.
        """
        tx = PlainCall(self.types, self._has_wide, sender, height, scope)
        tx._deploys = deploys = name == DEPLOY  # noqa: SLF001 -- this is what runs it
        tx.own = (self.own_token, self.own_address) if around is None else around[:2]
        tx.places, tx.shows = self.places(pool, tx.own[0]), shows
        tx.inputs = self, name, pool, arguments
        outer = in_python.set(tx)
        try:
            held: Any = self._take(pool)
            tx.pool = held
            if maps:
                tx.maps = opened = []
                for type_, content in zip(self.maps, maps):  # noqa: B905 -- faster
                    found = held.__dict__[type_.name] = PlainEntries(type_, content, deploys)
                    opened.append(found)
            if around is not None:
                tx.around = around
                other_apps.open_apps(tx, held)
            if deploys:
                self._validate_fields(pool)
            if self._has_before and not deploys:
                held.before(tx)
            if name != STATE:
                function, own, is_action, types, read = (
                    self.methods.get(name) or self.properties[name]
                )
                tx.in_action = is_action and not deploys
                tx.arguments = given = dict(zip(types, map(call, read, arguments)))  # noqa: B905
                if around is not None:
                    other_apps.note_lists(tx)
                tx.answer = function(*[held, tx][own], **given)
                if tx.answer is not None:
                    tx.answer = checked_result(tx.answer, ANSWERS, function, tx)
                if name in self.layout.offers:
                    tx.answer = interfaces.answer(tx, self.layout.offers[name])
            if around is not None:
                other_apps.check_ending(tx)
            self._finish(tx)
        except Refusal:
            if not tx.has_impure_look:
                raise
        except Exception as exc:
            if not tx.has_impure_look or quits_debugger(exc):
                if refusal := refusal_for(exc):
                    raise refusal from None
                if isinstance(exc, AttributeError | NameError | TypeError):
                    explain(exc)
                raise
        finally:
            in_python.reset(outer)
            release(tx)
            changed = self._remembered is not None and self._remembered.restore()
        if tx.has_impure_look:  # a circuit skips prints, so only a run without them counts
            return self.run(
                name,
                pool,
                arguments,
                maps,
                height=height,
                sender=sender,
                scope=scope,
                around=around,
            )
        if changed:
            said = (
                f"{self.layout.app.__name__}.{name} changes {changed[0]}, which is no field, so "
                "the change is forgotten after the call. Keep state in fields and maps"
            )
            warnings.warn(said, stacklevel=1)
        return tx

    def _finish(self, tx: PlainCall) -> None:
        live: Any = tx.live
        tx.after = after = []
        for each in live:
            after.append(each._kind.closed(each))  # noqa: SLF001, PERF401 -- faster
        if self.escrow is not None:
            tx.payouts = [*map(self.escrow.closed, tx.answered)]
            if self.layout.holds_own and any(each.holds[0] for each in tx.payouts):
                raise Refusal(identity.IN_ESCROW)
        if isinstance(tx.places, AnyPlaces):
            tx.places.finish(tx)
        if tx.too_much_at[1]:
            most = max(units for coin in (*tx.after, *tx.payouts) for units in coin.holds)
            if most > MAX_AMOUNT:
                refusal = Refusal(TOO_MUCH, {"value": most})
                raise refusal.at(tx.too_much_at)

    def replay(self, call: Recorded) -> Replay:
        """Return the runs with which a user looks into an earlier call."""
        return Replay(call, self)

    def asking(
        self,
        coin: Coin,
        places: Places,
        maps: Sequence[Content],
        height: int,
        around: Around | None = None,
    ) -> tuple[PlainCall, Any]:
        """Return a call that has run nothing, and a coin whose methods can run in that call."""
        tx = PlainCall(self.types, self._has_wide, NO_SENDER, height, (0, 0))
        tx.places, tx.shows, tx.inputs = places, False, (self, STATE, coin, ())
        tx.own = (self.own_token, self.own_address) if around is None else around[:2]
        held = self.kinds[coin.kind].opened(coin, places)
        both = zip(self.maps, maps, strict=False)
        tx.maps = [PlainEntries(type_, content, is_starting=False) for type_, content in both]
        vars(held).update(zip((each.name for each in self.maps), tx.maps, strict=False))
        if around is not None:
            tx.around, tx.pool = around, held
            other_apps.open_apps(tx, held)
        return tx, held

    def property_of(
        self, name: str, pool: Coin, maps: Sequence[Content], height: int, around: Around | None
    ) -> tuple[str, int] | None:
        """Return one of the `properties`, as `answer_of` does. Raises `Unsatisfied`."""
        try:
            return self.answer_of(self.run(name, pool, (), maps, height=height, around=around))
        except Refusal as refusal:
            error = refusal.error()
        raise error

    def answer_of(self, tx: PlainCall) -> tuple[str, int] | None:
        """Return what a method has returned: the text of its type, and its number."""
        if (result := tx.answer) is None:
            return None
        if not isinstance(result, tuple | str | PlainPacked):
            return _type_name(result), self._stored(result)
        pieces = (split(self._stored(v), getattr(class_of(v), "COUNT", 1)) for v in leaves(result))
        return type_text(result, _type_name), packed(chain.from_iterable(pieces))

    def _stored(self, value: object) -> int:
        type_ = class_of(value)
        assert type_ is not None
        if type_ is values.Number or type_ is values.Signed:  # a result may have any size
            return self.types[type_].stored(value)
        return first_value(self.types[type_], value)


def _type_name(value: object) -> str:
    return stored_name(class_of(value))


def _each(kind: type, read: Callable[[Any], Any], several: Sequence[Any]) -> Any:
    return kind(map(read, several))
