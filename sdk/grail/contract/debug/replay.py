"""Runs a recorded call again as plain Python: to print, for a debugger, or to record its lines.

Such a run decides nothing. Where it disagrees with the circuit, the circuit is right.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from threading import RLock
from types import TracebackType
from typing import Any, NamedTuple

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.explanation import explained
from grail.contract.debug.messages import computed_lines, without_values
from grail.contract.debug.recorded import Recorded
from grail.contract.debug.recorder import HIDDEN, Recorder, Statement, probed
from grail.contract.maps.journal import Numbers
from grail.contract.plain.around import reached
from grail.contract.plain.coins import Coin, PlainHeld
from grail.contract.plain.maps import reads_of
from grail.contract.plain.refusal import Refusal
from grail.errors import Unsatisfied, escaped
from grail.zk import location

_probing = RLock()
"""Held while an app's functions have their code with probes."""


class Run(NamedTuple):
    """A run with probes. `failed` has the statement that refused, after those that called it."""

    statements: Sequence[Statement]
    failed: Sequence[Statement]
    refusal: Refusal | None
    recorder: Recorder
    has_source: bool

    @property
    def reads(self) -> list[Mapping[Numbers, Numbers | None]]:
        """The entries of maps that a refused call has looked at."""
        return [*map(reads_of, self.refusal.call.maps)] if self.refusal else []


class Replay:
    """The runs of one call. Each happens only once, when it is first needed."""

    def __init__(self, call: Recorded, app: Any) -> None:
        """`app` is the `PlainApp` that makes this replay."""
        self._call, self._app = call, app

    def _run(self, *, shows: bool) -> Refusal | None:
        call, app = self._call, self._app
        if call.pool is None:
            pool = app.first_pool(call.arguments, call.height)
        else:  # without the journal's fields
            pool = Coin(0, call.pool[1][: len(app.kinds[0].names)], call.pool[2])
        names = app.methods[call.name].types if call.name in app.methods else ()
        given = [_as_coins(call.arguments[name]) for name in names]
        about: Any = {"height": call.height, "sender": call.sender, "scope": call.scope}
        try:
            app.run(call.name, pool, given, call.maps, shows=shows, around=call.around, **about)
        except Refusal as refusal:
            return refusal
        except Exception as exc:
            if printing.quits_debugger(exc):
                raise
            what = f"{app.layout.app.__name__} {call.name}"
            said = f"{what} cannot run as plain Python, so you see only a part of it"
            warnings.warn(f"{said}: {type(exc).__name__}", stacklevel=2)
        return None

    def show(self) -> None:
        """Run the call with its prints and breakpoints."""
        self._run(shows=True)

    @cached_property
    def steps(self) -> Sequence[TracebackType]:
        """The app's steps in the traceback of the refusal."""
        steps = self._call.raised
        if steps is None:
            refusal = self._run(shows=True)
            steps = [] if refusal is None else refusal.steps
        if not steps:  # a rule that is checked after the method has ended
            steps = [TracebackType(None, s.frame, -1, s.node.lineno) for s in self.run.failed]
        return self._without_secrets(steps[0]) if steps and self._call.has_secrets else steps

    def _without_secrets(self, step: TracebackType) -> list[TracebackType]:
        """Pytest prints the arguments of a traceback's frames. So only the action's frame stays."""
        code, named, shown = step.tb_frame.f_code, step.tb_frame.f_locals, self._variables(step)
        names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        for given in map(named.get, names):
            for coin in given if isinstance(given, tuple) else [given]:
                if isinstance(coin, PlainHeld):
                    terse = {"__slots__": (), "__repr__": lambda c: f"{type(c).__name__}(..)"}
                    kind = type(type(coin).__name__, (type(coin),), terse)
                    object.__setattr__(coin, "__class__", kind)
        return [] if any(shown.get(name) is HIDDEN for name in names) else [step]

    def _variables(self, step: TracebackType) -> dict[str, int | str]:
        return self.run.recorder.variables(step.tb_frame.f_locals)

    @cached_property
    def run(self) -> Run:
        """The statements of the call, with their values."""
        with self._probed() as is_complete:
            recorder = Recorder(hides_all=self._call.has_secrets and not is_complete)
            with recorder.active():
                refusal = self._run(shows=False)
        failed = recorder.failed
        if refusal is not None and not refusal.steps:
            file, line = refusal.place
            failed = [
                each
                for each in recorder.statements
                if each.frame.f_code.co_filename == file
                and each.node.lineno <= line <= (each.node.end_lineno or 0)
            ][-1:]
        return Run(recorder.statements, failed if refusal else [], refusal, recorder, is_complete)

    @contextmanager
    def _probed(self) -> Iterator[bool]:
        """Give the app's functions their probes. Yields whether all of them have their source."""
        # An app that was called has a trace of its own, unless the call was refused.
        others = reached(self._call.around) if self._call.effects is None else ()
        codes = [self._app.code, *(each.app.code for each in others)]
        with _probing:
            own = {function: function.__code__ for code in codes for function in code.functions}
            made = {
                f: probed(own[f], own[f].co_filename, code.texts.get(own[f].co_filename, ""))
                for code in codes
                for f in code.functions
            }
            try:
                for function, new in made.items():
                    function.__code__ = new or own[function]
                # Generated functions, such as those of a `NamedTuple`, only pass values on.
                yield all(new or source.is_generated(f) for f, new in made.items())
            finally:
                for function, old in own.items():
                    function.__code__ = old

    @cached_property
    def explanation(self) -> str:
        """The statements that refused the call, with their operands and locals."""
        run = self.run
        if run.failed or run.refusal is None:
            return explained(run.failed)
        return "\n".join(  # there is no source, or it has been edited
            explained([], (step, self._variables(step))) for step in run.refusal.steps
        )

    def hidden_message(self, refusal: Refusal) -> str | None:
        """Return a refusal's text without its numbers, if they may come from a secret."""
        run = self.run
        sources = run.failed[-1:] if refusal.steps else run.statements  # else any line may count
        if run.failed and not run.recorder.hides_all and not any(s.is_secret for s in sources):
            return None
        again = run.refusal or refusal  # pytest has not rewritten the `assert` of this one
        name, colon, text = again.words.partition(": ") if again.raised else ("", "", again.words)
        if (
            not again.has_authors_message or not text
        ):  # the SDK's own message, or only the name of a class
            return again.words
        if not run.failed:
            return name + colon + (".." if name else re.sub(r"\d[\d,_]*", "..", text))
        nodes, module = [each.node for each in run.failed], run.failed[-1].frame.f_globals
        return name + colon + without_values(text, nodes, module)

    def fill_message(self, error: Unsatisfied) -> None:
        """Give a circuit's refusal the values in its message, and the author's exception.

        The app's description has only the names of those values.
        """
        message, file, line = error.stated
        codes = self._app.code, *(each.app.code for each in reached(self._call.around))
        if not any(line in computed_lines(code.texts.get(file, "")) for code in codes):
            return
        refusal = self.run.refusal
        if refusal is None or refusal.place != (file, line) or refusal.values:
            return
        has_secrets = self._call.has_secrets
        words = (has_secrets and self.hidden_message(refusal)) or refusal.words
        old, new = (f"{location.place(error.file, error.line)}: {n}" for n in (message, words))
        if refusal.raised is not None:  # the circuit has named the `if` above the `raise`
            error.file, error.line, new = file, line, f"{location.place(file, line)}: {words}"
            error.__cause__ = None if has_secrets else refusal.raised
        error.args = (error.args[0].replace(escaped(old), escaped(new), 1),)


def _as_coins(argument: Any) -> Any:
    if isinstance(argument, tuple) and isinstance(argument[0], int):
        return Coin(*argument)
    return [*map(_as_coins, argument)] if isinstance(argument, list | tuple) else argument
