"""Keeps a payment on the wallet's list of unfinished ones until the caller has the result.

A call can be stopped after it has sent its payment: by Ctrl-C, a signal or a full disk. Then the
user does not know of the payment, and makes the same call again. This second call has to find the
record of the first payment on that list, or it would pay again. So a record is closed (deleted)
last: after the call has returned, or after the command has written its output.

Ctrl-C can interrupt the caller's thread between any two steps. So that thread does not close
records, but only sets a flag in the call's `Answer`. `settle` closes them later.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import wraps
from threading import get_ident
from typing import Any, ParamSpec, TypeVar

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


class Answer:
    """Records what a running call has paid, and whether its caller has received the result.

    - `heard`: the caller has received the result
    - `missed`: the call has failed
    - `paid`: the txids that the call has published
    - `begun`: the transactions that may complete even if the call is stopped. Each txid maps to the
      message that the user then gets.
    - `pays`: whether the call can make payments

    The caller's thread sets `heard` or `missed` as its last step.
    """

    def __init__(self) -> None:
        self.heard = False
        self.missed = False
        self.thread = get_ident()
        self.paid: list[str] = []
        self.begun: dict[str, str] = {}
        self.pays = False
        self._if_heard: list[Step] = []
        self._at_end: list[Step] = []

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

    def once_heard(self, txid: str, step: Step) -> None:
        """Record a published transaction, and the function that closes its record."""
        self.sent(txid)
        self._if_heard.append(step)
        _OPEN.add(self)

    def at_end(self, step: Step) -> None:
        """Run a function after the call has ended, whether it succeeded or not."""
        self._at_end.append(step)
        _OPEN.add(self)

    def settle(self) -> None:
        """If the call has ended, run the functions that were registered for its end."""
        if not self.heard and not self.missed:
            return
        _OPEN.discard(self)
        for steps in (self._if_heard if self.heard else [], self._at_end):
            while steps:
                with suppress(GrailError):  # if the disk is full, the record stays open
                    steps.pop(0)()


_OPEN: set[Answer] = set()
"""The calls of this process whose registered functions have not run yet."""

_OWED: ContextVar[Answer | None] = ContextVar("the answer that the running call owes", default=None)


def settle() -> None:
    """Run the registered functions of all calls that have ended."""
    for answer in list(_OPEN):
        answer.settle()


def _running() -> Answer | None:
    answer = _OWED.get()
    return None if answer is None or answer.heard or answer.missed else answer


def owed() -> Answer | None:
    """The `Answer` of the call that runs in this thread, or None."""
    answer = _running()
    return answer if answer is not None and answer.thread == get_ident() else None


def answered(call: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that may pay. Its result counts as received when it returns.

    The function returns directly after `heard` is set, so Ctrl-C cannot interrupt it in between.
    """

    @wraps(call)
    def answering_call(*args: P.args, **kwargs: P.kwargs) -> T:
        answer, outer = Answer(), _running()
        if owed() is None:
            _OWED.set(answer)  # ignored once `heard` or `missed` is set
        try:
            result = call(*args, **kwargs)
            answer.heard = True
            return result  # noqa: TRY300 -- Ctrl-C may come until here
        except BaseException:
            answer.missed = True
            if outer is not None:  # the outer call continues, and may still pay
                _OWED.set(outer)
            raise

    return answering_call


def if_stopped() -> str:
    """`Answer.if_stopped` of the running call, or of the last call if none is running."""
    answer = _OWED.get()
    return "" if answer is None else answer.if_stopped


def paid() -> list[str]:
    """The txids that the running call has published, or the last call if none is running."""
    answer = _OWED.get()
    return [] if answer is None else answer.paid


@contextmanager
def owing(answer: Answer) -> Iterator[Answer]:
    """Use this `Answer` to record the payments that are made inside the `with` block."""
    before = _OWED.set(answer)
    try:
        yield answer
    finally:
        with suppress(ValueError):  # the block has ended in another context
            _OWED.reset(before)


@contextmanager
def answering() -> Iterator[Answer]:
    """Use one `Answer` for all calls in the `with` block, and set `heard` at its end."""
    outer = _running()
    if outer is not None:
        yield outer
        return
    with owing(Answer()) as answer:
        try:
            yield answer
            answer.heard = True
        except BaseException:
            answer.missed = True
            raise
        finally:
            answer.settle()


def begin(begun: dict[str, str]) -> None:
    """Record the transactions that may complete from now on, even if the running call is stopped.

    `begun` maps their txids to messages for the user. It replaces the transactions that earlier
    attempts of the same call have recorded.
    """
    answer = _OWED.get()
    if answer is not None:
        answer.begun = begun


@contextmanager
def beginning(txid: str, if_stopped: str) -> Iterator[None]:
    """Record one transaction that may complete, as `begin` does.

    If the `with` block raises an error, the transaction can no longer complete, and is forgotten.
    """
    answer = _OWED.get()
    before = {} if answer is None else answer.begun
    begin({txid: if_stopped})
    try:
        yield
    except BaseException:
        if answer is not None:
            answer.begun = before
        raise


def sent(txid: str) -> None:
    """Record a published transaction. Later errors of the running call mention its txid."""
    answer = _OWED.get()
    if answer is not None:
        answer.sent(txid)


def once_heard(txid: str, step: Step) -> None:
    """Register a function that closes the record of a payment.

    The function runs after the caller has the result, or at once if no call is running. If the call
    is interrupted, the function never runs.
    """
    answer = _OWED.get()
    if answer is None:
        step()
    else:
        answer.once_heard(txid, step)


def at_end(step: Step) -> None:
    """Run a function at the end of the running call, or at once if no call is running."""
    answer = _OWED.get()
    if answer is None:
        step()
    else:
        answer.at_end(step)


def pays(
    method: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorate a coroutine function that pays, so that its errors name the payments it has sent.

    `Portal.call` recognises such functions, and tells a user who stops the call whether anything
    was paid.
    """

    @wraps(method)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        with answering() as answer:
            before = len(answer.paid)
            try:
                return await method(*args, **kwargs)
            except GrailError as exc:
                _tell(exc, answer.paid[before:])
                raise

    call.pays = True  # type: ignore[attr-defined]
    return call


def _tell(error: GrailError, paid: list[str]) -> None:
    """Add the payments that were sent before an error to the error's message and hint."""
    if paid and REPEATED not in error.hint:
        error.args = (f"{error} (after {', '.join(paid)} was sent)", *error.args[1:])
        error.hint = f"that is paid. {REPEATED}{'; ' if error.hint else ''}{error.hint}"
