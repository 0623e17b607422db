"""`Keeper`: calls a wallet's handlers in rounds, on any kind of network."""

from __future__ import annotations

import inspect
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any, Literal, Self

from grail.calls import block_hooks
from grail.calls.sync_calls import StaysHere
from grail.display import Cell, Html, Listed, Renderable, notebook, render_without_styles
from grail.display.encoding import escape_for_stdout
from grail.errors import ChainFull, GrailError, InsufficientFunds, InvalidInput, escaped
from grail.keeper.backend import Backend, LineCallback, make_wallet_in_use_error
from grail.keeper.event_queue import EventQueue
from grail.keeper.failures import Failure, compute_next_pause, is_outage, locate_error
from grail.keeper.handlers import (
    Handler,
    Subscription,
    check_handler_signature,
    check_name_clash,
    get_function_name,
)
from grail.payments.operation import require_idempotency_keys
from grail.user_input.quantities import read_integer, read_optional_limit
from grail.user_input.short_repr import format_input

HandlerOutcome = Literal["done", "failed", "outage", "chain full"]

POLL_SECONDS = 0.25
"""Seconds between two looks at the node's newest block."""

MAX_ERRORS, SHOWN_ERRORS = 100, 5
"""How many different errors a keeper keeps, and how many of them its own table shows."""


class Keeper(StaysHere, Renderable):
    """Calls handlers after each block. `wallet.keep()` starts one (docs/how-to/keepers.md).

    A *round* finishes the keeper's interrupted transactions, and then calls the handlers in the
    order in which they were added. The handlers of one app with equal confirmations get its events
    in the chain's order. `wallet` is the keeper's wallet.
    """

    def __init__(self, wallet: Any, backend: Backend) -> None:
        self.wallet = wallet
        self._backend = backend
        self._handlers: list[Handler] = []
        self._current = self._itself = Handler("the keeper", self.step)
        self._failures: dict[tuple[str, str], Failure] = {}
        self._logged_warnings: set[str] = set()
        self._rounds = 0
        self._outage = ""
        self._interruption: Exception | None = None  # this round's last outage or `ChainFull`
        self._held_streams: set[tuple[str, int]] = set()  # their events wait for an outage's end
        self._is_stopped = False
        self._log: LineCallback | None = None  # set while `run` makes the rounds
        self._in_round = threading.Lock()
        self._instance = secrets.token_hex(8)
        if (earlier_hook := backend.hooks.get(wallet.script)) is not None:
            if notebook.get_ipython_shell() is None:
                raise make_wallet_in_use_error(wallet.name)
            earlier_hook.stop()
            notebook.show_note(f"the earlier keeper of {wallet.name} has stopped")
        with ExitStack() as stack:
            stack.enter_context(backend.lock())
            backend.progress.load()
            backend.progress.state.keeper = self._instance
            backend.progress.save()
            hook = block_hooks.KeeperHook(
                backend.owner, self._after_block, self._after_revert, self.stop
            )
            backend.hooks[wallet.script] = hook
            stack.callback(backend.hooks.pop, wallet.script, None)
            self._resources = stack.pop_all()

    # ---- handlers

    def on_block[F: Callable[..., object]](self, function: F) -> F:
        """Call `function()` in each round. It should look at the state, and do what is due.

        Example:
            @keeper.on_block
            def clear():
                while orders := book(market).fitting:
                    dora.use(market.clear(orders))
        """
        check_handler_signature(function)
        self._add_handler(Handler(get_function_name(function), function))
        return function

    def on_event[F: Callable[..., object]](
        self,
        app: object,
        event: str,
        *,
        confirmations: int = 6,
        since: int | None = None,
        name: str | None = None,
    ) -> Callable[[F], F]:
        """Call a function for each `event` of `app`, when the event has `confirmations`.

        `function(event, once)` is called until it returns, also after a restart. Its payment
        must have the key `once`. `function(event)` is not called again.

        A new handler begins with the next block, or with the blocks above the height `since`. Its
        `name`, by default the function's, is part of each key, and finds its place after a restart.

        Example:
            @keeper.on_event(bell, "Rang")
            def reward(event, once):
                erin.pay(1_000, event.sender, once=once)
        """
        confirmations = read_integer(confirmations, "blocks")
        since = read_optional_limit(since, "blocks")
        if confirmations < 1:
            raise InvalidInput(
                f"confirmations: got {confirmations}, expected at least 1",
                hint="for unconfirmed calls, read app.history(since=...) in a block handler",
            )
        for text in (event, event if name is None else name):
            if not isinstance(text, str) or not text:
                hint = 'write it as keeper.on_event(bell, "Rang", name="reward")'
                raise InvalidInput(f"got {format_input(text, 60)}, expected a name", hint=hint)
        feed = self._backend.open_feed(app, event)

        def register_handler(function: F) -> F:
            takes_key = callable(function) and "once" in inspect.signature(function).parameters
            check_handler_signature(function, "event", *["once"] * takes_key)
            label = name or get_function_name(function)
            events = Subscription(
                self._backend, label, feed, event, confirmations, since, takes_key
            )
            self._add_handler(Handler(label, function, events))
            return function

        return register_handler

    @contextmanager
    def reporting(self) -> Iterator[None]:
        """Inside a handler: report an error of the `with` block, and go on after the block.

        An outage or `ChainFull` still ends the handler, because the next call would meet it too.
        After a reported error, an event handler with `once` gets its event again.

        Example:
            for deposit in erin.deposits():
                with keeper.reporting():
                    erin.peg_in(deposit)
        """
        try:
            yield
        except Exception as exc:
            if not self._in_round.locked() or self._find_interruption(exc) is not None:
                raise
            self._record_failure(self._current, exc)

    def _add_handler(self, new: Handler) -> None:
        self._check_running()
        others = [old for old in self._handlers if not new.redefines(old)]
        check_name_clash(new, [old for old in self._handlers if old not in others])
        if new.events is not None:
            if any(old.events and old.events.id == new.events.id for old in others):
                raise InvalidInput(
                    f"two handlers of {new.events.event} are named {new.name}",
                    hint="they would get the same keys: pass a different name= to one",
                )
            self._backend.refresh()
            new.events.begin()
            self._backend.progress.save()
        index = next(
            (index for index, old in enumerate(self._handlers) if old not in others), len(others)
        )
        self._handlers = [*others[:index], new, *others[index:]]

    # ---- starting and stopping

    def step(self) -> None:
        """Make one round now, without a new block.

        Example:
            keeper.step()
        """
        self._check_running()
        self._run_round()

    def run(self, log: Callable[[str], None] | None = None) -> None:
        """Make a round now, and after each block that others mine, until `stop` or Ctrl-C.

        `log` gets a line for each event, transaction and error; by default, it is printed. While
        the node or the operators are away, the pauses between rounds grow from 1 to 60 seconds.

        Example:
            keeper.run(log=logging.getLogger("keeper").info)
        """
        self._check_running()
        self._log = log or _print_escaped
        self._logged_warnings.clear()
        last_tip = None
        pause = 0.0
        try:
            while not self._is_stopped:
                tip = self._backend.poll_tip()
                if tip is None or tip != last_tip or pause:
                    last_tip = tip
                    pause = 0.0 if self._run_round() else compute_next_pause(pause)
                if pause:
                    self._log_line(f"next try in {pause:.0f} s")
                for _ in range(max(1, round(pause / POLL_SECONDS))):
                    if not self._is_stopped:
                        time.sleep(POLL_SECONDS)
        finally:
            self._log = None

    def stop(self) -> None:
        """Stop after the running handler, and free the wallet for another keeper.

        Example:
            keeper.stop()
        """
        self._is_stopped = True
        if not self._in_round.locked():
            self._resources.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _check_running(self) -> None:
        if self._is_stopped:
            hint = "start a new one: keeper = wallet.keep()"
            raise InvalidInput(f"the keeper of {self.wallet.name} has stopped", hint=hint)

    def _after_block(self) -> None:
        if self._log is None:
            self._run_round()

    def _after_revert(self) -> None:
        if self._in_round.locked():  # a handler has tried something in `net.undo()`
            return
        self._load(discard=True)
        for handler in self._handlers:
            if handler.events is not None and not self._is_stopped:
                with suppress(GrailError):  # its app is undone too, and the next round reports that
                    handler.events.begin()
                    self._backend.progress.save()

    def _load(self, *, discard: bool = False) -> None:
        self._backend.progress.load(discard=discard)
        if self._backend.progress.state.keeper != self._instance:
            self._log_line(
                "stopping: the network was reverted to a state before this keeper existed"
            )
            self.stop()

    # ---- a round

    def _run_round(self) -> bool:
        """Run one round. Returns False if it should be repeated without a new block."""
        if self._is_stopped or not self._in_round.acquire(blocking=False):
            return True
        try:
            previous_outage = self._outage
            self._outage = ""
            self._interruption = None
            with block_hooks.pause_hooks(is_automated=True):
                outcome = self._run_catching_errors(self._itself, self._run_handlers)
            if self._outage and (self._log or not previous_outage):
                self._log_line(f"waiting: {self._outage}", urgent=True)
            elif previous_outage and not self._outage:
                self._log_line("the network answers again")
            return outcome == "done" and not self._outage
        finally:
            self._in_round.release()
            if self._is_stopped:
                self._resources.close()

    def _run_handlers(self) -> None:
        backend = self._backend
        backend.refresh()
        self._load()
        if self._is_stopped:
            return
        self._rounds += 1
        self._log_app_warnings()
        for txid in backend.list_pending():
            if not self._outage:
                self._call_handler(self._itself, partial(backend.finish_pending, txid))
        if not self._outage:
            self._held_streams.clear()
        handlers = self._handlers
        queues = {
            handler: EventQueue(handler, handler.events) for handler in handlers if handler.events
        }
        for handler in handlers:
            if self._is_stopped:
                break
            if handler.events is None:
                self._call_handler(handler, handler.function)
                continue
            stream = handler.events.stream
            group = [queue for queue in queues.values() if queue.events.stream == stream]
            if group[0].handler is handler:
                tip = backend.height
                for queue in group:
                    self._run_catching_errors(queue.handler, partial(self._open_queue, queue, tip))
            self._run_catching_errors(handler, partial(self._drain_queue, queues[handler], group))
        backend.progress.save()

    def _open_queue(self, queue: EventQueue, tip: int) -> None:
        if queue.events.id not in self._backend.progress.state.cursors:
            queue.events.begin()
        self._run_catching_errors(queue.handler, queue.events.rewind_after_reorg)
        queue.open(tip)

    def _drain_queue(self, own_queue: EventQueue, group: Sequence[EventQueue]) -> None:
        """Deliver one handler's events, each after all earlier events of its group.

        The group's later events wait for their handlers' turns, so block handlers keep their place.
        """
        stream = own_queue.events.stream
        while not (self._is_stopped or own_queue.is_postponed or stream in self._held_streams):
            own_queue.read_ahead()
            if own_queue.head is None:
                return
            for queue in group:
                self._run_catching_errors(queue.handler, queue.read_ahead)
            waiting = (queue for queue in group if queue.head is not None)
            self._deliver_next(min(waiting, key=lambda queue: queue.position))

    def _deliver_next(self, queue: EventQueue) -> None:
        handler = queue.handler
        events = queue.events
        event_id, event, *_ = queue.pop()
        if not events.is_confirmed(event_id):  # a reorganisation since the event was queued
            return
        self._log_line(f"{handler.name}: got {event!r}")
        call = partial(handler.function, event)
        if not events.keyed:
            events.done(event_id)
            self._backend.progress.save()
            if self._call_handler(handler, call, is_last_try=True) == "outage":
                self._held_streams.add(events.stream)
            return
        errors_before = handler.errors
        call = partial(call, once=events.key(event_id))
        outcome = self._call_handler(handler, call, partial(events.record_payment, event_id))
        if outcome == "outage":
            self._held_streams.add(events.stream)
        elif outcome == "chain full":
            queue.is_postponed = True
        elif handler.errors > errors_before:  # raised, or caught by `reporting`
            events.mark_failed(event_id)
        else:
            events.done(event_id)

    def _call_handler(
        self,
        handler: Handler,
        function: Callable[[], object],
        on_key: LineCallback | None = None,
        *,
        is_last_try: bool = False,
    ) -> HandlerOutcome:
        def on_sent(summary: str) -> None:
            handler.sent += 1
            self._log_line(f"{handler.name}: sent {summary}")

        self._current = handler
        handler.calls += 1
        with (
            self._backend.track_transactions(on_sent, on_key),
            require_idempotency_keys(required=on_key is not None),
        ):
            return self._run_catching_errors(handler, function, is_last_try=is_last_try)

    def _run_catching_errors(
        self, handler: Handler, function: Callable[[], object], *, is_last_try: bool = False
    ) -> HandlerOutcome:
        try:
            function()
        except Exception as exc:  # noqa: BLE001 -- an error of one handler stops no other
            interruption = self._find_interruption(exc)
            if interruption is None or is_last_try:
                self._record_failure(handler, exc)
            if interruption is None:
                return "failed"
            self._interruption = interruption
            if isinstance(interruption, ChainFull):
                self._log_line(f"{handler.name}: waiting for a block: {interruption}")
                return "chain full"
            self._outage = str(interruption)
            return "outage"
        return "done"

    def _find_interruption(self, error: Exception) -> Exception | None:
        """Return the outage or `ChainFull` that explains a handler's error, if there is one."""
        if is_outage(error) or isinstance(error, ChainFull):
            return error
        # An interrupted transaction reserves its coins, and they may be all that the wallet has.
        if isinstance(error, InsufficientFunds) and self._backend.list_pending():
            return self._interruption
        return None

    def _record_failure(self, handler: Handler, error: Exception) -> None:
        if isinstance(error, self._backend.fatal_errors):
            raise error
        handler.errors += 1
        failure = Failure(handler.name, self._backend.height, locate_error(error), error)
        key = handler.name, failure.message
        if (previous := self._failures.pop(key, None)) is not None:
            failure.times += previous.times
        self._failures[key] = failure
        if len(self._failures) > MAX_ERRORS:
            del self._failures[next(iter(self._failures))]
        hint = f"; hint: {error.hint}" if isinstance(error, GrailError) and error.hint else ""
        # A text that changes with each block would flood a long simulation's output.
        same_origin_count = sum(other.origin == failure.origin for other in self._failures.values())
        is_new = (previous is None and same_origin_count <= SHOWN_ERRORS) or handler.errors == 1
        self._log_line(f"{handler.name} failed: {failure.message}{hint}", urgent=is_new)

    def _log_app_warnings(self) -> None:
        """Log each warning once: whoever reads a service's log may never see its stderr."""
        for warning in list(self._backend.hooks.app_warnings.values()):
            if warning is not None and str(warning) not in self._logged_warnings:
                self._logged_warnings.add(str(warning))
                self._log_line(f"warning: {warning}", urgent=True)

    def _log_line(self, text: str, *, urgent: bool = False) -> None:
        """Log a line. Outside of `run`, only an urgent one is shown."""
        if self._log is not None or urgent:
            line = f"block {self._backend.height:,}: {escaped(' '.join(text.split()))}"
            with suppress(OSError):  # a full disk or a closed pipe must not interrupt a payment
                (self._log or notebook.print_status_line)(line)

    # ---- what it shows

    @property
    def handlers(self) -> Listed[Handler]:
        """The handlers in their order, each with its `name`, `calls`, `sent` and `errors`."""
        head = "handler", "runs on", "calls", "transactions", "errors"  # also a frame's columns
        return Listed("handlers", head, _format_handler_row, self._handlers)

    @property
    def errors(self) -> Listed[Failure]:
        """The last 100 different errors, the newest last. Each has the exception as `error`."""
        return _tabulate_errors("errors", [*self._failures.values()])

    def _title(self) -> str:
        state = "stopped" if self._is_stopped else "waiting" if self._outage else "running"
        rounds = f"{self._rounds:,} round{'s' * (self._rounds != 1)}"
        note = self._outage if self._handlers else "add a handler: @keeper.on_block"
        if not (note or self._log or self._is_stopped) and self._backend.others_can_mine:
            note = (
                "the keeper acts only when this program mines; for timed blocks, call keeper.run()"
            )
        return f"keeper of {self.wallet.name}: {state}, {rounds}\n{note}".rstrip()

    def _head(self) -> Sequence[str]:
        return ("handler", "trigger", "calls", "transactions", "errors")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*map(_format_handler_row, self._handlers)]

    def _tabulate_newest_errors(self) -> list[Listed[Failure]]:
        errors = self.errors
        title = "errors" if len(errors) <= SHOWN_ERRORS else "latest errors (keeper.errors)"
        return [_tabulate_errors(title, errors[-SHOWN_ERRORS:])] if errors else []

    def __str__(self) -> str:
        return "\n\n".join([super().__str__(), *map(str, self._tabulate_newest_errors())])

    def _render_parts(self) -> list[Html]:
        return [
            *super()._render_parts(),
            *map(render_without_styles, self._tabulate_newest_errors()),
        ]


def _format_handler_row(handler: Handler) -> Sequence[Cell]:
    return handler.name, handler.trigger, handler.calls, handler.sent, handler.errors


def _tabulate_errors(title: str, failures: Sequence[Failure]) -> Listed[Failure]:
    head = "handler", "block", "times", "error"
    return Listed(title, head, lambda f: (f.handler, f.height, f.times, f.message), failures)


def _print_escaped(line: str) -> None:
    """Print a line. An event's text must not stop a keeper whose log is not UTF-8."""
    print(escape_for_stdout(line), flush=True)  # noqa: T201
