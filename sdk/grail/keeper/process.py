"""The process of `grail keep`: it waits for the network, runs a keeper, and ends on a signal."""

from __future__ import annotations

import inspect
import signal
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from types import ModuleType
from typing import Any

from grail.calls import open_payments
from grail.calls.interrupts import STOP_SIGNALS, interrupt_after
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.keeper.backend import LineCallback
from grail.keeper.failures import Failure, compute_next_pause, is_outage, locate_error
from grail.keeper.keeper import Keeper

GRACE_SECONDS = 3
"""How long the running handler may go on after a signal. Then it is interrupted, as by Ctrl-C."""

Setup = Callable[[Keeper, Any], None]


def load_setup_function(module: ModuleType, file: str, raw_arguments: Sequence[str]) -> Setup:
    """Return a file's `run_setup`, with the arguments NAME=VALUE. Raises `InvalidInput`."""
    function = getattr(module, "setup", None)
    if not callable(function):
        hint = "add its handlers inside `def setup(keeper, net):`"
        raise InvalidInput(f"{file} has no function setup", hint=hint)
    arguments = _parse_named_arguments(raw_arguments)
    signature = inspect.signature(function)
    try:
        signature.bind("keeper", "net", **arguments)
    except TypeError as exc:
        hint = f"setup({', '.join(signature.parameters)}) gets keeper, net and each NAME=VALUE"
        raise InvalidInput(f"{file}: setup: {exc}", hint=hint) from None

    def run_setup(keeper: Keeper, net: Any) -> None:
        try:
            function(keeper, net, **arguments)
        except GrailError:
            raise
        except Exception as exc:
            raise InvalidInput(Failure("setup", 0, locate_error(exc), exc).message) from exc
        if not keeper.handlers:
            hint = "put @keeper.on_block or @keeper.on_event(...) above a function inside setup"
            raise InvalidInput(f"{file}: setup has added no handler", hint=hint)

    return run_setup


def _parse_named_arguments(raw_arguments: Sequence[str]) -> Mapping[str, str]:
    arguments: dict[str, str] = {}
    for argument in raw_arguments:
        name, equals, value = argument.partition("=")
        if not equals or name in arguments:
            hint = "pass each argument of setup once, as in market=SWAPS"
            raise InvalidInput(
                f"got {argument!r:.60}, expected NAME=VALUE with a unique name", hint=hint
            )
        arguments[name] = value
    return arguments


def run_keeper(
    connect: Callable[[], AbstractContextManager[Any]], wallet: str, setup: Setup, log: LineCallback
) -> None:
    """Run a keeper until SIGTERM or Ctrl-C. An outage at the start is waited out too."""
    running: list[Keeper] = []
    pause = 0.0
    with suppress(KeyboardInterrupt), _stop_on_signals(running), open_payments.detach_context():
        while not running:
            with ExitStack() as stack:
                try:
                    net = stack.enter_context(connect())
                    keeper = stack.enter_context(net.existing(wallet).keep())
                    setup(keeper, net)
                except GrailError as exc:
                    if not (is_outage(exc) or (isinstance(exc, Unavailable) and exc.faults)):
                        raise
                    log(f"waiting: {exc}; next try in {(pause := compute_next_pause(pause)):.0f} s")
                    time.sleep(pause)
                    continue
                running.append(keeper)
                for handler in keeper.handlers:
                    log(f"{wallet} runs {handler.name} on {handler.trigger}")
                keeper.run(log)
    log("stopped")


@contextmanager
def _stop_on_signals(running: Sequence[Keeper]) -> Iterator[None]:
    """The first signal asks the keeper to stop. A second one, or the alarm, interrupts it."""
    cleanup = ExitStack()

    def handle_signal(*_: object) -> None:
        if not running:
            raise KeyboardInterrupt
        for number in STOP_SIGNALS:
            signal.signal(number, signal.default_int_handler)
        cleanup.enter_context(interrupt_after(GRACE_SECONDS))
        running[0].stop()

    with cleanup:
        for number in STOP_SIGNALS:
            old_handler = signal.signal(number, handle_signal)
            cleanup.callback(signal.signal, number, old_handler)
        yield
