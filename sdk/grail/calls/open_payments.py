"""Keeps a payment on the wallet's list of unfinished ones until the caller has the result.

A call can be stopped after it has sent its payment: by Ctrl-C, a signal or a full disk. Then the
user does not know of the payment, and makes the same call again. This second call has to find the
record of the first payment on that list, or it would pay again. So a record is closed (deleted)
last: after the call has returned, or after the command has written its output.

A blocking call closes its records as its last step, because its process may end at once, as a
worker of `multiprocessing` does. Ctrl-C can interrupt that step anywhere, and the records are then
reopened. Another Ctrl-C can interrupt that too, so `settle_ended_calls` finishes what is left.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from functools import wraps
from threading import get_ident
from typing import Any

from grail.calls.open_blocks import watch_call
from grail.calls.tracebacks import shorten_traceback
from grail.errors import GrailError
from grail.runtime.web_wording import add_web_wording

Callback = Callable[[], object]

SAFE_TO_REPEAT_HINT = add_web_wording(
    "The same call again returns its receipt and pays nothing more. This holds for 144 "
    "blocks (a day), or for ever if the call has a key (once=, --once)",
    web="The same call again returns its receipt and pays nothing more. This holds for 144 "
    "blocks (a day), or for ever if the call has an Idempotency-Key",
)
"""The hint for a payment whose result did not reach the user."""

NOTHING_PAID_HINT = "stopped in time: this call has paid nothing, and will pay nothing"
"""The hint for a call that Ctrl-C stopped before it sent anything to operators or to the node."""

EARLIER_PAYMENT_ATTRIBUTE = "_earlier_payment"
"""The attribute of an error that has the txid by which an earlier run of its call has paid."""


class PaymentScope:
    """Records what a running call has paid, and whether its caller has received the result.

    - `acknowledged`: the caller has received the result
    - `failed`: the call has failed
    - `paid_txids`: the txids that the call has published
    - `in_flight`: the transactions that may complete even if the call is stopped. Each txid maps to
      the message that the user then gets.
    - `open_rests`: by the id of each unfinished call of several transactions, a message that says
      how much it has paid
    - `can_pay`: whether the call can make payments
    - `cancelled`: the task that awaits the call was cancelled
    - `stop`: cancels the part of the call that runs in the event loop now

    The caller's thread sets `acknowledged` or `failed` as its last step.
    """

    def __init__(self) -> None:
        self.acknowledged = False
        self.failed = False
        self.thread = get_ident()
        self.paid_txids: list[str] = []
        self.in_flight: dict[str, str] = {}
        self.open_rests: dict[bytes, str] = {}
        self.can_pay = False
        self.cancelled = False
        self.stop: Callback = lambda: None
        self._acknowledge_callbacks: list[Callback] = []
        self._end_callbacks: list[Callback] = []
        self._reopeners: dict[Callback, Callback] = {}  # by the function that closes the record
        self._undo_callbacks: list[Callback] = []

    def cancel(self) -> None:
        """Stop the call from another thread, as Ctrl-C does in the caller's own thread."""
        self.cancelled = True
        self.stop()

    def record_broadcast(self, txid: str) -> None:
        """Record a published transaction. Later errors of the call mention its txid."""
        if txid not in self.paid_txids:
            self.paid_txids.append(txid)

    @property
    def interrupt_message(self) -> str:
        """The message for a user who stopped the call by Ctrl-C, if the call can pay."""
        if self.open_rests:
            return ". ".join(self.open_rests.values())
        paid_message = (
            f"{', '.join(self.paid_txids)} is paid. {SAFE_TO_REPEAT_HINT}"
            if self.paid_txids
            else ""
        )
        in_flight_messages = [
            message for txid, message in self.in_flight.items() if txid not in self.paid_txids
        ]
        return ". ".join(filter(None, [paid_message, *in_flight_messages])) or (
            NOTHING_PAID_HINT if self.can_pay else ""
        )

    def on_acknowledged(self, txid: str, callback: Callback, undo: Callback) -> None:
        """Record a published transaction, and the functions that close and reopen its record."""
        self.record_broadcast(txid)
        self._reopeners[callback] = undo
        self._acknowledge_callbacks.append(callback)
        _UNSETTLED_CALLS.add(self)

    def on_call_end(self, callback: Callback) -> None:
        """Run a function after the call has ended, whether it succeeded or not."""
        self._end_callbacks.append(callback)
        _UNSETTLED_CALLS.add(self)

    def abandon_inner_call(self, callbacks: list[Callback]) -> None:
        """End a failed inner call that registered `callbacks`. Its records stay open."""
        for callback in callbacks:
            if callback in self._acknowledge_callbacks:
                self._acknowledge_callbacks.remove(callback)
            elif callback in self._end_callbacks:
                self._end_callbacks.remove(callback)
                with suppress(GrailError):
                    callback()

    def close_records(self) -> None:
        """Close the records just before the call returns. If it still fails, they are reopened."""
        while self._acknowledge_callbacks:
            close = self._acknowledge_callbacks.pop(0)
            self._undo_callbacks.append(self._reopeners.pop(close))
            with suppress(GrailError):  # if the folder is read-only, the record stays open
                close()

    def reopen_records(self) -> None:
        """Undo `close_records`. If Ctrl-C interrupts this method, it can run again."""
        for reopen in self._undo_callbacks.copy():
            with suppress(GrailError):
                reopen()
        self._undo_callbacks.clear()

    def run_callbacks_if_ended(self) -> None:
        """If the call has ended, run the functions that were registered for its end."""
        if not self.acknowledged and not self.failed:
            return
        if self.failed:
            self.reopen_records()
        self._undo_callbacks.clear()  # the scope outlives the call, and must not keep its wallet
        self._reopeners.clear()
        _UNSETTLED_CALLS.discard(self)
        for callbacks in (
            self._acknowledge_callbacks if self.acknowledged else [],
            self._end_callbacks,
        ):
            while callbacks:
                with suppress(GrailError):  # if the disk is full, the record stays open
                    callbacks.pop(0)()


_UNSETTLED_CALLS: set[PaymentScope] = set()
"""The calls of this process whose registered functions have not run yet."""

_CURRENT_CALL: ContextVar[PaymentScope | None] = ContextVar("the running call", default=None)

_CALLBACK_LISTS: ContextVar[tuple[list[Callback], ...]] = ContextVar(
    "the steps of paying calls", default=()
)
"""What each paying call of this task has registered. Several calls can share a `PaymentScope`."""


def settle_ended_calls() -> None:
    """Run the registered functions of all calls that have ended."""
    for context in list(_UNSETTLED_CALLS):
        context.run_callbacks_if_ended()


def _get_running_context() -> PaymentScope | None:
    context = _CURRENT_CALL.get()
    return None if context is None or context.acknowledged or context.failed else context


def get_current_context() -> PaymentScope | None:
    """The `PaymentScope` of the call that runs in this thread, or None."""
    context = _get_running_context()
    return context if context is not None and context.thread == get_ident() else None


def acknowledged_on_return[**P, T](call: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that may pay. Its result counts as received when it returns.

    It returns directly after `acknowledged` is set, so Ctrl-C cannot interrupt it in between.
    """

    @wraps(call)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        context = PaymentScope()
        outer_context = _get_running_context()
        if get_current_context() is None:
            _CURRENT_CALL.set(context)  # ignored once `acknowledged` or `failed` is set
        try:
            result = call(*args, **kwargs)
            context.close_records()
            context.acknowledged = True
            return result  # noqa: TRY300 -- Ctrl-C may come until here
        except BaseException as exc:
            context.failed = True
            context.reopen_records()
            if outer_context is not None:  # the outer call continues, and may still pay
                _CURRENT_CALL.set(outer_context)
            shorten_traceback(exc)
            raise

    return wrapper


def get_interrupt_message() -> str:
    """Return the Ctrl-C message of the running call, or of the last call if none is running."""
    context = _CURRENT_CALL.get()
    return "" if context is None else context.interrupt_message


def get_paid_txids() -> list[str]:
    """The txids that the running call has published, or the last call if none is running."""
    context = _CURRENT_CALL.get()
    return [] if context is None else context.paid_txids


@contextmanager
def use_context(context: PaymentScope) -> Iterator[PaymentScope]:
    """Use this `PaymentScope` to record the payments that are made inside the `with` block."""
    reset_token = _CURRENT_CALL.set(context)
    try:
        yield context
    finally:
        with suppress(ValueError):  # the block has ended in another context
            _CURRENT_CALL.reset(reset_token)


def detach_context() -> AbstractContextManager[object]:
    """Give each call in the `with` block its own `PaymentScope`, even inside a running call."""
    ended_context = PaymentScope()
    ended_context.acknowledged = True
    return use_context(ended_context)


@contextmanager
def call_context() -> Iterator[PaymentScope]:
    """Use one `PaymentScope` for all calls in the `with` block, and acknowledge them at its end."""
    outer_context = _get_running_context()
    if outer_context is not None:
        yield outer_context
        return
    with use_context(PaymentScope()) as context:
        try:
            yield context
            context.acknowledged = True
        except BaseException:
            context.failed = True
            raise
        finally:
            context.run_callbacks_if_ended()


def set_in_flight(messages: dict[str, str]) -> None:
    """Record the transactions that may complete from now on, even if the running call is stopped.

    `messages` maps their txids to messages for the user. It replaces the transactions that earlier
    attempts of the same call have recorded.
    """
    context = _CURRENT_CALL.get()
    if context is not None:
        context.in_flight = messages


def set_open_rest(call_id: bytes, message: str) -> None:
    """Record that a repeat of the running call would pay more. An empty message undoes that."""
    context = _CURRENT_CALL.get()
    if context is not None:
        rests = {**context.open_rests, call_id: message}
        context.open_rests = {each: text for each, text in rests.items() if text}


def get_open_rest_message() -> str:
    """Return what `set_open_rest` has recorded for the running call, or for the last one."""
    context = _CURRENT_CALL.get()
    return "" if context is None else ". ".join(context.open_rests.values())


@contextmanager
def track_in_flight(txid: str, interrupt_message: str) -> Iterator[None]:
    """Record one transaction that may complete, as `set_in_flight` does.

    If the `with` block raises an error, the transaction can no longer complete, and is forgotten.
    """
    context = _CURRENT_CALL.get()
    previous = {} if context is None else context.in_flight
    set_in_flight({txid: interrupt_message})
    try:
        yield
    except BaseException:
        if context is not None:
            context.in_flight = previous
        raise


def record_broadcast(txid: str) -> None:
    """Record a published transaction. Later errors of the running call mention its txid."""
    context = _CURRENT_CALL.get()
    if context is not None:
        context.record_broadcast(txid)


def on_acknowledged(txid: str, callback: Callback, undo: Callback) -> None:
    """Register a function that closes the record of a payment, and one that reopens it.

    `callback` runs when the caller gets the result, or at once if no call is running. If the call
    is interrupted after that, `undo` runs.
    """
    context = _CURRENT_CALL.get()
    if context is None:
        callback()
    else:
        context.on_acknowledged(txid, _track_callback(callback), undo)


def on_call_end(callback: Callback) -> None:
    """Run a function at the end of the running call, or at once if no call is running."""
    context = _CURRENT_CALL.get()
    if context is None:
        callback()
    else:
        context.on_call_end(_track_callback(callback))


def _track_callback(callback: Callback) -> Callback:
    for callbacks in _CALLBACK_LISTS.get():
        callbacks.append(callback)
    return callback


def tracks_payments[**P, T](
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
            paid_before, callbacks = len(context.paid_txids), list[Callback]()
            reset_token = _CALLBACK_LISTS.set((*_CALLBACK_LISTS.get(), callbacks))
            try:
                with watch_call(args[0] if args else None, method.__name__, args):
                    return await method(*args, **kwargs)
            except BaseException as exc:
                context.abandon_inner_call(callbacks)
                if isinstance(exc, GrailError):
                    _add_payments_to_error(exc, context.paid_txids[paid_before:])
                raise
            finally:
                with suppress(ValueError):  # the call has ended in another context
                    _CALLBACK_LISTS.reset(reset_token)

    call.pays = True  # type: ignore[attr-defined]
    return call


def _add_payments_to_error(error: GrailError, txids: list[str]) -> None:
    """Add the payments that were sent before an error to the error's message and hint."""
    is_partly_sent = "unsent_units" in error.details  # then a repeat does pay more
    if txids and SAFE_TO_REPEAT_HINT not in error.hint and not is_partly_sent:
        error.args = (f"{error} (after {', '.join(txids)} was sent)", *error.args[1:])
        error.hint = f"that is paid. {SAFE_TO_REPEAT_HINT}{'; ' if error.hint else ''}{error.hint}"
