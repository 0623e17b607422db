"""`grail.aio()`: the calls of a network, a wallet or an app, for programs that use `asyncio`.

A network has an event loop of its own, so the program's loop cannot await an `AsyncWallet`
directly. Each awaited call therefore runs the blocking method in a thread. The threads have no
limit, because one call may wait for another, as `net.wait` does for `net.mine`.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from contextlib import AbstractContextManager
from contextvars import Context
from functools import partial, wraps
from threading import get_ident
from typing import Any, NoReturn, Self

from grail import browser
from grail.calls import open_payments
from grail.calls.open_payments import CallContext
from grail.calls.sync_calls import STOPPING_SECONDS, StaysHere, SyncWrapper
from grail.calls.user_warnings import callers_context
from grail.client.together.block import Together
from grail.connection.connection import Connection
from grail.errors import WrongArguments

READS = frozenset({"height", "positions", "roster", "state"})
"""The properties that ask the network. They are awaited: `await app.state`."""

IMMEDIATE = frozenset(
    {"action", "cancel", "contract", "keep_key", "note", "together", "token", "undo", "without"}
    | {"words"}
)
"""The SDK's methods that wait for nothing, and so are not awaited."""


class _Read:
    """A property that is read when awaited. Tab completion may drop it without a warning."""

    def __init__(self, blocking: object, name: str) -> None:
        self._blocking, self._name = blocking, name

    def __await__(self) -> Generator[Any, None, Any]:
        return _started(partial(getattr, self._blocking, self._name), self._name).__await__()

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"await {self._name} first: (await x.{self._name}).{name}")

    def __repr__(self) -> str:
        return f"<{self._name}: put await in front to read it>"


class Aio(StaysHere):
    """A network, a wallet or an app whose calls are awaited. `blocking` is the ordinary object."""

    def __init__(self, blocking: Any) -> None:
        self.blocking = blocking

    def __getattr__(self, name: str) -> Any:
        if name == "blocking":
            raise AttributeError(name)
        declared = getattr(type(self.blocking), name, None)  # None for an app's own methods
        if name in READS and isinstance(declared, property):
            return _Read(self.blocking, name)
        found = getattr(self.blocking, name)
        if name.startswith("_") or not (inspect.isroutine(found) or isinstance(found, partial)):
            return _wrapped(found)

        @wraps(found)
        def call(*given: object, **named: object) -> Any:
            bound = partial(found, *_unwrapped(given), **_unwrapped(named))
            return _wrapped(bound()) if declared and name in IMMEDIATE else _started(bound, name)

        return call

    def __dir__(self) -> list[str]:
        return [*dir(self.blocking), "blocking"]

    def __repr__(self) -> str:
        return repr(self.blocking)

    def __eq__(self, other: object) -> bool:
        return bool(self.blocking == _unwrapped(other))

    def __hash__(self) -> int:
        return hash(self.blocking)

    def __enter__(self) -> NoReturn:
        raise WrongArguments("got `with` for an object of grail.aio", hint="write `async with`")

    def __exit__(self, *_: object) -> None:
        """Never runs. Python needs it to call `__enter__`."""

    async def __aenter__(self) -> Self:
        await _started(self.blocking.__enter__, "__enter__")
        return self

    async def __aexit__(self, *error: object) -> None:
        await _started(partial(self.blocking.__exit__, *error), "__exit__")


class _AioTogether(Aio):
    """A transaction of several steps. It is not sent while a step has not been awaited."""

    def __init__(self, blocking: Together) -> None:
        super().__init__(blocking)
        self._adding: list[Coroutine[Any, Any, Any]] = []

    def use(self, /, *given: object, **named: object) -> Coroutine[Any, Any, Any]:
        """Add an action, given as for `wallet.use`, and return its preview. Nothing is sent yet."""
        self._adding.append(super().__getattr__("use")(*given, **named))
        return self._adding[-1]

    def send(self) -> Any:
        """Send the transaction now, and return its receipt."""
        self._check_awaited()
        return super().__getattr__("send")()

    async def __aexit__(self, *error: object) -> None:
        try:
            if error[0] is None:
                self._check_awaited()
        except WrongArguments as exc:
            await super().__aexit__(type(exc))
            raise
        await super().__aexit__(*error)

    def _check_awaited(self) -> None:
        if any(inspect.getcoroutinestate(each) != inspect.CORO_CLOSED for each in self._adding):
            raise WrongArguments(
                "together: a step was not awaited, and the others must not be sent without it",
                hint="write await in front of each t.use(..), and begin another transaction",
            )


def _aio(blocking: object) -> Aio:
    return _AioTogether(blocking) if isinstance(blocking, Together) else Aio(blocking)


def aio(blocking: Connection | SyncWrapper[Any] | Aio) -> Aio:
    """Return a network, a wallet or an app for `asyncio`: it has the same calls, with `await`.

        net = grail.aio(grail.local())
        alice, bob = await net.wallet("alice"), await net.wallet("bob")
        await alice.pay(50_000, bob)

    Other tasks run while a call waits. The wallets and apps that a call returns are awaited too,
    and `with` becomes `async with`. Cancelling a task stops its call as Ctrl-C does.
    """
    if not (isinstance(blocking, Aio) or hasattr(blocking, "portal")):
        raise WrongArguments(
            f"aio: got a {type(blocking).__name__}, expected a network, a wallet or an app",
            hint="write net = grail.aio(grail.connect()), and then await net.wallet(name)",
        )
    return blocking if isinstance(blocking, Aio) else _aio(blocking)


def _wrapped(value: Any) -> Any:
    """Return the result of a blocking call, with `Aio` around the objects that make calls."""
    if isinstance(value, list):  # in place, because a table is a list that shows itself
        for at, each in enumerate(value):
            if isinstance(each, SyncWrapper):
                value[at] = Aio(each)
    makes_calls = isinstance(value, SyncWrapper | AbstractContextManager)
    return _aio(value) if makes_calls else value


def _unwrapped(value: Any) -> Any:
    """Return an argument with the ordinary object in place of each `Aio`."""
    if type(value) in (list, tuple):
        return type(value)(map(_unwrapped, value))
    if type(value) is dict:
        return {_unwrapped(key): _unwrapped(each) for key, each in value.items()}
    return value.blocking if isinstance(value, Aio) else value


def _started(call: Callable[[], Any], name: str) -> Coroutine[Any, Any, Any]:
    """Return the coroutine of a call. The caller's line is read now: a task no longer has it."""
    coroutine = _in_thread(call, callers_context())
    coroutine.__qualname__ = name  # type: ignore[attr-defined]  # shown if it is never awaited
    return coroutine


async def _in_thread(call: Callable[[], Any], variables: Context) -> Any:
    """Run a blocking call in a thread. Its payments stay open until this task has the result."""
    context, done = CallContext(), Future[Any]()

    def run() -> None:
        context.thread = get_ident()
        try:
            with open_payments.using(context):
                done.set_result(call())
        except BaseException as exc:  # noqa: BLE001 -- the task gets the error
            done.set_exception(exc)

    def fail(_: object) -> None:
        context.failed = True

    result = asyncio.wrap_future(done)
    browser.start(partial(variables.run, run), "grail-aio")
    try:
        await asyncio.wait([result])  # unlike `await result`, cancelling this leaves `done` alone
    except asyncio.CancelledError as exc:
        context.cancel()
        done.add_done_callback(fail)
        result.add_done_callback(asyncio.Future.exception)  # or asyncio logs the error
        await asyncio.wait([result], timeout=STOPPING_SECONDS)
        if context.if_stopped:
            exc.add_note(context.if_stopped)
        raise
    context.failed = result.exception() is not None
    context.acknowledged = not context.failed
    context.settle()
    return _wrapped(result.result())
