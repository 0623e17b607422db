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

from grail.contract.datatypes.maps.journal import Numbers
from grail.contract.execution.debug import printing
from grail.contract.execution.debug.explanation import format_failed_statements
from grail.contract.execution.debug.messages import (
    find_computed_message_lines,
    redact_message_values,
)
from grail.contract.execution.debug.recorded import Recorded
from grail.contract.execution.debug.recorder import (
    HIDDEN,
    ExecutedStatement,
    StatementRecorder,
    compile_with_probes,
)
from grail.contract.execution.plain.around import iter_reachable_apps
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.coins import Coin, PlainHeld
from grail.contract.execution.plain.maps import get_map_reads
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.reflection import source
from grail.errors import Unsatisfied, escaped
from grail.zk import location

_probe_lock = RLock()
"""Held while an app's functions have their code with probes."""


class ProbedRun(NamedTuple):
    """A run with probes. `failed` has the statement that rejected the call, after its callers."""

    statements: Sequence[ExecutedStatement]
    failed: Sequence[ExecutedStatement]
    refusal: Refusal | None
    recorder: StatementRecorder
    has_source: bool

    @property
    def reads(self) -> list[Mapping[Numbers, Numbers | None]]:
        """The map entries that a rejected call has read."""
        call = self.refusal.call if self.refusal else None
        return [] if call is None else list(map(get_map_reads, call.maps))


class CallReplay:
    """The runs of one call. Each happens only once, when it is first needed."""

    def __init__(self, call: Recorded, app: Any) -> None:
        """`app` is the `PlainApp` that makes this replay."""
        self._call = call
        self._app = app

    def _run_app(self, *, with_prints: bool) -> PlainCall:
        call = self._call
        app = self._app
        if call.main_utxo is None:
            main_utxo = app.build_initial_utxo(call.arguments, call.height)
        else:  # without the journal's fields
            main_utxo = Coin(0, call.main_utxo[1][: len(app.main_kind.names)], call.main_utxo[2])
        names = app.methods[call.name].types if call.name in app.methods else ()
        arguments = [_restore_coins(call.arguments[name]) for name in names]
        options: Any = {"height": call.height, "sender": call.sender, "scope": call.scope}
        tx: PlainCall = app.run(
            call.name,
            main_utxo,
            arguments,
            call.maps,
            shows=with_prints,
            around=call.around,
            **options,
        )
        return tx

    def run_trial(self) -> PlainCall:
        """Run the call without prints, for a wallet's guard. Raises `Unsatisfied` if it fails."""
        try:
            return self._run_app(with_prints=False)
        except Exception:  # noqa: BLE001 -- no fault of the class may block what its circuit accepts
            raise Unsatisfied(f"the trial of {self._call.name} has failed") from None

    def _execute_call(self, *, with_prints: bool) -> Refusal | None:
        try:
            self._run_app(with_prints=with_prints)
        except Refusal as rejection:
            return rejection
        except Exception as exc:
            if printing.is_debugger_quit(exc):
                raise
            call_name = f"{self._app.layout.app.__name__} {self._call.name}"
            message = f"{call_name} cannot run as plain Python, so you see only a part of it"
            warnings.warn(f"{message}: {type(exc).__name__}", stacklevel=2)
        return None

    def show(self) -> None:
        """Run the call with its prints and breakpoints."""
        self._execute_call(with_prints=True)

    @cached_property
    def steps(self) -> Sequence[TracebackType]:
        """The app's frames in the traceback of the rejection."""
        steps = self._call.raised
        if steps is None:
            rejection = self._execute_call(with_prints=True)
            steps = [] if rejection is None else rejection.steps
        if not steps:  # a rule that is checked after the method has ended
            steps = [TracebackType(None, s.frame, -1, s.node.lineno) for s in self.run.failed]
        return self._redact_traceback(steps[0]) if steps and self._call.has_secrets else steps

    def _redact_traceback(self, step: TracebackType) -> list[TracebackType]:
        """Keep at most the action's frame, because pytest prints each frame's arguments."""
        code = step.tb_frame.f_code
        frame_locals = step.tb_frame.f_locals
        display_values = self._format_locals(step)
        names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        for argument in map(frame_locals.get, names):
            for coin in argument if isinstance(argument, tuple) else [argument]:
                if isinstance(coin, PlainHeld):
                    namespace = {"__slots__": (), "__repr__": lambda c: f"{type(c).__name__}(..)"}
                    redacted_class = type(type(coin).__name__, (type(coin),), namespace)
                    object.__setattr__(coin, "__class__", redacted_class)
        return [] if any(display_values.get(name) is HIDDEN for name in names) else [step]

    def _format_locals(self, step: TracebackType) -> dict[str, int | str]:
        return self.run.recorder.format_locals(step.tb_frame.f_locals)

    @cached_property
    def run(self) -> ProbedRun:
        """The statements of the call, with their values."""
        with self._install_probes() as is_complete:
            # A private branch can pass its condition on to any variable, without reading it.
            hides_all = bool(self._call.private) or (self._call.has_secrets and not is_complete)
            recorder = StatementRecorder(hides_all=hides_all)
            with recorder.activate():
                rejection = self._execute_call(with_prints=False)
        failed_statements = recorder.failed
        if rejection is not None and not rejection.steps:
            file, line = rejection.place
            failed_statements = [
                statement
                for statement in recorder.statements
                if statement.frame.f_code.co_filename == file
                and statement.node.lineno <= line <= (statement.node.end_lineno or 0)
            ][-1:]
        return ProbedRun(
            recorder.statements,
            failed_statements if rejection else [],
            rejection,
            recorder,
            is_complete,
        )

    @contextmanager
    def _install_probes(self) -> Iterator[bool]:
        """Give the app's functions their probes. Yields whether all of them have their source."""
        # An app that was called has a trace of its own, unless the call was refused.
        other_apps = iter_reachable_apps(self._call.around) if self._call.effects is None else ()
        codes = [self._app.code, *(other.app.code for other in other_apps)]
        with _probe_lock:
            original_codes = {}
            probed_codes = {}
            for code in codes:
                for function in code.functions:
                    original = function.__code__
                    text = code.texts.get(original.co_filename, "")
                    original_codes[function] = original
                    probed_codes[function] = compile_with_probes(
                        original, original.co_filename, text
                    )
            try:
                for function, new_code in probed_codes.items():
                    function.__code__ = new_code or original_codes[function]
                # Generated functions, such as those of a `NamedTuple`, only pass values on.
                yield all(
                    new_code or source.is_generated(f) for f, new_code in probed_codes.items()
                )
            finally:
                for function, old_code in original_codes.items():
                    function.__code__ = old_code

    @cached_property
    def explanation(self) -> str:
        """The statements that rejected the call, with their operands and locals."""
        run = self.run
        if run.failed or run.refusal is None:
            return format_failed_statements(run.failed)
        return "\n".join(  # there is no source, or it has been edited
            format_failed_statements([], (step, self._format_locals(step)))
            for step in run.refusal.steps
        )

    def redact_message(self, rejection: Refusal) -> str | None:
        """Return a rejection's message without its numbers, if they may come from a secret."""
        run = self.run
        sources = run.failed[-1:] if rejection.steps else run.statements  # else any line may count
        if run.failed and not run.recorder.hides_all and not any(s.is_secret for s in sources):
            return None
        # pytest has not rewritten the `assert` of this one
        replayed_rejection = run.refusal or rejection
        name, colon, text = (
            replayed_rejection.words.partition(": ")
            if replayed_rejection.raised
            else ("", "", replayed_rejection.words)
        )
        if (
            not replayed_rejection.has_authors_message or not text
        ):  # the SDK's own message, or only the name of a class
            return replayed_rejection.words
        if not run.failed:
            return name + colon + (".." if name else re.sub(r"\d[\d,_]*", "..", text))
        nodes = [statement.node for statement in run.failed]
        module_globals = run.failed[-1].frame.f_globals
        return name + colon + redact_message_values(text, nodes, module_globals)

    def fill_message(self, error: Unsatisfied) -> None:
        """Add the message's values and the author's exception to a circuit's rejection.

        The app's description has only the names of those values.
        """
        message, file, line = error.stated
        codes = (
            self._app.code,
            *(other.app.code for other in iter_reachable_apps(self._call.around)),
        )
        if not any(line in find_computed_message_lines(code.texts.get(file, "")) for code in codes):
            return
        rejection = self.run.refusal
        if rejection is None or rejection.place != (file, line) or rejection.values:
            return
        has_secrets = self._call.has_secrets
        filled_message = (has_secrets and self.redact_message(rejection)) or rejection.words
        old_text, new_text = (
            f"{location.format_location(error.file, error.line)}: {n}"
            for n in (message, filled_message)
        )
        if rejection.raised is not None:  # the circuit has named the `if` above the `raise`
            new_text = f"{location.format_location(file, line)}: {filled_message}"
            error.file = file
            error.line = line
            error.__cause__ = None if has_secrets else rejection.raised
        error.args = (error.args[0].replace(escaped(old_text), escaped(new_text), 1),)


def _restore_coins(argument: Any) -> Any:
    if isinstance(argument, tuple) and isinstance(argument[0], int):
        return Coin(*argument)
    return list(map(_restore_coins, argument)) if isinstance(argument, list | tuple) else argument
