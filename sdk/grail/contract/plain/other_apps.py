"""App fields in a method that runs as plain Python. `other_apps.rules` has their rules.

A call runs the other app's action at once, and changes only the caller's pool. The caller's
`PlainCall` keeps that run, so that a simulation can store the results of all apps, or of none.
"""

# ruff: noqa: SLF001 -- public names belong to the apps' methods

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn, cast

from grail.contract.call import STATE, checked_result
from grail.contract.declarations.list_parameters import Items, ListType
from grail.contract.forms.containers import raw
from grail.contract.forms.passing import incoming, own_members
from grail.contract.forms.references import release
from grail.contract.held import FIELD_CLASSES, SATS, Pooled, coins_of, own_tokens_of
from grail.contract.other_apps import reads, rules
from grail.contract.other_apps.reads import Fields, OtherList, OtherMap
from grail.contract.other_apps.rules import Pending
from grail.contract.own_tokens.fields import supply_field
from grail.contract.plain.any_token import AnyPlaces
from grail.contract.plain.around import Called, Found, Seen, callees
from grail.contract.plain.brought import PlainPrice
from grail.contract.plain.call import ANSWERS, PlainCall
from grail.contract.plain.coins import Coin
from grail.contract.plain.ids import PlainId, PlainToken
from grail.contract.plain.lists import PlainCells
from grail.contract.plain.numbers import YES, Truth
from grail.contract.plain.refusal import Refusal, refusal_for
from grail.contract.values import Token, in_python, misused
from grail.errors import InvalidInput
from grail.zk import location

_NO_RUN = PlainCall({}, has_wide=False, sender=0, height=0, scope=(0, 0))


class OtherApp:
    """The value of an app field, such as `self.pair`."""

    __slots__ = ("_caller", "_class", "_field", "_run", "_token")

    _caller: PlainCall
    _class: type[Pooled]
    _field: str
    _token: PlainToken
    _run: PlainCall | None
    """The run of the other app's `before`, which reads see until the app is called."""

    def __init__(self, caller: PlainCall, field: str, app: type[Pooled], token: PlainToken) -> None:
        for name, value in zip(self.__slots__, (caller, app, field, None, token), strict=True):
            object.__setattr__(self, name, value)

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._field, name)

    def __repr__(self) -> str:
        return repr(self._token)

    def _as_app(self) -> tuple[type, PlainToken]:
        return self._class, self._token

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        if reads.means_shares(self._field, self._class, name):
            return self._token
        if name == "holds":
            return self._holds
        plain = self._found().app
        if name in plain.methods and name != "deploy":
            return partial(self._action if plain.methods[name].is_action else self._ask, name)
        if name in plain.properties:
            return self._ask(name)
        if name == "state" and not reads.has_member(self._class, name):
            return Fields(self._value)
        return self._value(name)

    def _value(self, name: str) -> Any:
        """Return a field, a list, a map or a constant of the other app."""
        return reads.as_read(self._class, name, self._flat(name))

    def _flat(self, name: str) -> Any:
        plain = self._found().app
        if name in (names := [each.name for each in plain.maps]):
            at = names.index(name)
            self._current()
            return OtherMap(
                self._field, name, lambda use: self._look(name, lambda run: use(run.maps[at]))
            )
        if name in plain.kinds[0].lists:
            named = self._current()

            def look(use: Callable[[Any], Any]) -> Any:
                if (later := self._current()) is not named:
                    return use(later.first_lists[id(later.pool), name])
                return self._look(name, lambda run: use(raw(run.pool, name)))

            return OtherList(raw(named.pool, name), look)
        if name not in plain.kinds[0].fields:
            constant = getattr(plain.kinds[0].plain, name, None)
            if not isinstance(constant, int | str | tuple):
                rules.unknown(plain.layout.app, name)
            return own_members(constant) if self._caller._layout.code.has_enums else constant
        return _value(self._look(name, lambda run: raw(run.pool, name)))

    def _look(self, what: str, read: Callable[[PlainCall], Any]) -> Any:
        """Read something of the app as it is now. A caller compares it with its earlier calls."""
        caller, run = self._caller, self._current()
        value = read(run)
        if run is self._run and not caller.is_looking:
            what = f"{self._class.__name__}.{what}"
            caller.seen = [*caller.seen, Seen(self._token.number, what, read, _numbers(value))]
        return own_members(value) if run._layout.enums else value

    def _found(self) -> Found:
        caller = self._caller
        if caller._deploys:
            rules.read_in_start()
        if caller.around is None or self._field not in caller.around.apps:
            rules.beyond_a_read("a third app")
        return caller.around.apps[self._field]

    def _current(self) -> PlainCall:
        """Return the run of an earlier call of the app, at any depth, or else that of a read."""
        caller, found = self._caller, self._found()
        if not caller.is_looking and not _calls_by_fields(caller, found.around.token):
            caller.read_apps |= {found.around.token}
        for each in callees(caller):
            if each.found.around.token == found.around.token:
                return cast(PlainCall, each.tx)
        if self._run is not None:
            return self._run
        alone = found._replace(around=found.around._replace(apps={}))
        run = run_inner(caller, alone, STATE, ())
        object.__setattr__(self, "_run", run)
        return run

    def _holds(self, token: object) -> Any:
        def read(run: Any) -> Any:
            return run.pool._units[0] if token is self._token else run.pool.holds(token)

        return self._look("holds(..)", read)

    def _arguments(self, name: str, given: Sequence[object], named: Any) -> dict[str, Any]:
        """Return the arguments of the other app's method, in the form of `PlainApp.run`."""
        plain = self._found().app

        def stored(type_: type, value: object) -> Any:
            return plain.types[type_].stored(plain.types[type_].assigned(value))

        found: dict[str, Any] = {}
        for each, (hint, value) in rules.bound(plain.layout.app, name, given, named).items():
            if isinstance(hint, ListType):
                rows = [hint.cells(item) for item in value]
                if len(rows) not in hint.lengths or {*map(len, rows)} - {len(hint.parts)}:
                    misused(f"{self._field}.{name}: {each} is not a {hint}", "pass such a list")
                found[each] = Items(tuple(tuple(map(stored, hint.parts, row)) for row in rows))
            elif kinds := coins_of(hint):
                values = [value] if hint in kinds else value
                if not isinstance(values, list | tuple) or len(values) != len(kinds):
                    rules.wrong_coin(self._field, each, kinds[0].__name__)
                coins = [*map(partial(self._coin, each), kinds, values)]
                found[each] = coins[0] if hint in kinds else coins
            elif rules.takes_price(hint):
                rules.check_price(self._field, each, hint, value)
                found[each] = value
            else:
                found[each] = stored(FIELD_CLASSES[hint], value)
        return found

    def _coin(self, name: str, kind: type, value: object) -> OtherCoin:
        is_coin = isinstance(value, OtherCoin) and value._app is self
        if not is_coin or value._kind.held.__name__ != kind.__name__:  # type: ignore[attr-defined]
            rules.wrong_coin(self._field, name, kind.__name__)
        assert isinstance(value, OtherCoin)
        return value

    def _ask(self, name: str, /, *given: object, **named: object) -> Any:
        self._current()
        is_property = name in self._found().app.properties
        arguments = {} if is_property else self._arguments(name, given, named)
        return incoming(self._look(f"{name}(..)", partial(self._answer, name, arguments)))

    def _answer(self, name: str, arguments: dict[str, Any], run: PlainCall) -> Any:
        found = self._found()
        method = found.app.methods.get(name) or found.app.properties[name]
        if any(map(coins_of, method.types.values())):
            rules.beyond_a_read("a coin")
        # A question may assign fields, so it gets a copy of the pool.
        around = found.around._replace(apps={})
        tx, pool = found.app.asking(run.after[0], run.places, found.maps, int(run.height), around)
        for mine, theirs in zip(tx.maps, run.maps, strict=True):
            mine._writes, mine._reads = {**theirs._writes}, theirs._reads
        outer = in_python.set(tx)
        try:
            read = {n: r(arguments[n]) for n, r in zip(method.types, method.read, strict=True)}
            result = method.function(*[pool, tx][method.own], **read)
            return checked_result(result, ANSWERS, method.function, tx)
        except Exception as exc:
            if (refusal := exc if isinstance(exc, Refusal) else refusal_for(exc)) is None:
                raise
            raise _passed_on(self._caller, refusal, found) from None
        finally:
            in_python.reset(outer)
            release(tx)

    def _action(self, name: str, /, *given: object, **named: object) -> Pending:
        pending = Pending(
            self._field, name, self._arguments(name, given, named), location.app_line()
        )
        if not self._caller.is_looking:
            self._caller.pending = [*self._caller.pending, pending]
        return pending

    def _call(self, pending: Pending) -> object:
        caller, found, passed = self._caller, self._found(), list[OtherCoin]()

        def taken(name: str, value: Any) -> Any:
            if isinstance(value, list):
                return [taken(name, each) for each in value]
            if not isinstance(value, OtherCoin):
                return value.parts if isinstance(value, PlainPrice) else value
            if value._coin in [each._coin for each in passed]:
                rules.wrong_coin(self._field, name, value._kind.held.__name__)
            passed.append(value)
            vars(value)["_is_passed"] = True
            return value._coin

        if any(each.field == self._field for each in caller.called):
            rules.called_twice(self._field)
        run = run_inner(
            caller, found, pending.name, [taken(*each) for each in pending.given.items()]
        )
        for name, value in pending.given.items():
            if isinstance(value, PlainPrice) and (signed_for := run.arguments[name].signed_for):
                value.passed_on(run.arguments[name])
                value.signed_for = (*signed_for, found.around.token)[:3]
        earlier = {each.found.around.token: each.tx for each in callees(caller)}
        caller.called = [*caller.called, Called(self._field, found, run)]
        check_one_action(caller)
        if earlier:
            self._check_reads(run, earlier)
            check_order({each.found.around.token: each.tx for each in caller.called})
        for coin, held in zip(passed, _coins_given(run), strict=True):
            vars(coin)["_taken"] = run, held
        if self._field in own_tokens_of(caller.inputs[0].layout.app):  # the sender gets the units
            caller.received = [*caller.received, (caller.places[self._token], run.gets()[0])]
        else:
            settle(caller, run.released(), self._field)
        return incoming(run.answer)

    def _check_reads(self, run: PlainCall, earlier: dict[int, PlainCall]) -> None:
        """Refuse if a callee, or one of its callees, has read what an earlier call had changed."""
        for tx in (run, *(each.tx for each in callees(run))):
            for token, what, read, numbers in tx.seen:
                with suppress(Refusal):  # a question may refuse the present state
                    if token not in earlier or _numbers(read(earlier[token])) == numbers:
                        continue
                raise Refusal(reads.STALE.format(callee=self._field, what=what))


def _calls_by_fields(tx: PlainCall, token: int) -> bool:
    """Return whether a run has called an app by app fields alone, which its circuit sees."""
    direct = (each for each in tx.called if each.field)
    return any(e.found.around.token == token or _calls_by_fields(e.tx, token) for e in direct)


def run_inner(caller: PlainCall, found: Found, name: str, arguments: Sequence[Any]) -> PlainCall:
    """Run a method of another app, whose sender is the caller's app."""
    assert caller.around is not None
    try:
        run: PlainCall = found.app.run(
            name,
            found.pool,
            arguments,
            found.maps,
            height=int(caller.height),
            sender=caller.around.owner,
            scope=found.scope,
            shows=caller.shows and name != STATE,
            around=found.around,
        )
    except Refusal as refusal:
        raise _passed_on(caller, refusal, found) from None
    caller.inner = [*caller.inner, (found.around.token, run)]
    return run


def _passed_on(caller: PlainCall, refusal: Refusal, found: Found) -> Refusal:
    """Make the other app's refusal that of the caller."""
    caller.inner = [*caller.inner, (found.around.token, refusal.call)]
    refusal.call, refusal.callers = caller, (*refusal.callers, location.app_line())
    return refusal


def settle(caller: PlainCall, released: Mapping[int | None, int], name: str) -> None:
    """Make the caller's pool pay and get what the sender of its callee `name` would."""
    units, places = caller._units(caller.pool), caller.places
    for number, gets in released.items():
        if not gets:
            continue
        token = SATS if number is None else PlainToken(number)
        place = places[token] if isinstance(places, AnyPlaces) else places.find(token)
        if place is None:
            raise Refusal(rules.UNNAMED_TOKEN.format(name))
        if int(units[place]) + gets < 0:
            raise Refusal(rules.TOO_LITTLE.format(name), compared=(-gets, "at most", units[place]))
        caller.receive(place, gets)


class OtherCoin:
    """A parameter that is a coin of another app. Methods can read it, and pass it to that app."""

    _app: OtherApp
    _coin: Coin
    _name: str
    _is_passed = False
    _read_at: tuple[str, int] | None = None
    _taken: tuple[PlainCall, Any] | None = None
    """Once the app has been called: its run, and the coin as that has left it."""

    def __init__(self, app: OtherApp, name: str, coin: Coin) -> None:
        vars(self).update(_app=app, _name=name, _coin=coin)

    @property
    def _kind(self) -> Any:
        return self._app._found().app.kinds[self._coin.kind]

    def _opened(self) -> Any:
        if self._taken is not None:
            return self._taken[1]
        found = self._app._found()
        return self._kind.opened(self._coin, found.app.places(found.pool, found.around.token))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if name not in self._kind.fields and name not in self._kind.lists:
            fields = ", ".join(self._kind.names)
            misused(f"{self._name}.{name} is no field of this coin", f"read one of: {fields}")
        if self._read_at is None and not self._app._caller.is_looking:
            vars(self)["_read_at"] = location.app_line()
        value, was_taken = raw(self._opened(), name), self._taken is not None
        if name not in self._kind.lists:
            return reads.as_read(self._kind.held, name, own_members(value))

        def look(use: Callable[[Any], Any]) -> Any:
            taken = None if was_taken else self._taken
            return use(taken[0].first_lists[id(taken[1]), name] if taken else value)

        return reads.as_read(self._kind.held, name, OtherList(value, look))

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._name, name)

    def __repr__(self) -> str:
        return repr(self._opened())


def _coins_given(run: PlainCall) -> list[Any]:
    """Return the coins that an action has taken as arguments, in their order."""
    types = run.inputs[0].methods[run.inputs[1]].types
    given = (each for name, each in run.arguments.items() if coins_of(types[name]))
    return [coin for each in given for coin in (each if isinstance(each, tuple) else [each])]


def _numbers(value: Any) -> object:
    """Return a value in a form that can be compared without using it."""
    if isinstance(value, tuple):
        return [*map(_numbers, value)]
    if isinstance(value, OtherApp):
        value = value._token
    if isinstance(value, PlainId):
        return value.number
    if isinstance(value, str):
        return str.__str__(value).encode()
    if isinstance(value, Truth):
        return value is YES
    return int.__add__(0, value) if isinstance(value, int) else value


def _value(value: Any) -> Any:
    """Return what another app holds or returns, in a form that cannot change that app."""
    if isinstance(value, OtherApp):  # a third app, of which only the token is known
        return OtherApp(_NO_RUN, value._field, value._class, value._token)
    return tuple(value) if isinstance(value, PlainCells) else value


def open_apps(tx: PlainCall, pool: Any) -> None:
    """Put the other apps into the fields of a run's pool."""
    fields, own = vars(pool), own_tokens_of(tx.inputs[0].layout.app)
    for field, app in tx.inputs[0].apps.items():
        if field not in own:
            fields[field] = OtherApp(tx, field, app, fields[field])


def note_lists(tx: PlainCall) -> None:
    """Keep the lists with which an action begins. A caller may hold a reference to one."""
    coins: Any = tx.ever
    tx.first_lists = {(id(c), name): raw(c, name) for c in coins for name in c._kind.lists}


def other_coin(field: str, name: str, coin: Coin) -> OtherCoin:
    """Return the argument `name` of the running method, which is a coin of the app in a field."""
    return OtherCoin(vars(in_python.get().pool)[field], name, coin)


def check_ending(tx: PlainCall) -> None:
    """Call the minters of the tokens whose supply has changed.

    Raises `InvalidInput` if a method has left out a `tx.call`.
    """
    plain, _, before, _ = tx.inputs
    for field in own_tokens_of(plain.layout.app):
        supply = getattr(tx.pool, supply_field(field))
        if int(supply) != before.fields[plain.kinds[0].names.index(supply_field(field))]:
            minter = OtherApp(tx, field, plain.apps[field], getattr(tx.pool, field))
            minter._call(Pending(field, "set_supply", {"supply": int(supply)}, ("", 0)))
    if tx.called and plain.layout.is_open:
        check_order({tx.own[0]: tx})
    for pending in tx.pending:
        rules.never_called(pending)
    for name, coin in tx.arguments.items():
        if isinstance(coin, OtherCoin) and coin._read_at and not coin._is_passed:
            rules.coin_not_passed(name, coin._read_at)


def check_order(steps: Mapping[int, PlainCall]) -> None:
    """Raise `InvalidInput` if the reads of these runs, by their apps' tokens, fit no order."""
    runs, callers = dict(steps), dict[int, int | None].fromkeys(steps)
    invoked: list[int] = []
    for token in (found := [*steps]):
        for each in runs[token].called:
            found.append(callee := each.found.around.token)  # the loop reaches it later
            runs[callee], callers[callee] = each.tx, token
            invoked += [callee] * (not each.field)
    rules.check_order(
        callers,
        [(token, read) for token, run in runs.items() for read in sorted(run.read_apps)],
        lambda token: f"{runs[token].inputs[0].layout.app.__name__}.{runs[token].inputs[1]}",
        invoked,
    )


def check_one_action(caller: PlainCall) -> None:
    """Raise `InvalidInput` if an app acts twice in a run, as when two other apps call it."""
    tokens = [caller.own[0], *(each.found.around.token for each in callees(caller))]
    for each in tokens:
        if tokens.count(each) > 1:
            raise InvalidInput(
                f"{caller.types[Token].read(each)} would have two actions in one transaction",
                hint=rules.ONE_ACTION,
            )
