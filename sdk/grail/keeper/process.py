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
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.keeper.backend import Log
from grail.keeper.failures import Failure, is_outage, longer, place_of
from grail.keeper.keeper import Keeper

GRACE_SECONDS = 3
"""How long the running handler may go on after a signal. Then it is interrupted, as by Ctrl-C."""

Setup = Callable[[Keeper, Any], None]


def setup_of(module: ModuleType, file: str, words: Sequence[str]) -> Setup:
    """Return a file's `setup`, with the arguments NAME=VALUE. Raises `InvalidInput`."""
    function = getattr(module, "setup", None)
    if not callable(function):
        hint = "add its handlers inside `def setup(keeper, net):`"
        raise InvalidInput(f"{file} has no function setup", hint=hint)
    arguments, signature = _named(words), inspect.signature(function)
    try:
        signature.bind("keeper", "net", **arguments)
    except TypeError as exc:
        hint = f"setup({', '.join(signature.parameters)}) gets keeper, net and each NAME=VALUE"
        raise InvalidInput(f"{file}: setup: {exc}", hint=hint) from None

    def setup(keeper: Keeper, net: Any) -> None:
        try:
            function(keeper, net, **arguments)
        except GrailError:
            raise
        except Exception as exc:
            raise InvalidInput(Failure("setup", 0, place_of(exc), exc).message) from exc
        if not keeper.handlers:
            hint = "put @keeper.on_block or @keeper.on_event(..) above a function inside it"
            raise InvalidInput(f"{file}: setup has added no handler", hint=hint)

    return setup


def _named(words: Sequence[str]) -> Mapping[str, str]:
    arguments: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or name in arguments:
            hint = "give each argument of setup once, as in market=SWAPS"
            raise InvalidInput(f"got {word!r:.60}, expected a new NAME=VALUE", hint=hint)
        arguments[name] = value
    return arguments


def serve(
    connect: Callable[[], AbstractContextManager[Any]], wallet: str, setup: Setup, log: Log
) -> None:
    """Run a keeper until SIGTERM or Ctrl-C. An outage at the start is waited out too."""
    running: list[Keeper] = []
    pause = 0.0
    with suppress(KeyboardInterrupt), _stopping_on_signals(running), open_payments.detach_context():
        while not running:
            with ExitStack() as stack:
                try:
                    net = stack.enter_context(connect())
                    keeper = stack.enter_context(net.existing(wallet).keep())
                    setup(keeper, net)
                except GrailError as exc:
                    if not (is_outage(exc) or (isinstance(exc, Unavailable) and exc.faults)):
                        raise
                    log(f"waiting: {exc}; next try in {(pause := longer(pause)):.0f} s")
                    time.sleep(pause)
                    continue
                running.append(keeper)
                for handler in keeper.handlers:
                    log(f"{wallet} runs {handler.name} on {handler.trigger}")
                keeper.run(log)
    log("stopped")


@contextmanager
def _stopping_on_signals(running: Sequence[Keeper]) -> Iterator[None]:
    """The first signal asks the keeper to stop. A second one, or the alarm, interrupts it."""
    numbers = signal.SIGTERM, signal.SIGINT, signal.SIGALRM

    def stop(*_: object) -> None:
        if not running:
            raise KeyboardInterrupt
        for number in numbers:
            signal.signal(number, signal.default_int_handler)
        signal.alarm(GRACE_SECONDS)
        running[0].stop()

    before = {number: signal.getsignal(number) for number in numbers}
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGALRM) is not before[signal.SIGALRM]:
            signal.alarm(0)
        for number, handler in before.items():
            signal.signal(number, handler)
