"""App fields in a method that runs as plain Python. `language.other_apps` has their rules.

A call runs the other app's action at once, and changes only the caller's pool. The caller's
`PlainCall` keeps that run, so that a simulation can store the results of all apps, or of none.
"""

# ruff: noqa: SLF001 -- public names belong to the apps' methods

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, NoReturn

from grail.contract.call import STATE
from grail.contract.held import FIELD_CLASSES, SATS, coins_of
from grail.contract.language import other_apps as rules
from grail.contract.language.list_parameters import Items, ListType
from grail.contract.language.other_apps import Pending
from grail.contract.plain.around import Called, Found, callees
from grail.contract.plain.call import PlainCall
from grail.contract.plain.coins import Coin
from grail.contract.plain.ids import PlainToken
from grail.contract.plain.lists import PlainCells
from grail.contract.plain.maps import PlainEntries
from grail.contract.plain.refusal import Refusal
from grail.contract.values import Token, in_python, misused
from grail.errors import InvalidInput
from grail.zk import location

_NO_RUN = PlainCall({}, has_wide=False, sender=0, height=0, scope=(0, 0))


class OtherApp:
    """The value of an app field, such as `self.pair`."""

    __slots__ = ("_caller", "_field", "_run", "_token")

    _caller: PlainCall
    _field: str
    _token: PlainToken
    _run: PlainCall | None
    """The run that reads see: that of the other app's `before`, or that of the call."""

    def __init__(self, caller: PlainCall, field: str, token: PlainToken) -> None:
        for name, value in zip(self.__slots__, (caller, field, None, token), strict=True):
            object.__setattr__(self, name, value)

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._field, name)

    def __repr__(self) -> str:
        return repr(self._token)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        if name == "token":
            return self._token
        if name == "holds":
            return self._holds
        plain = self._found().app
        if name in plain.methods and name != "deploy":
            return partial(self._action if plain.methods[name].is_action else self._ask, name)
        if name in (names := [each.name for each in plain.maps]):
            return _ReadOnlyMap(self._field, self._current().maps[names.index(name)])
        if name not in plain.kinds[0].fields and name not in plain.kinds[0].lists:
            constant = getattr(plain.kinds[0].plain, name, None)
            if not isinstance(constant, int | str | tuple):
                rules.unknown(plain.layout.app, name)
            return constant
        return _value(getattr(self._current().pool, name))

    def _found(self) -> Found:
        caller = self._caller
        if caller._deploys:
            rules.read_in_start()
        if caller.around is None or self._field not in caller.around.apps:
            rules.beyond_a_read("a third app")
        return caller.around.apps[self._field]

    def _current(self) -> PlainCall:
        if self._run is not None:
            return self._run
        found = self._found()
        run = self._inner(found._replace(around=found.around._replace(apps={})), STATE, ())
        object.__setattr__(self, "_run", run)
        return run

    def _inner(self, found: Found, name: str, arguments: Sequence[Any]) -> PlainCall:
        caller = self._caller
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
            raise self._passed_on(refusal, found) from None
        caller.inner = [*caller.inner, (found.around.token, run)]
        return run

    def _passed_on(self, refusal: Refusal, found: Found) -> Refusal:
        """Make the other app's refusal that of the caller."""
        caller = self._caller
        caller.inner = [*caller.inner, (found.around.token, refusal.call)]
        refusal.call, refusal.callers = caller, (*refusal.callers, location.app_line())
        return refusal

    def _holds(self, token: object) -> Any:
        pool: Any = self._current().pool
        return pool._units[0] if token is self._token else pool.holds(token)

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
        run, found = self._current(), self._found()
        method, arguments = found.app.methods[name], self._arguments(name, given, named)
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
            return _value(method.function(*[pool, tx][method.own], **read))
        except AssertionError as exc:
            refusal = Refusal(str(exc) or "does not hold").with_traceback(exc.__traceback__)
            raise self._passed_on(refusal, found) from None
        except Refusal as refusal:
            raise self._passed_on(refusal, found) from None
        finally:
            in_python.reset(outer)

    def _action(self, name: str, /, *given: object, **named: object) -> Pending:
        pending = Pending(
            self._field, name, self._arguments(name, given, named), location.app_line()
        )
        if not self._caller.is_looking:
            self._caller.pending = [*self._caller.pending, pending]
        return pending

    def _call(self, pending: Pending) -> object:
        caller, found, passed = self._caller, self._found(), list[Coin]()

        def taken(name: str, value: Any) -> Any:
            if isinstance(value, list):
                return [taken(name, each) for each in value]
            if not isinstance(value, OtherCoin):
                return value
            if value._coin in passed:
                rules.wrong_coin(self._field, name, value._kind.held.__name__)
            passed.append(value._coin)
            vars(value)["_is_passed"] = True
            return value._coin

        if any(each.field == self._field for each in caller.called):
            rules.called_twice(self._field)
        run = self._inner(found, pending.name, [taken(*each) for each in pending.given.items()])
        object.__setattr__(self, "_run", run)
        caller.called = [*caller.called, Called(self._field, found, run)]
        check_one_action([each.found for each in callees(caller)])
        self._settle(run)
        return _value(run.answer)

    def _settle(self, run: PlainCall) -> None:
        """Make the caller's pool pay and get what the sender of a run would."""
        caller = self._caller
        units = caller.pool._units  # type: ignore[attr-defined]
        tokens = (PlainToken(number) if number else SATS for number in run.tokens())
        for token, gets in zip((self._token, *tokens), run.gets(), strict=True):
            if not gets:
                continue
            if (place := caller.places.find(token)) is None:
                raise Refusal(rules.UNNAMED_TOKEN.format(self._field))
            if int(units[place]) + gets < 0:
                message = rules.TOO_LITTLE.format(self._field)
                raise Refusal(message, compared=(-gets, "at most", units[place]))
            caller.receive(place, gets)


class OtherCoin:
    """A parameter that is a coin of another app. Methods can read it, and pass it to that app."""

    _app: OtherApp
    _coin: Coin
    _name: str
    _is_passed = False
    _read_at: tuple[str, int] | None = None

    def __init__(self, app: OtherApp, name: str, coin: Coin) -> None:
        vars(self).update(_app=app, _name=name, _coin=coin)

    @property
    def _kind(self) -> Any:
        return self._app._found().app.kinds[self._coin.kind]

    def _opened(self) -> Any:
        found = self._app._found()
        return self._kind.opened(self._coin, found.app.places(found.pool))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if name not in self._kind.fields and name not in self._kind.lists:
            fields = ", ".join(self._kind.names)
            misused(f"{self._name}.{name} is no field of this coin", f"read one of: {fields}")
        if self._read_at is None and not self._app._caller.is_looking:
            vars(self)["_read_at"] = location.app_line()
        return _value(getattr(self._opened(), name))

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._name, name)

    def __repr__(self) -> str:
        return repr(self._opened())


class _ReadOnlyMap:
    """A map or a set of another app."""

    def __init__(self, field: str, entries: PlainEntries) -> None:
        self._field, self._entries = field, entries

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if name not in {"get", "has", "after", "up_to"}:
            self._refuse()
        return getattr(self._entries, name)

    def __getitem__(self, key: object) -> Any:
        return self._entries[key]

    def __contains__(self, key: object) -> Any:
        return self._entries.has(key)

    def __iter__(self) -> NoReturn:
        self._entries._whole()

    def _refuse(self, *_: object) -> NoReturn:
        rules.read_only(self._field, self._entries._name)

    __setitem__ = __delitem__ = _refuse

    def __repr__(self) -> str:
        return repr(self._entries)


def _value(value: Any) -> Any:
    """Return what another app holds or returns, in a form that cannot change that app."""
    if isinstance(value, OtherApp):  # a third app, of which only the token is known
        return OtherApp(_NO_RUN, value._field, value._token)
    return tuple(value) if isinstance(value, PlainCells) else value


def open_apps(tx: PlainCall, pool: Any) -> None:
    """Put the other apps into the fields of a run's pool."""
    fields = vars(pool)
    for field in tx.inputs[0].apps:
        fields[field] = OtherApp(tx, field, fields[field])


def other_coin(field: str, name: str, coin: Coin) -> OtherCoin:
    """Return the argument `name` of the running method, which is a coin of the app in a field."""
    return OtherCoin(vars(in_python.get().pool)[field], name, coin)


def check_ending(tx: PlainCall) -> None:
    """Raise `InvalidInput` if a method has left out a `tx.call`."""
    for pending in tx.pending:
        rules.never_called(pending)
    for name, coin in tx.arguments.items():
        if isinstance(coin, OtherCoin) and coin._read_at and not coin._is_passed:
            rules.coin_not_passed(name, coin._read_at)


def check_one_action(acting: Sequence[Found]) -> None:
    """Raise `InvalidInput` if an app is called twice, as by two other apps."""
    tokens = [each.around.token for each in acting]
    for each in acting:
        if tokens.count(each.around.token) > 1:
            raise InvalidInput(
                f"{each.app.types[Token].read(each.around.token)} would have two actions in one "
                "transaction",
                hint="make the second call in another transaction",
            )
