"""Keeps a payment on the wallet's list of unfinished ones until the caller has the result.

A call can be stopped after it has sent its payment: by Ctrl-C, a signal or a full disk. Then the
user does not know of the payment, and makes the same call again. This second call has to find the
record of the first payment on that list, or it would pay again. So a record is closed (deleted)
last: after the call has returned, or after the command has written its output.

Ctrl-C can interrupt the caller's thread between any two steps. So that thread does not close
records, but only sets a flag in the call's `CallContext`. `settle` closes them later.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from functools import wraps
from threading import get_ident
from typing import Any, ParamSpec, TypeVar

from grail.calls.tracebacks import shorten
from grail.errors import GrailError

P = ParamSpec("P")
T = TypeVar("T")

Step = Callable[[], object]

REPEATED = (
    "The same call again returns its receipt and pays nothing more. This holds for 144 blocks (a "
    "day), or for ever if the call has a key (once=, --once)"
)
"""The hint for a payment whose result did not reach the user."""

IN_TIME = "stopped in time: this call has paid nothing, and will pay nothing"
"""The hint for a call that Ctrl-C stopped before it sent anything to operators or to the node."""


class CallContext:
    """Records what a running call has paid, and whether its caller has received the result.

    - `acknowledged`: the caller has received the result
    - `failed`: the call has failed
    - `paid`: the txids that the call has published
    - `begun`: the transactions that may complete even if the call is stopped. Each txid maps to the
      message that the user then gets.
    - `pays`: whether the call can make payments
    - `cancelled`: the task that awaits the call was cancelled
    - `stop`: cancels the part of the call that runs in the event loop now

    The caller's thread sets `acknowledged` or `failed` as its last step.
    """

    def __init__(self) -> None:
        self.acknowledged = False
        self.failed = False
        self.thread = get_ident()
        self.paid: list[str] = []
        self.begun: dict[str, str] = {}
        self.pays = False
        self.cancelled = False
        self.stop: Step = lambda: None
        self._if_acknowledged: list[Step] = []
        self._at_end: list[Step] = []

    def cancel(self) -> None:
        """Stop the call from another thread, as Ctrl-C does in the caller's own thread."""
        self.cancelled = True
        self.stop()

    def sent(self, txid: str) -> None:
        """Record a published transaction. Later errors of the call mention its txid."""
        if txid not in self.paid:
            self.paid.append(txid)

    @property
    def if_stopped(self) -> str:
        """The message for a user who stopped the call by Ctrl-C, if the call can pay."""
        paid = f"{', '.join(self.paid)} is paid. {REPEATED}" if self.paid else ""
        begun = [said for txid, said in self.begun.items() if txid not in self.paid]
        return ". ".join(filter(None, [paid, *begun])) or (IN_TIME if self.pays else "")

    def on_acknowledged(self, txid: str, step: Step) -> None:
        """Record a published transaction, and the function that closes its record."""
        self.sent(txid)
        self._if_acknowledged.append(step)
        _OPEN.add(self)

    def at_end(self, step: Step) -> None:
        """Run a function after the call has ended, whether it succeeded or not."""
        self._at_end.append(step)
        _OPEN.add(self)

    def abandon(self, steps: list[Step]) -> None:
        """End an inner call that has failed, and that registered `steps`. Its records stay open."""
        for step in steps:
            if step in self._if_acknowledged:
                self._if_acknowledged.remove(step)
            elif step in self._at_end:
                self._at_end.remove(step)
                with suppress(GrailError):
                    step()

    def settle(self) -> None:
        """If the call has ended, run the functions that were registered for its end."""
        if not self.acknowledged and not self.failed:
            return
        _OPEN.discard(self)
        for steps in (self._if_acknowledged if self.acknowledged else [], self._at_end):
            while steps:
                with suppress(GrailError):  # if the disk is full, the record stays open
                    steps.pop(0)()


_OPEN: set[CallContext] = set()
"""The calls of this process whose registered functions have not run yet."""

_CURRENT: ContextVar[CallContext | None] = ContextVar("the running call", default=None)

_STEPS: ContextVar[tuple[list[Step], ...]] = ContextVar("the steps of paying calls", default=())
"""What each paying call of this task has registered. Several calls can share a `CallContext`."""


def settle() -> None:
    """Run the registered functions of all calls that have ended."""
    for context in list(_OPEN):
        context.settle()


def _running() -> CallContext | None:
    context = _CURRENT.get()
    return None if context is None or context.acknowledged or context.failed else context


def current() -> CallContext | None:
    """The `CallContext` of the call that runs in this thread, or None."""
    context = _running()
    return context if context is not None and context.thread == get_ident() else None


def acknowledged_on_return(call: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that may pay. Its result counts as received when it returns.

    It returns directly after `acknowledged` is set, so Ctrl-C cannot interrupt it in between.
    """

    @wraps(call)
    def acknowledging_call(*args: P.args, **kwargs: P.kwargs) -> T:
        context, outer = CallContext(), _running()
        if current() is None:
            _CURRENT.set(context)  # ignored once `acknowledged` or `failed` is set
        try:
            result = call(*args, **kwargs)
            context.acknowledged = True
            return result  # noqa: TRY300 -- Ctrl-C may come until here
        except BaseException as exc:
            context.failed = True
            if outer is not None:  # the outer call continues, and may still pay
                _CURRENT.set(outer)
            shorten(exc)
            raise

    return acknowledging_call


def if_stopped() -> str:
    """`CallContext.if_stopped` of the running call, or of the last call if none is running."""
    context = _CURRENT.get()
    return "" if context is None else context.if_stopped


def paid() -> list[str]:
    """The txids that the running call has published, or the last call if none is running."""
    context = _CURRENT.get()
    return [] if context is None else context.paid


@contextmanager
def using(context: CallContext) -> Iterator[CallContext]:
    """Use this `CallContext` to record the payments that are made inside the `with` block."""
    before = _CURRENT.set(context)
    try:
        yield context
    finally:
        with suppress(ValueError):  # the block has ended in another context
            _CURRENT.reset(before)


def detached() -> AbstractContextManager[object]:
    """Give each call in the `with` block its own `CallContext`, even inside a running call."""
    ended = CallContext()
    ended.acknowledged = True
    return using(ended)


@contextmanager
def call_context() -> Iterator[CallContext]:
    """Use one `CallContext` for all calls in the `with` block, and acknowledge them at its end."""
    outer = _running()
    if outer is not None:
        yield outer
        return
    with using(CallContext()) as context:
        try:
            yield context
            context.acknowledged = True
        except BaseException:
            context.failed = True
            raise
        finally:
            context.settle()


def begin(begun: dict[str, str]) -> None:
    """Record the transactions that may complete from now on, even if the running call is stopped.

    `begun` maps their txids to messages for the user. It replaces the transactions that earlier
    attempts of the same call have recorded.
    """
    context = _CURRENT.get()
    if context is not None:
        context.begun = begun


@contextmanager
def beginning(txid: str, if_stopped: str) -> Iterator[None]:
    """Record one transaction that may complete, as `begin` does.

    If the `with` block raises an error, the transaction can no longer complete, and is forgotten.
    """
    context = _CURRENT.get()
    before = {} if context is None else context.begun
    begin({txid: if_stopped})
    try:
        yield
    except BaseException:
        if context is not None:
            context.begun = before
        raise


def sent(txid: str) -> None:
    """Record a published transaction. Later errors of the running call mention its txid."""
    context = _CURRENT.get()
    if context is not None:
        context.sent(txid)


def on_acknowledged(txid: str, step: Step) -> None:
    """Register a function that closes the record of a payment.

    The function runs after the caller has the result, or at once if no call is running. If the call
    is interrupted, the function never runs.
    """
    context = _CURRENT.get()
    if context is None:
        step()
    else:
        context.on_acknowledged(txid, _noted(step))


def at_end(step: Step) -> None:
    """Run a function at the end of the running call, or at once if no call is running."""
    context = _CURRENT.get()
    if context is None:
        step()
    else:
        context.at_end(_noted(step))


def _noted(step: Step) -> Step:
    for steps in _STEPS.get():
        steps.append(step)
    return step


def pays(
    method: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorate a coroutine function that pays, so that its errors name the payments it has sent.

    `Portal.call` recognises such functions, and tells a user who stops the call whether anything
    was paid. If the function fails or is cancelled, its payments stay unfinished, even if an outer
    call goes on and returns.
    """

    @wraps(method)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        with call_context() as context:
            before, steps = len(context.paid), list[Step]()
            outer = _STEPS.set((*_STEPS.get(), steps))
            try:
                return await method(*args, **kwargs)
            except BaseException as exc:
                context.abandon(steps)
                if isinstance(exc, GrailError):
                    _tell(exc, context.paid[before:])
                raise
            finally:
                with suppress(ValueError):  # the call has ended in another context
                    _STEPS.reset(outer)

    call.pays = True  # type: ignore[attr-defined]
    return call


def _tell(error: GrailError, paid: list[str]) -> None:
    """Add the payments that were sent before an error to the error's message and hint."""
    if paid and REPEATED not in error.hint:
        error.args = (f"{error} (after {', '.join(paid)} was sent)", *error.args[1:])
        error.hint = f"that is paid. {REPEATED}{'; ' if error.hint else ''}{error.hint}"
